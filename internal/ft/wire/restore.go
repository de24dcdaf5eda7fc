package wire

import (
	"time"

	"ftagent/internal/ft"
)

// This file has the messages for taking restore points on an archive (a backup server outside the cluster), and for restoring a
// guest in the cluster from one. The archive reads a guest's data from one of its replicas.

// ArchivedGuest is a guest that has restore points on an archive. The settings are taken from its newest restore point.
type ArchivedGuest struct {
	Name      string         `json:"name"`
	UUID      string         `json:"uuid"`
	Pair      string         `json:"pair"`
	Start     ft.StartOrder  `json:"start,omitzero"`
	Autostart bool           `json:"autostart,omitempty"`
	Wanted    int            `json:"replicas_wanted,omitempty"`
	Demand    ft.Resources   `json:"demand"`
	Networks  []GuestNetwork `json:"networks,omitempty"`
	MACs      []string       `json:"macs,omitempty"`
	// Deleted is when the archive learned that the guest was deleted in the cluster. It is zero if the guest was not.
	Deleted time.Time `json:"deleted,omitzero"`
	// Retired is when the cluster stopped offering the guest for backup. It is zero if the cluster offered the guest until the
	// last contact.
	Retired           time.Time             `json:"retired,omitzero"`
	RecoveryInstances []ft.RecoveryInstance `json:"twins,omitempty"`
	// IsChecking is true while a check that the cluster has requested is waiting or running.
	IsChecking bool `json:"checking,omitempty"`
	// Points lists the restore points, oldest first.
	Points []PointSummary `json:"points"`
}

// GuestNetwork is the network that a guest's interface is connected to.
type GuestNetwork struct {
	Kind      string `json:"kind"`                // the type of the interface
	Name      string `json:"name,omitempty"`      // Name is the name of the bridge, the libvirt network or the host interface. It is empty for other kinds.
	Portgroup string `json:"portgroup,omitempty"` // libvirt's port group, which may select a VLAN
}

// PointSummary is one restore point.
type PointSummary struct {
	Number    int       `json:"number"`              // the restore point's number, which is the prefix of its file names
	Taken     time.Time `json:"taken"`               // when it was taken, by the archive's clock
	AgeS      int64     `json:"age_s"`               // its age in seconds
	Bytes     uint64    `json:"bytes"`               // the space that it uses in addition to earlier restore points
	Shared    []string  `json:"shared,omitempty"`    // disks that are not included, because they are on shared storage
	Unread    []string  `json:"unread,omitempty"`    // read-only disks that are not included, because the host could not read them
	Skipped   []string  `json:"skipped,omitempty"`   // disks that are empty, because `skip_disks` lists them
	Damaged   string    `json:"damaged,omitempty"`   // why it cannot be restored; omitted if it can
	Encrypted bool      `json:"encrypted,omitempty"` // the archive's setting `encrypt` has encrypted it
	// Checked is when its own files were last compared with their checksums. Omitted if they have not been since they were written.
	Checked time.Time `json:"checked,omitzero"`
	// TestBoot is the result of its last test boot. Omitted if it has had none.
	TestBoot *ft.TestBootOutcome `json:"test_boot,omitempty"`
	// HeldWith has the restore points of other guests whose holds keep this one too, because they are from the same instant.
	HeldWith []GuestPoint `json:"held_with,omitempty"`
	Occasion
}

// GuestPoint identifies a restore point on an archive.
type GuestPoint struct {
	Guest  string `json:"guest"`  // the guest's name
	Number int    `json:"number"` // the restore point's number
}

// HeldUntil returns the end of the restore point's own retention, which is the time at which it was taken if it has none.
func (p PointSummary) HeldUntil() time.Time { return p.Taken.Add(time.Duration(p.KeepS) * time.Second) }

