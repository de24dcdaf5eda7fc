package ft

import (
	"slices"
	"time"
)

// Archive is a backup server: a machine outside the cluster that pulls restore points. No guest depends on it to run.
type Archive struct {
	Name    string       `json:"name"`           // the name given in the archive's invitation
	Opened  OpenedGuests `json:"opened"`         // the guests that the archive may read
	Invited time.Time    `json:"invited"`        // when the archive was invited, by the leader's clock
	Heard   time.Time    `json:"heard,omitzero"` // Heard is when the archive last reported. Omitted if it never has.
	// EveryS is the shortest interval between two restore points of a guest in the archive's settings, in seconds. Omitted if
	// the archive has not reported.
	EveryS int64 `json:"every_s,omitempty"`
	// Problems lists the problems on the archive that need an operator, one sentence each. Omitted if there are none.
	Problems []string `json:"problems,omitempty"`
	// Space is the used and free space in the archive's directory. Omitted if the archive has not reported it.
	Space *ArchiveSpace `json:"room,omitempty"`
	// Guests summarises the restore points of each guest. Omitted in a status, where each guest has this information.
	Guests map[string]Archived `json:"guests,omitempty"`
	// Ended lists the names of the cluster's guests that have restore points on the archive but get no new ones. Omitted in a
	// status.
	Ended []string `json:"ended,omitempty"`
	// Acknowledged holds, by guest UUID, the `reduced` text that an operator has acknowledged. Omitted in a status.
	Acknowledged map[string]string `json:"acknowledged,omitempty"`
	// AcknowledgedSuspicions holds, by guest UUID, the `last` of the suspicion that an operator has acknowledged. Omitted in a status.
	AcknowledgedSuspicions map[string]int `json:"acknowledged_suspicions,omitempty"`
	// PassphraseID identifies the archive's passphrase without revealing it. Omitted if the archive has neither TPM states nor
	// restore points that its setting `encrypt` has encrypted, and in a status.
	PassphraseID string `json:"passphrase_id,omitempty"`
	// SavedPassphraseID identifies the passphrase of which an operator has confirmed having a copy. Omitted in a status.
	SavedPassphraseID string `json:"saved_passphrase_id,omitempty"`
	// RecoveryInstances lists the restored guests on the archive that are connected to their networks. Omitted if there are
	// none.
	RecoveryInstances []RecoveryInstance `json:"twins,omitempty"`
	// Recent has the newest restore points of each guest, by UUID, including guests that are no longer backed up. Only the leader
	// that has received the report knows them, because the next report repeats them.
	Recent map[string]RecentPoints `json:"-"`
}

// RecentPoints says when the newest restore points of a guest were taken on one archive.
type RecentPoints struct {
	Newest time.Time // Newest is the time of the newest restore point, by the leader's clock.
	Number int       // Number is its number, or 0 if the archive does not report it.
	// WaitsS has the seconds between restore points with consecutive numbers, beginning with the wait for the newest one. It has at
	// most RecentWaitsMax items.
	WaitsS []int64
}

// RecentWaitsMax limits RecentPoints.WaitsS. The times of all restore points are known unless a guest gets more than this many
// between two reports that reach a leader.
const RecentWaitsMax = 32

// AwaitsPassphraseCopy reports whether an operator has yet to confirm having a copy of the archive's current passphrase.
func (a Archive) AwaitsPassphraseCopy() bool {
	return a.PassphraseID != "" && a.PassphraseID != a.SavedPassphraseID
}

// ArchiveSpace is the used and free space in an archive's directory.
type ArchiveSpace struct {
	UsedBytes uint64 `json:"used_bytes"` // the space that the restore points of all guests use
	FreeBytes uint64 `json:"free_bytes"` // the space available for more restore points, excluding `keep_free`
	// FullInS is the number of seconds until the free space is used up, at the rate of the last 30 days. Omitted if the free
	// space is not shrinking, or if the rate is not known yet.
	FullInS int64 `json:"full_in_s,omitempty"`
}

// OpenedGuests are the guests that an archive has been given permission to read.
type OpenedGuests struct {
	All   bool     `json:"all,omitempty"`   // every mirrored guest, including future ones
	UUIDs []string `json:"uuids,omitempty"` // the UUIDs of the guests, if `all` is not set
	// Patterns for the names of further guests, including future ones, if `all` is not set.
	Patterns GuestPatterns `json:"patterns,omitempty" asn1:"optional,omitempty,tag:0"`
	Except   GuestPatterns `json:"except,omitempty" asn1:"optional,omitempty,tag:1"` // the guests that `patterns` does not include
}

