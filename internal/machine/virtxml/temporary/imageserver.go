package temporary

import (
	"crypto/sha256"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/machine/diskimage"
	"ftagent/internal/machine/virtxml/diskxml"

	"libvirt.org/go/libvirtxml"
)

// ImageServer returns a guest whose QEMU opens images of another guest. An image with a Target refers to that disk of the other
// guest, including its backing files. writable says whether image n is opened for writing.
func ImageServer(guest *libvirtxml.Domain, images []ft.DiskSpec, writable func(n int) bool) *libvirtxml.Domain {
	server := disklessDomain(guest, "ftagent-images-", imageServerID(guest.UUID))
	server.SecLabel = guest.SecLabel
	// Without share-rw, the SCSI device would prevent NBD exports from writing to its image.
	server.QEMUCommandline = &libvirtxml.DomainQEMUCommandline{Args: []libvirtxml.DomainQEMUCommandlineArg{{Value: "-global"}, {Value: "scsi-hd.share-rw=on"}}}
	for n, image := range images {
		disk := servedDisk(guest, image, n)
		if !writable(n) {
			disk.ReadOnly = &libvirtxml.DomainDiskReadOnly{}
		}
		server.Devices.Disks = append(server.Devices.Disks, disk)
	}
	return server
}

// ImageServerUUID returns the UUID of a guest's image server.
func ImageServerUUID(guestUUID string) string { return temporaryUUIDPrefix + imageServerID(guestUUID) }

// imageServerID derives the ID of a guest's image server from the guest's UUID, so that a later agent can find a server that
// was left behind.
func imageServerID(guestUUID string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte("images of "+guestUUID)))
}

// servedDisk returns disk n of an image server.
func servedDisk(guest *libvirtxml.Domain, image ft.DiskSpec, n int) libvirtxml.DomainDisk {
	const letters = 26
	disk := libvirtxml.DomainDisk{
		Device: "disk", Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: image.Format, Discard: "unmap"},
		Source:  &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: image.Image}},
		Target:  &libvirtxml.DomainDiskTarget{Dev: fmt.Sprintf("sd%c%c", 'a'+n/letters, 'a'+n%letters), Bus: "scsi"},
		Alias:   &libvirtxml.DomainAlias{Name: diskimage.ServedDevice(n)},
		Address: &libvirtxml.DomainAddress{Drive: &libvirtxml.DomainAddressDrive{Controller: new(uint(0)), Unit: new(uint(n))}},

		BackingStore: &libvirtxml.DomainDiskBackingStore{},
	}
	if guestDisk := diskxml.Named(guest, image.Target); guestDisk != nil {
		disk.Source = guestDisk.Source
		disk.BackingStore = guestDisk.BackingStore
		disk.Encryption = guestDisk.Encryption
		if guestDisk.Driver != nil {
			disk.Driver.Discard = guestDisk.Driver.Discard // An image that the user has preallocated must stay allocated.
		}
	} else if image.Secret != "" {
		disk.Encryption = &libvirtxml.DomainDiskEncryption{Format: "luks", Secrets: []libvirtxml.DomainDiskSecret{{Type: "passphrase", UUID: image.Secret}}}
	}
	return disk
}