// Occasion describes how a restore point differs from an ordinary scheduled one.
type Occasion struct {
	KeepS    int64  `json:"keep_s,omitempty"`   // KeepS is the minimum retention in seconds, counted from `taken`, of a requested or held restore point.
	Reason   string `json:"reason,omitempty"`   // why the restore point was requested
	Frozen   bool   `json:"frozen,omitempty"`   // the guest agent had frozen the file systems
	Unfrozen string `json:"unfrozen,omitempty"` // why the file systems were not frozen although a freeze was requested
	// Stopped is true if the guest was shut off because it had been stopped individually, rather than by `ftctl stop --all`, a
	// shutdown of its host or a rollback.
	Stopped bool `json:"stopped,omitempty"`
	// HoldReason is why a hold was placed on the restore point after it was taken. Omitted if none was.
	HoldReason string `json:"hold_reason,omitempty"`
	// SuspiciousBytes is the amount of new data that made the next backup look like the work of ransomware. The restore point is held
	// until an operator acknowledges that. Omitted afterwards, and if the next backup was ordinary.
	SuspiciousBytes uint64 `json:"suspicious_bytes,omitempty"`
	// Instant is an ID that the restore points of several guests share if they were taken at one instant.
	Instant string `json:"instant,omitempty"`
	// Separate is why the restore point has no Instant, although it was to be taken together with those of other guests.
	Separate    string `json:"separate,omitempty"`
	Application string `json:"application,omitempty"` // the application that the guest belonged to, according to the archive's settings
}

// PointRequest asks an archive to take a restore point now. If KeepS is zero, it only polls the progress of the earlier request
// with the same ID.
type PointRequest struct {
	ID      string `json:"id"`
	Archive string `json:"archive"`
	UUID    string `json:"uuid"`
	KeepS   int64  `json:"keep_s"` // how long to keep the restore point, in seconds
	Reason  string `json:"reason,omitempty"`
	Freeze  bool   `json:"freeze,omitempty"`
	// Hold is the number of an existing restore point, which the archive is to keep for KeepS seconds from now instead of taking one.
	Hold int `json:"hold,omitempty"`
	// Check asks the archive to compare the guest's restore points with their checksums instead of taking one.
	Check bool `json:"check,omitempty"`
	// With lists the UUIDs of all guests whose restore points are to be taken at one instant, including this one. Each of them
	// needs a request with the same ID. The first request starts the backups of all, and each returns its own guest's result.
	With []string `json:"with,omitempty"`
}

// PointProgress answers a PointRequest.
type PointProgress struct {
	Accepted bool            `json:"accepted"`        // if false, the request must be repeated, for example after the archive restarted
	Point    *PointSummary   `json:"point,omitempty"` // nil until the restore point has been taken
	Pull     ft.PullProgress `json:"pull"`
	// CheckSince is when the archive accepted a request for a check, by its own clock.
	CheckSince time.Time `json:"check_since,omitzero"`
}

// FreezeRequest asks a guest's host to freeze the guest's file systems briefly, or to thaw them.
type FreezeRequest struct {
	By   ft.HostID `json:"by"`
	UUID string    `json:"uuid"`
	Thaw bool      `json:"thaw,omitempty"`
	// Await continues to wait for the freeze that an earlier request has begun, if that has failed with ft.CauseInProgress.
	Await bool `json:"await,omitempty"`
}

// FreezeTimeout is how long a guest may take to freeze. Its agent first runs the guest's hooks, and answers nothing meanwhile.
const FreezeTimeout = 5 * time.Minute

// PendingChangeRequest asks a guest's host whether the guest was changed while it was shut off. It is sent before a replica is
// read for a restore point.
type PendingChangeRequest struct {
	By   ft.HostID `json:"by"`
	UUID string    `json:"uuid"`
}

// PendingChange is the answer to a PendingChangeRequest.
type PendingChange struct {
	// Change describes what the replicas do not have yet. It is empty if they are up to date.
	Change string `json:"change,omitempty"`
}

// RestoreAction is what a RestoreRequest asks for.
type RestoreAction string

