package ft

// A rollback returns an existing guest to a restore point on a backup server. The guest's virtual hardware may have changed
// since then, so the rollback compares the two libvirt definitions, and undoes the differences that it can.

// HardwareMatch is the result of comparing a guest's definition with that of a restore point.
type HardwareMatch struct {
	// Disks maps the name of each disk in the restore point to its current name, for the disks that the guest still has.
	Disks map[string]string `json:"disks"`
	// Firmware and TPM are true if the guest gets the firmware and the TPM of the restore point.
	Firmware bool `json:"firmware"`
	TPM      bool `json:"tpm"`
	// OtherImages holds the image in the restore point for each disk in Disks that now has a different image.
	OtherImages map[string]string `json:"-"`
	// Differences has a sentence for each difference, which says whether the rollback undoes it.
	Differences []string `json:"-"`
}

// Rollback describes how a rollback changes a guest's definition.
type Rollback struct {
	HardwareMatch
	// Planned is the guest's definition before the rollback. Detached and HardwareMatch use its disk names.
	Planned  string
	Detached []string
	// Hardware is the sanitized definition of the restore point, without images. It may be empty in a stored plan.
	Hardware string
	// NewImages is Hardware reduced to the disks that get new images.
	NewImages string
}

// FreeSpace describes the file system of a directory, or the thin pool of a volume.
type FreeSpace struct {
	// FileSystem is equal for directories or volumes that share their free space.
	FileSystem string
	Bytes      uint64
}
