package diskxml

import (
	"cmp"

	"libvirt.org/go/libvirtxml"
)

// A disk counts as encrypted if its image or one of its backing files is encrypted. Its replica is one flat image with the data
// of all these files, so the replica is encrypted too, with the secret of the topmost encrypted file.

// OwnEncryption returns the encryption of a disk's topmost image, or nil. libvirt accepts the element in <disk> or in <source>.
func OwnEncryption(x *libvirtxml.DomainDisk) *libvirtxml.DomainDiskEncryption {
	if x.Encryption != nil || x.Source == nil {
		return x.Encryption
	}
	return x.Source.Encryption
}

// Encryptions returns the encryption of each encrypted image in a disk's backing chain, from the top down.
func Encryptions(x *libvirtxml.DomainDisk) (all []*libvirtxml.DomainDiskEncryption) {
	if e := OwnEncryption(x); e != nil {
		all = append(all, e)
	}
	for b := x.BackingStore; b != nil; b = b.BackingStore {
		if b.Source != nil && b.Source.Encryption != nil {
			all = append(all, b.Source.Encryption)
		}
	}
	return all
}

// EncryptionOf returns the encryption for a disk's replica, or nil.
func EncryptionOf(x *libvirtxml.DomainDisk) *libvirtxml.DomainDiskEncryption {
	return cmp.Or(Encryptions(x)...)
}

// SecretOf returns the UUID or usage of an image's secret. It returns an empty string unless the encryption is LUKS with
// exactly one secret.
func SecretOf(e *libvirtxml.DomainDiskEncryption) string {
	if e == nil || e.Format != "luks" || len(e.Secrets) != 1 {
		return ""
	}
	return cmp.Or(e.Secrets[0].UUID, e.Secrets[0].Usage)
}

// IsRawLUKS reports whether a disk is a raw LUKS image. Such an image cannot be sparse, because unwritten areas decrypt to
// noise.
func IsRawLUKS(x *libvirtxml.DomainDisk) bool { return Format(x) == "raw" && OwnEncryption(x) != nil }

// SetEncryption sets the encryption of a disk's topmost image, in <disk> if the user has put it there, and otherwise in
// <source>.
func SetEncryption(x *libvirtxml.DomainDisk, e *libvirtxml.DomainDiskEncryption) {
	if x.Encryption != nil {
		x.Encryption = e
		e = nil
	}
	x.Source.Encryption = e
}

// EncryptedChain returns a disk's backing chain if it contains an encrypted file, and otherwise nil. libvirt detects any other
// chain automatically.
func EncryptedChain(x *libvirtxml.DomainDisk) *libvirtxml.DomainDiskBackingStore {
	if EncryptionOf(&libvirtxml.DomainDisk{BackingStore: x.BackingStore}) == nil {
		return nil
	}
	return x.BackingStore
}