// The actions.
const (
	RestorePrepare RestoreAction = "prepare" // fetch the data that differs, without touching the guest
	RestoreFinish  RestoreAction = "finish"  // stop the guest, apply the source's state, and start the guest
	RestoreClose   RestoreAction = "close"   // discard the restore, and delete fetched data that was not used
	RestoreRemove  RestoreAction = "remove"  // delete a copy or a guest of a rehearsal, with its images
	// These actions are only for the members of a joint restore.
	RestoreContinue RestoreAction = "continue" // go on after the stage in which the member waits
	RestoreAbort    RestoreAction = "abort"    // start the member with its old state, and keep the fetched data
	RestoreRecord   RestoreAction = "record"   // store JointRestore.Shared, and change nothing else
)

// RestoreRequest opens, continues or closes the restore of a guest. Repeating a request whose ID the host has accepted has no
// further effect.
type RestoreRequest struct {
	ID     string           `json:"id"`
	Do     RestoreAction    `json:"do"`
	Guest  string           `json:"guest"`
	UUID   string           `json:"uuid"`
	Host   ft.HostID        `json:"host"`
	Source ft.RestoreSource `json:"source"`
	// New is true if the guest does not exist in the cluster. Networks and BootFiles then have the same meaning as for a
	// restore on the archive.
	New       bool     `json:"new,omitempty"`
	Networks  []string `json:"networks,omitempty"`
	BootFiles []string `json:"boot_files,omitempty"`
	// CopyNetworks replaces Networks for a copy, which gets new MAC addresses. Version 0.7 would connect the copy with the original's
	// addresses, so it must not know this key.
	CopyNetworks []string `json:"copy_networks,omitempty"`
	// Rehearsal is set if the guest is a copy that belongs to a rehearsal.
	Rehearsal *RehearsalMember `json:"rehearsal,omitempty"`
	// ShutdownS is how many seconds the guest has to shut down before it is forced off.
	ShutdownS int64 `json:"shutdown_s,omitempty"`
	// StayOff leaves the guest shut off after the restore.
	StayOff bool `json:"stay_off,omitempty"`
	// NoUndo accepts the loss of the guest's current state if that state cannot be saved as a restore point.
	NoUndo bool `json:"no_undo,omitempty"`
	// Overcommit assumes that overwriting the guest's data takes no new space in a thin pool or a copy-on-write file system.
	Overcommit bool `json:"overcommit,omitempty"`
	// Force confirms that the dead hosts that hold a copy of a new guest are powered off. In a request to close, it lets a member of
	// a joint restore be started although the others may be from another time.
	Force bool         `json:"force,omitempty"`
	By    string       `json:"by,omitempty"`
	Joint JointRestore `json:"joint,omitzero"`
}

// JointRestore is the part of a request for a guest that is restored together with others. It is zero for a single guest.
type JointRestore struct {
	Members   []string `json:"members,omitempty"`   // the sorted UUIDs of all the guests
	Operation string   `json:"operation,omitempty"` // the ID of the operation that sends the request
	// Until is the stage after which the host waits for the next request. Without it, the host completes the restore.
	Until ft.RestoreStage `json:"until,omitempty"`
	// Undo has the ID and the guests with which the members request their undo points, so that those are from one instant.
	Undo   PointRequest  `json:"undo,omitzero"`
	Shared ft.JointState `json:"shared,omitzero"`
}

// RestorePreview is what a host predicts about a restore.
type RestorePreview struct {
	Notes []string `json:"notes,omitempty"` // a sentence for each difference between the guest and the source
	// Interfaces is the number of network interfaces that the source has.
	Interfaces int `json:"interfaces,omitempty"`
	// NoUndo is why the guest's current state could not be saved as a restore point. Omitted if no reason is known in advance.
	NoUndo string `json:"no_undo,omitempty"`
}

// RestoreOrder is a RestoreRequest that the leader has checked.
type RestoreOrder struct {
	RestoreRequest
	Leader ft.HostID `json:"leader"`
	Term   ft.Term   `json:"term"`
}
