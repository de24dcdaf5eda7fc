package stream

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft/wire"
)

// These are the messages of a backup. The archive copies a guest from a replica's host in a few passes, each of which transfers the
// blocks that have changed since the one before. A mark identifies the dirty bitmap with which the host tracks those changes.
// See "A backup run" in ../DESIGN.md.

// Request is the archive's first message on a connection. Unless Pass or Reverse is set, the host answers with a wire.Catalog,
// which lists the guests to back up.
type Request struct {
	Report *wire.ArchiveReport `json:"report,omitempty"`
	Pass   *Pass               `json:"pass,omitempty"`
	// Reverse offers the connection to the host, which may send one HostRequest on it.
	Reverse bool `json:"line,omitempty"`
}

// Pass asks a replica's host for one round of changes. The host answers with an Offer, then the blocks that the archive
// requests, and then an End.
type Pass struct {
	Guest wire.CatalogGuest `json:"guest"`
	// Since is the Mark of the last offer that the archive has recorded, or empty if there is none.
	Since string `json:"since,omitempty"`
	// CaptureUpTo requests a capture, which is a point-in-time copy of the changed blocks, if the changes amount to at most
	// this many bytes.
	CaptureUpTo uint64 `json:"capture_up_to,omitempty"`
	// Freeze requests a capture while the guest's file systems are frozen, even if nothing has changed.
	Freeze bool `json:"freeze,omitempty"`
	// FreezeIfHarmless means the same as Freeze if the guest agent answers and the guest is not Windows, and nothing otherwise.
	FreezeIfHarmless bool `json:"freeze_if_harmless,omitempty"`
	// Instant requests a capture at the same instant as those of other guests. The messages of package instant then precede the
	// Offer.
	Instant bool `json:"instant,omitempty"`
	// Compare requests the data in a section of each disk in addition to the changes. It cannot be combined with a capture.
	Compare Section `json:"compare,omitzero"`
	// ReadOnly requests the read-only disks too. Fingerprints holds the fingerprint of each read-only disk that the archive
	// already has, by name.
	ReadOnly     bool              `json:"read_only,omitempty"`
	Fingerprints map[string]string `json:"stamps,omitempty"`
}

// Section is the same relative range of every disk, given as fractions of the disk's size from 0 to 1.
type Section struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
}

// Of returns the blocks of a disk that are in the section.
func (s Section) Of(diskBytes uint64) extent.Set {
	offset := func(share float64) uint64 {
		if share >= 1 {
			return diskBytes
		}
		return uint64(max(share, 0)*float64(diskBytes)) / BlockBytes * BlockBytes
	}
	return extent.Between(offset(s.From), offset(s.To))
}

// Next returns where the following section begins, and wraps around to 0 at the end of the disks.
func (s Section) Next() float64 {
	if s.To >= 1 {
		return 0
	}
	return s.To
}

// Offer describes a guest at the beginning of a pass.
type Offer struct {
	// Mark identifies the moment of this offer. The archive sends it as Pass.Since in its next pass.
	Mark string `json:"mark"`
	// Tracked reports that the disks' Parts are the changes since Pass.Since. Otherwise they are all allocated data.
	Tracked    bool     `json:"tracked,omitempty"`
	Disks      []Disk   `json:"disks"`
	Shared     []string `json:"shared,omitempty"` // the disks on shared storage, which are left out
	Unread     []string `json:"unread,omitempty"` // the read-only disks that the host cannot read, which are left out
	Definition string   `json:"definition"`
	TPM        []byte   `json:"tpm,omitempty"`
}

// Fingerprints returns the fingerprints of the read-only disks, by name.
func (o Offer) Fingerprints() map[string]string {
	all := map[string]string{}
	for _, d := range o.Disks {
		if d.Fingerprint != "" {
			all[d.Name] = d.Fingerprint
		}
	}
	return all
}

// IsWhole reports whether the Parts of the disk with the given index are all of its data, rather than only changes.
// fingerprints are those that the archive sent in its Pass.
func (o Offer) IsWhole(disk int, fingerprints map[string]string) bool {
	d := o.Disks[disk]
	readOnlyDiskChanged := d.Fingerprint != "" && d.Fingerprint != fingerprints[d.Name]
	return !o.Tracked || readOnlyDiskChanged
}