// MayRead reports whether the archive may read the guest with the given UUID and current name. No pattern matches an empty name.
func (o OpenedGuests) MayRead(uuid, name string) bool {
	isMatched := name != "" && o.Patterns.Matches(name) && !o.Except.Matches(name)
	return isMatched || o.All || slices.Contains(o.UUIDs, uuid)
}

// Archived summarises the restore points that one archive has of one guest.
type Archived struct {
	Archive string    `json:"archive,omitempty"` // the archive's name
	Points  int       `json:"points"`            // the number of restore points
	Bytes   uint64    `json:"bytes"`             // the total space that the restore points use
	Last    time.Time `json:"last,omitzero"`     // Last is the time of the newest restore point. Omitted if there is none.
	// LastNumber is the number of the newest restore point. Omitted if there is none, or if the archive does not report it.
	LastNumber int `json:"last_number,omitempty"`
	// AgeS is the age of the newest restore point in seconds. A site failure would lose the writes of this period.
	AgeS  int64  `json:"age_s,omitempty"`
	Late  bool   `json:"late,omitempty"`  // a new restore point is overdue
	Error string `json:"error,omitempty"` // Error is the reason why the last backup failed. Omitted if it succeeded.
	// EveryS is the interval between two restore points of this guest, in seconds. Omitted if the archive's `every_s` applies.
	EveryS int64 `json:"every_s,omitempty"`
	// Reduced describes how the newest restore points cover less than earlier ones did, for example after a rename. Omitted if
	// they do not.
	Reduced   string `json:"reduced,omitempty"`
	Encrypted int    `json:"encrypted,omitempty"`      // the number of restore points that the archive's setting `encrypt` has encrypted
	Held      int    `json:"held,omitempty"`           // the number of restore points with a hold, including those that were taken on request
	Damaged   int    `json:"damaged_points,omitempty"` // the number of damaged restore points, which `points` does not include
	// Checked is when a restore point was last compared with its checksums. Omitted if none has been.
	Checked time.Time `json:"checked,omitzero"`
	// Suspicion describes the backups that look like the work of ransomware. Omitted if there are none, or if they are acknowledged.
	Suspicion *Suspicion `json:"suspicion,omitempty"`
	// Pull is the progress of the running backup. Omitted if none is running.
	Pull *PullProgress `json:"pull,omitempty"`
	// TestBoot is the result of the last test boot of a restore point. Omitted if there was none.
	TestBoot *TestBootOutcome `json:"test_boot,omitempty"`
	// Rehearsal is the result of the guest's last rehearsal (`ftctl restore --isolated`). Omitted if there was none.
	Rehearsal *TestBootOutcome `json:"rehearsal,omitempty"`
}

// LateAfterPoints is the age, in backup intervals, at which a guest's newest restore point counts as late. It leaves a margin
// because a new leader's information about the archive may be one interval old.
const LateAfterPoints = 3

// PullProgress is the progress of the backup that creates a guest's next restore point.
type PullProgress struct {
	Full      bool   `json:"full,omitempty"`      // Full is true if all data is read, as for the first restore point or after a switchover.
	Waiting   bool   `json:"waiting,omitempty"`   // Waiting is true if the backups of other guests occupy all slots.
	DoneBytes uint64 `json:"done_bytes"`          // DoneBytes is the amount of data compared or copied so far, including by interrupted attempts.
	LeftBytes uint64 `json:"left_bytes"`          // the amount of data known to remain
	EndsInS   int64  `json:"ends_in_s,omitempty"` // EndsInS is the estimated number of seconds remaining, at the rate so far. Omitted if unknown.
}

// TestBootOutcome is the result of a scheduled test boot, or of one guest in a rehearsal.
type TestBootOutcome struct {
	At     time.Time `json:"at"`              // when the test boot began
	Of     string    `json:"of"`              // what was booted, such as `the replica on host-b`
	Result string    `json:"result"`          // `answered`, `ran`, `silent` or `failed`, as for a drill
	Error  string    `json:"error,omitempty"` // Error is the reason why the test boot failed. Omitted if it passed.
	File   string    `json:"file,omitempty"`  // the path of this record; the screenshot is stored next to it
}

// Failed reports whether the test boot failed. It returns false if r is nil.
func (r *TestBootOutcome) Failed() bool { return r != nil && r.Error != "" }
