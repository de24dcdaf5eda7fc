package temporary

import (
	"slices"

	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// SecretTrialUUID is the UUID of the temporary guest that tries a secret.
const SecretTrialUUID = temporaryUUIDPrefix + "000000000001"

// SecretTrial returns a minimal guest that has only one disk of a running guest. It runs under the security labels of that
// guest, and relabels no files.
func SecretTrial(guest *libvirtxml.Domain, x libvirtxml.DomainDisk) *libvirtxml.Domain {
	d := &libvirtxml.Domain{
		Type: guest.Type, Name: "ftagent-secret-trial", UUID: SecretTrialUUID,
		Memory: &libvirtxml.DomainMemory{Unit: "MiB", Value: 16}, OS: &libvirtxml.DomainOS{Type: guest.OS.Type},
		Devices: &libvirtxml.DomainDeviceList{
			Emulator: guest.Devices.Emulator, MemBalloon: &libvirtxml.DomainMemBalloon{Model: "none"},
			Controllers: []libvirtxml.DomainController{{Type: "usb", Model: "none"}},
			Disks: []libvirtxml.DomainDisk{{
				Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: diskxml.Format(&x)}, Target: &libvirtxml.DomainDiskTarget{Dev: "vda", Bus: "virtio"},
				Source: x.Source, BackingStore: x.BackingStore, Encryption: x.Encryption, ReadOnly: &libvirtxml.DomainDiskReadOnly{},
			}},
		},
	}
	for _, l := range guest.SecLabel {
		if slices.Contains([]string{"dac", "selinux"}, l.Model) && l.Label != "" {
			d.SecLabel = append(d.SecLabel, libvirtxml.DomainSecLabel{Type: "static", Model: l.Model, Relabel: "no", Label: l.Label})
		}
	}
	domainxml.AddArguments(d, []string{"-incoming", "defer"})
	return d
}

// WithRelabelling changes the domain of a trial so that libvirt applies its security labels to the disk.
func WithRelabelling(d *libvirtxml.Domain) *libvirtxml.Domain {
	for i := range d.SecLabel {
		d.SecLabel[i].Relabel = "yes"
	}
	return d
}