// Disk describes an offered disk, or the firmware's Variables.
type Disk struct {
	Name      string     `json:"name"`
	Bytes     uint64     `json:"bytes"`
	Encrypted bool       `json:"encrypted,omitempty"`
	Parts     extent.Set `json:"parts,omitempty"` // the offered ranges, aligned to blocks or the end of the disk
	// Holes lists further changed ranges of a Tracked offer, which are unallocated on the replica. They need to be compared
	// only where the archive has data.
	Holes extent.Set `json:"holes,omitempty"`
	// Fingerprint is set only for a read-only disk, whose changes are not tracked. It changes whenever the disk's files change.
	Fingerprint string `json:"stamp,omitempty"`
}

// Variables is the name of the pseudo disk that holds the firmware's variables.
const Variables = "vars"

// End is the last message of a pass.
type End struct {
	// Exact reports that the archive now has a crash-consistent state: all disks as they were at one instant.
	Exact bool `json:"exact"`
	// Frozen reports that the guest's file systems were frozen at the instant of the capture. Otherwise Unfrozen may give the
	// reason.
	Frozen   bool   `json:"frozen,omitempty"`
	Unfrozen string `json:"unfrozen,omitempty"`
	// Attendance answers Pass.Instant.
	Attendance Attendance `json:"attendance,omitzero"`
}

// Attendance is the part that a guest has had in an instant of several guests.
type Attendance struct {
	// Together reports that no write of the guest was acknowledged between its capture and those of all other members.
	// Otherwise Left may give the reason.
	Together bool          `json:"together,omitempty"`
	Left     string        `json:"left,omitempty"`
	Held     time.Duration `json:"held,omitempty"` // how long its writes were held; zero if it was shut off
}

// These are the limits that Offer.Check enforces.
const (
	disksMax      = 64
	definitionMax = 512 << 10
	tpmMax        = 512 << 10
	markMax       = 64
	sectorBytes   = 512
)

var diskName = regexp.MustCompile(`^[a-z]{3,8}$`)

// Check validates an offer from an untrusted host. It returns an error unless the offer is within the limits, and its disk
// names are unique and safe to use in file names.
func (o Offer) Check(guestBytesMax uint64) error {
	if len(o.Disks) == 0 || len(o.Disks)+len(o.Shared)+len(o.Unread) > disksMax {
		return fmt.Errorf("%w with %d disks", ErrProtocol, len(o.Disks)+len(o.Shared)+len(o.Unread))
	}
	if len(o.Definition) > definitionMax || len(o.TPM) > tpmMax || len(o.Mark) > markMax {
		return fmt.Errorf("%w with a description that is too long", ErrProtocol)
	}
	names := slices.Concat(o.Shared, o.Unread)
	remaining := guestBytesMax
	for _, d := range o.Disks {
		if d.Bytes > remaining {
			return fmt.Errorf("its disks are larger than max_guest_size (%d MiB)", guestBytesMax>>20)
		}
		if len(d.Fingerprint) > markMax {
			return fmt.Errorf("%w with a fingerprint that is too long", ErrProtocol)
		}
		if err := cmp.Or(d.checkParts(d.Parts), d.checkParts(d.Holes)); err != nil {
			return err
		}
		names = append(names, d.Name)
		remaining -= d.Bytes
	}
	seen := map[string]bool{}
	for _, name := range names {
		if !diskName.MatchString(name) || seen[name] {
			return fmt.Errorf("%w with a disk named %.20q", ErrProtocol, name)
		}
		seen[name] = true
	}
	return nil
}

// checkParts returns an error unless the disk has a valid size, and parts are complete blocks of it in ascending order.
func (d Disk) checkParts(parts extent.Set) error {
	if d.Bytes == 0 || d.Bytes%sectorBytes != 0 {
		return fmt.Errorf("%w with a disk of %d bytes", ErrProtocol, d.Bytes)
	}
	end := uint64(0)
	for _, part := range parts {
		if part.Offset < end || !d.isBlockRange(part) {
			return fmt.Errorf("%w with %d bytes at %d", ErrProtocol, part.Length, part.Offset)
		}
		end = part.End()
	}
	return nil
}

// isBlockRange reports whether a range is not empty and consists of complete blocks of the disk.
func (d Disk) isBlockRange(part extent.Extent) bool {
	if part.Offset >= d.Bytes || part.Length == 0 || part.Length > d.Bytes-part.Offset {
		return false
	}
	endsWithBlock := part.End()%BlockBytes == 0 || part.End() == d.Bytes
	return part.Offset%BlockBytes == 0 && endsWithBlock
}
