package temporary

import (
	"encoding/hex"
	"strconv"

	"ftagent/internal/machine/diskimage"

	"libvirt.org/go/libvirtxml"
)

// ServedImage is a guest's image that the agent exports over NBD on the loopback interface.
type ServedImage struct {
	diskimage.Source
	Port   int
	Export string
}

// Decoder returns the definition of a decoder for an image of a guest, without its disk. Each decoder needs its own id.
func Decoder(guest *libvirtxml.Domain, id [6]byte) *libvirtxml.Domain {
	return disklessDomain(guest, "ftagent-decoder-", hex.EncodeToString(id[:]))
}

// DecoderDisk returns the disk of a decoder.
func DecoderDisk(image ServedImage) *libvirtxml.DomainDisk {
	server := libvirtxml.DomainDiskSourceHost{Name: "127.0.0.1", Port: strconv.Itoa(image.Port)}
	network := &libvirtxml.DomainDiskSourceNetwork{Protocol: "nbd", Name: image.Export, Hosts: []libvirtxml.DomainDiskSourceHost{server}, TLS: "no"}
	disk := &libvirtxml.DomainDisk{
		Device: "disk", Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: image.Format}, ReadOnly: &libvirtxml.DomainDiskReadOnly{},
		Source: &libvirtxml.DomainDiskSource{Network: network}, BackingStore: &libvirtxml.DomainDiskBackingStore{},
		Target: &libvirtxml.DomainDiskTarget{Dev: "sda", Bus: "scsi"}, Alias: &libvirtxml.DomainAlias{Name: diskimage.ServedDevice(0)},
	}
	if image.Secret != "" {
		disk.Encryption = &libvirtxml.DomainDiskEncryption{Format: "luks", Secrets: []libvirtxml.DomainDiskSecret{{Type: "passphrase", UUID: image.Secret}}}
	}
	return disk
}
