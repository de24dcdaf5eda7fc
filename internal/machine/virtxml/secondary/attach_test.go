package secondary

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/xmltest"

	"libvirt.org/go/libvirtxml"
)

// The process of a replica gets the shared disks when the guest moves there. libvirt must not change their files when that process ends, nor
// when the one ends that the guest has left.
func TestFilesOnSharedStorageAreSpared(t *testing.T) {
	const (
		dac      = `<seclabel type='dynamic' model='dac' relabel='yes'/>`
		selinux  = `<seclabel type='dynamic' model='selinux' relabel='yes'/>`
		apparmor = `<seclabel type='dynamic' model='apparmor' relabel='yes'/>`
		rest     = `<backingStore/><target dev='sda' bus='sata'/><alias name='sata0'/><address type='drive' unit='4'/></disk>`
		file     = `<disk type='file'><source file='/srv/nfs/web' index='3'/>` + rest
	)
	labelled := func(label string) string { return strings.Replace(file, "index='3'/>", ">"+label+"</source>", 1) }
	storage := diskxml.Storage{SharedPaths: []string{"/srv/nfs", "/dev/mapper"}, IsPoolShared: map[string]bool{"nfs": true}, PoolDirs: map[string]string{"nfs": "/mnt"}}
	for name, tt := range map[string]struct {
		disk, labels string
		spared       []string // the models that must not label it in the next process
		owned        bool
	}{
		"a file":                   {file, dac, []string{"dac"}, true},
		"a volume":                 {`<disk type='volume'><source pool='nfs' volume='web'/>` + rest, dac, []string{"dac"}, true},
		"with AppArmor":            {file, apparmor + dac, []string{"dac"}, true},
		"with SELinux":             {file, selinux + dac, []string{"selinux", "dac"}, true},
		"with an owner of its own": {labelled(`<seclabel model='dac' relabel='yes'><label>+7:+7</label></seclabel>`), dac, []string{"dac"}, true},
		"after a switch":           {labelled(`<seclabel model='dac' relabel='no'/>`), dac, []string{"dac"}, false},
		"a guest without labels":   {file, `<seclabel type='static' model='dac' relabel='no'/>`, nil, false},
		"a file that is shareable": {strings.Replace(file, "<source", "<shareable/><source", 1), dac, nil, false},
		"a block device":           {`<disk type='block'><source dev='/dev/mapper/lun' index='3'/>` + rest, dac, nil, false},
		"a disk on the network":    {`<disk type='network'><source protocol='rbd' name='vms/web'/>` + rest, dac, nil, false},
	} {
		doc := strings.Replace(xmltest.GuestWith(t, nil, xmltest.LocalDisk+tt.disk), "</domain>", tt.labels+"</domain>", 1)
		g, err := readOn(doc, storage)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		all, err := g.DisksToAttach()
		if err != nil || len(all) != 2 || strings.Contains(all[1], "alias") || strings.Contains(all[1], "index") || !strings.Contains(all[1], `unit="4"`) {
			t.Fatalf("%s: %v, %v: want the disk with its address, without what belongs to a process", name, all, err)
		}
		var next libvirtxml.DomainDisk
		if err := next.Unmarshal(all[1]); err != nil {
			t.Fatal(err)
		}
		var want []libvirtxml.DomainDeviceSecLabel
		for _, model := range tt.spared {
			want = append(want, libvirtxml.DomainDeviceSecLabel{Model: model, Relabel: "no"})
		}
		if got := g.sharedLabelsOf(&next); got != nil && !slices.Equal(*got, want) || strings.Count(all[1], "<seclabel") != len(want) {
			t.Errorf("%s: %s, want the labels %+v", name, all[1], want)
		}
		if got := len(g.RelabelledSharedDisks()) > 0; got != tt.owned {
			t.Errorf("%s: libvirt changes it when the process ends: %v, want %v", name, got, tt.owned)
		}
	}
}

// Only the files that libvirt would change get an overlay. It would give one to each disk that is not named.
func TestOverlaysOfWhatAGuestHasLeft(t *testing.T) {
	doc := strings.Replace(xmltest.GuestWith(t, nil, xmltest.LocalDisk+xmltest.CephDisk+xmltest.NFSDisk), "</domain>", `<seclabel model='dac' relabel='yes'/></domain>`, 1)
	g, err := readOn(doc, xmltest.SomeStorage)
	if err != nil {
		t.Fatal(err)
	}
	got, err := g.OverlaySnapshotXML(g.RelabelledSharedDisks(), "/run/web")
	const want = `<domainsnapshot> <disks> <disk name="vda" snapshot="no"></disk> <disk name="vdb" snapshot="no"></disk> ` +
		`<disk type="file" name="vdc" snapshot="external"> <source file="/run/web/ftagent-left-vdc"> <seclabel model="dac" relabel="no"></seclabel> </source> </disk> </disks> </domainsnapshot>`
	if got = strings.Join(strings.Fields(got), " "); err != nil || got != want {
		t.Errorf("%s, %v\nwant %s", got, err, want)
	}
}

// A replica's process has the guest's disks in the guest's order, so that it boots from the same one. The copies stay where they are.
func TestSharedDisksKeepTheirPlaces(t *testing.T) {
	g, err := readOn(xmltest.GuestWith(t, nil, xmltest.NFSDisk+xmltest.LocalDisk+xmltest.CephDisk), xmltest.SomeStorage)
	if err != nil {
		t.Fatal(err)
	}
	disks, err := g.DisksToAttach()
	if err != nil {
		t.Fatal(err)
	}
	doc, err := WithDisks(xmltest.GuestWith(t, nil, strings.Replace(xmltest.LocalDisk, "web.qcow2", "copy.qcow2", 1)), disks)
	if err != nil {
		t.Fatal(err)
	}
	var d libvirtxml.Domain
	if err := d.Unmarshal(doc); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, x := range d.Devices.Disks {
		got = append(got, x.Target.Dev)
	}
	if want := []string{"vdc", "vda", "vdb"}; !slices.Equal(got, want) || !strings.Contains(doc, "copy.qcow2") {
		t.Errorf("%v, want %v, with the copy's image:\n%s", got, want, doc)
	}
	if g, err = read(xmltest.GuestWith(t, nil, xmltest.LocalDisk)); err != nil {
		t.Fatal(err)
	}
	if disks, err := g.DisksToAttach(); err != nil || len(disks) > 0 {
		t.Errorf("a guest without shared disks: %v, %v: want none, so that its replica is not restarted", disks, err)
	}
}
