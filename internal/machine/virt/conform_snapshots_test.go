package virt

import (
	"strings"
	"testing"

	"ftagent/internal/ft"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"
)

// conformSnapshots gives a guest snapshots, a checkpoint and a backup, and sees which images must stay when it is undefined.
func conformSnapshots(t *testing.T, p place) {
	const (
		uuid  = "c0103333-0000-4000-8000-00000000000a"
		image = "/var/lib/libvirt/images/virt-test-snapshots.qcow2"
		doc   = `<domain type='qemu'><name>virt-test-snapshots</name><uuid>` + uuid + `</uuid>
			<memory unit='MiB'>64</memory><os><type arch='x86_64' machine='pc'>hvm</type></os><devices>
			<disk type='file'><driver type='qcow2'/><source file='` + image + `'/><target dev='vda' bus='virtio'/></disk></devices></domain>`
	)
	c, ctx, lv := p.client(t), t.Context(), p.hand(t).(*libvirt.Libvirt)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	wantSpared := func(want bool, when string) {
		t.Helper()
		if got, err := c.MustKeepImage(ctx, uuid, image, "qcow2"); err != nil || got != want {
			t.Errorf("%s: the image is spared: %v, %v; want %v", when, got, err, want)
		}
		if got, err := c.HasInternalSnapshots(ctx, image, "qcow2"); err != nil || got != want {
			t.Errorf("%s: the image has snapshots: %v, %v; want %v", when, got, err, want)
		}
	}
	must(nil, c.CreateImage(ctx, image, "qcow2", 5<<20))
	dom, err := lv.DomainDefineXMLFlags(doc, 0)
	must(nil, err)
	defer func() { // also if the test has failed
		must(nil, c.Destroy(ctx, uuid))
		must(nil, c.Undefine(ctx, uuid)) // libvirt refuses that for a guest with checkpoints unless it is told
		for _, file := range []string{image, image + ".snapshot-1.xml", image + ".snapshot-2.xml"} {
			must(nil, c.DeleteImage(ctx, file))
		}
	}()
	wantSpared(false, "without snapshots")
	must(lv.DomainSnapshotCreateXML(dom, "<domainsnapshot/>", uint32(libvirt.DomainSnapshotCreateNoMetadata)))
	wantSpared(true, "with a snapshot that libvirt does not know")
	for _, name := range []string{"parent", "child"} {
		must(lv.DomainSnapshotCreateXML(dom, "<domainsnapshot><name>"+name+"</name></domainsnapshot>", 0))
	}
	wantSpared(true, "with snapshots")
	saved, err := c.ReadMedium(ctx, image+".snapshot-2.xml", 0, 0) // The length 0 stands for the whole file.
	if err != nil || !strings.Contains(string(saved), "<name>child</name>") {
		t.Errorf("the second description: %v, want that of the child:\n%s", err, saved)
	}

	must(nil, c.Start(ctx, uuid))
	if job, err := c.RunningJob(ctx, uuid); err != nil || job != "" {
		t.Errorf("job %q, %v; want none", job, err)
	}
	pull := "<domainbackup mode='pull'><server transport='unix' socket='/var/lib/libvirt/qemu/virt-test.sock'/></domainbackup>"
	must(nil, lv.DomainBackupBegin(dom, pull, libvirt.OptString{"<domaincheckpoint><name>monday</name></domaincheckpoint>"}, 0))
	if job, err := c.RunningJob(ctx, uuid); err != nil || job != "a backup" {
		t.Errorf("job %q, %v; want a backup", job, err)
	}
	must(nil, lv.DomainAbortJob(dom))
	got, err := c.LibvirtSnapshots(ctx, uuid)
	if diff := cmp.Diff(got, ft.NewLibvirtSnapshots([]string{"parent", "child"}, []string{"monday"})); err != nil || diff != "" {
		t.Errorf("%v, -got +want:\n%s", err, diff)
	}
}
