package stream

import (
	"fmt"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// HostRequest is a request from a host to an archive (the backup server). It is sent on a reverse connection, which the archive
// keeps open for this purpose. Most requests are steps of a restore.
//
// The source of a restore is either a restore point or a recovery instance, which is a guest that was booted on the archive.
// The released task names and JSON keys call a recovery instance a "twin".
type HostRequest struct {
	Task Task `json:"task"`
	// Source is the restore point or recovery instance that the task is about.
	Source ft.RestoreSource `json:"source,omitzero"`
	// Take is the parameter of TakePoint and HoldPoint. It describes the restore point to take or to hold.
	Take wire.PointRequest `json:"take,omitzero"`
	// Check makes TakePoint a dry run, which fails if the archive would refuse that many further restore points. Take.KeepS is
	// then zero, so that an archive that does not know this key takes none either. It also makes HoldPoint and CheckPoints dry runs.
	Check int `json:"check,omitempty"`
	// Disk, Since and Until are the parameters of the tasks that send blocks. Since and Until are numbers of restore points.
	Disk  string `json:"disk,omitempty"`
	Since int    `json:"since,omitempty"`
	Until int    `json:"until,omitempty"`
	// Mark is the parameter of RecoveryInstanceReturned. It identifies the state of the recovery instance that the cluster has
	// fetched, and is copied from Offer.Mark in the answer to Describe.
	Mark string `json:"mark,omitempty"`
	// ForCopy is true if the source is restored as a copy, so that the original guest does not change.
	ForCopy bool `json:"for_copy,omitempty"`
	// Result and Failure are the parameters of Rehearsed: a wire.TestBoot constant, and the reason if the guest has failed.
	Result  string `json:"result,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Final is set in the last pass of a restore, after which the source must not change. The request therefore fails if the
	// source is a recovery instance that is still running.
	Final bool `json:"final,omitempty"`
}

// Task is the kind of a HostRequest.
type Task string

// These are the tasks. Each comment describes the answer.
const (
	ListGuests            Task = "guests" // the latest name of each guest, by UUID
	ListPoints            Task = "points" // a wire.ArchivedGuest
	ListRecoveryInstances Task = "twins"  // a list of ft.RecoveryInstance
	TakePoint             Task = "take"   // a wire.PointProgress
	HoldPoint             Task = "hold"   // a wire.PointProgress
	CheckPoints           Task = "check"  // a wire.PointProgress
	// Restored tells the archive that the guest was restored, and has an empty answer. The archive then backs up the guest
	// immediately, because its newest restore point still shows the guest as it was before the restore.
	Restored Task = "restored"
	// Rehearsed has the archive record the result of a guest in a host's rehearsal, and has an empty answer.
	Rehearsed Task = "rehearsed"

	Describe Task = "describe" // a Description
	Verify   Task = "verify"   // empty if the source's files match their checksums
	// StopRecoveryInstance answers whether the recovery instance is shut off, and asks it to shut down if it is not.
	StopRecoveryInstance Task = "stop-twin"
	// RecoveryInstanceReturned has an empty answer. The archive records that the cluster has the recovery instance's writes.
	RecoveryInstanceReturned Task = "twin-home"

	// The following tasks are answered with a Selection, after which the host may fetch any block of the disk.
	SendAll       Task = "send-all"       // selects all of the source's data.
	SendDiffering Task = "send-differing" // selects the blocks whose contents differ between the source and the restore point Since
	// SendChanged selects the blocks that were written, whether or not their contents differ from the host's. These are the
	// blocks that may have changed between the restore points Since and Until (none if the two are not set), plus, if the
	// source is a recovery instance, all blocks that the instance has written.
	SendChanged Task = "send-changed"
)

// Description describes the source of a restore, which is a restore point or a recovery instance.
type Description struct {
	// Offer has the guest's definition and disks, in the format that a host uses for a backup. The disks' lists of blocks
	// (Disk.Parts) are empty here. For a recovery instance, Offer.Mark is a token that changes whenever the instance writes.
	Offer
	Skipped []string `json:"skipped,omitempty"` // the disks whose data were not backed up
	Newest  int      `json:"newest"`            // the number of the guest's newest restore point
	// TPMLeftOut is true if the guest had a TPM state, which the archive cannot send because its passphrase is or was missing.
	TPMLeftOut bool `json:"tpm_left_out,omitempty"`
}

// Selection lists the blocks of a disk that a host should compare with its own.
type Selection struct {
	Blocks extent.Set `json:"blocks"`
	// Whole reports that Blocks is all of the source's data rather than a difference, as when the restore point to compare with
	// does not have the disk. The host must then also compare the blocks in which it has data itself.
	Whole bool `json:"whole,omitempty"`
}

// Check returns an error unless the selection consists of valid blocks of a disk with the given size.
func (s Selection) Check(diskBytes uint64) error {
	if err := (Disk{Bytes: diskBytes}).checkParts(s.Blocks); err != nil {
		return fmt.Errorf("the archive's list of blocks: %w", err)
	}
	return nil
}
