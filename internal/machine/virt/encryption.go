package virt

import (
	"cmp"
	"errors"

	"libvirt.org/go/libvirtxml"
)

// A disk counts as encrypted if its image or one of its backing files is. Its replica is one image, which has the data of all of
// them. So that is encrypted, with the secret of the uppermost.

// ownEncryption returns that of a disk's uppermost image, or nil. libvirt has two places for it.
func ownEncryption(x *libvirtxml.DomainDisk) *libvirtxml.DomainDiskEncryption {
	if x.Encryption != nil || x.Source == nil {
		return x.Encryption
	}
	return x.Source.Encryption
}

// encryptions returns those of a disk's images, from the top down.
func encryptions(x *libvirtxml.DomainDisk) (all []*libvirtxml.DomainDiskEncryption) {
	if e := ownEncryption(x); e != nil {
		all = append(all, e)
	}
	for b := x.BackingStore; b != nil; b = b.BackingStore {
		if b.Source != nil && b.Source.Encryption != nil {
			all = append(all, b.Source.Encryption)
		}
	}
	return all
}

// encryptionOf returns the encryption for a disk's replica, or nil.
func encryptionOf(x *libvirtxml.DomainDisk) *libvirtxml.DomainDiskEncryption {
	return cmp.Or(encryptions(x)...)
}

// secretOf returns the UUID or usage of the secret; empty unless it is the only one of a LUKS image.
func secretOf(e *libvirtxml.DomainDiskEncryption) string {
	if e == nil || e.Format != "luks" || len(e.Secrets) != 1 {
		return ""
	}
	return cmp.Or(e.Secrets[0].UUID, e.Secrets[0].Usage)
}

// isRawLUKS reports whether a disk is in a format without holes: what was never written reads as noise.
func isRawLUKS(x *libvirtxml.DomainDisk) bool { return formatOf(x) == "raw" && ownEncryption(x) != nil }

// setEncryption sets that of a disk's uppermost image, in the place that its owner has chosen.
func setEncryption(x *libvirtxml.DomainDisk, e *libvirtxml.DomainDiskEncryption) {
	if x.Encryption != nil {
		x.Encryption, e = e, nil
	}
	x.Source.Encryption = e
}

// encryptedChain returns a disk's backing chain if that has a secret, or else nil. libvirt finds any other chain by itself.
func encryptedChain(x *libvirtxml.DomainDisk) *libvirtxml.DomainDiskBackingStore {
	if encryptionOf(&libvirtxml.DomainDisk{BackingStore: x.BackingStore}) == nil {
		return nil
	}
	return x.BackingStore
}

// Flattened returns a definition in which each disk with an encrypted backing file is one encrypted image.
func (c *Client) Flattened(doc string) (string, error) {
	return c.eachDisk(doc, func(_ sharing, x *libvirtxml.DomainDisk) (bool, error) {
		if isMedium(x) || x.Source == nil || encryptedChain(x) == nil {
			return false, nil
		}
		setEncryption(x, encryptionOf(x))
		x.BackingStore = nil
		return true, nil
	})
}

// encryptedInLockStep lists the encrypted disks. COLO would write their data to plain overlays.
func (g *Definition) encryptedInLockStep() (errs []error) {
	for _, k := range g.guest.Disks {
		if k.Secret != "" {
			errs = append(errs, errors.New("its disk "+k.Target+" is encrypted"))
		}
	}
	return errs
}
