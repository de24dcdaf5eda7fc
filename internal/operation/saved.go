package operation

import (
	"encoding/json"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// Saved is what a run stores in ledger.Task.State, for itself and for the next leader.
type Saved struct {
	// Shared is set while a guest on shared storage is without protection because of its switchover.
	Shared *SharedSwitch `json:"shared,omitempty"`
	// Begun has the guests for which a step that must not be repeated may have been made. Finished has those that are done.
	Begun    []string `json:"begun,omitempty"`
	Finished []string `json:"finished,omitempty"`
	// Undone has the guests that a cancelled restore has given their old data back.
	Undone []string `json:"undone,omitempty"`
	// ListedCopies has a key for each line about a stale copy that is in Results.
	ListedCopies []string `json:"listed_copies,omitempty"`
	// ReplicaCounts has the earlier number of replicas of each pair for which the run has requested more.
	ReplicaCounts map[string]int `json:"replica_counts,omitempty"`
	// Exposed has the guests that a round of maintenance leaves without protection for a while.
	Exposed       []string                 `json:"exposed,omitempty"`
	RestorePoints []published.RestorePoint `json:"restore_points,omitempty"`
	// Confirmed has the harms of the effect with which the task was admitted. See CheckConfirmed.
	Confirmed []string `json:"confirmed,omitzero"`
	// Results has the latest result for each guest.
	Results []wire.GuestResult `json:"results,omitempty"`
	// Finding is the error of an operation that has done all its work, and has found something wrong. The operation counts as failed.
	// Its task has no Error, because the ledger's event would then say that the request was not completed.
	Finding *ledger.TaskError `json:"finding,omitempty"`
}

// SavedBy returns what the run of a task has saved.
func SavedBy(task ledger.Task) (saved Saved) {
	_ = json.Unmarshal([]byte(task.State), &saved) // An empty text means that nothing was saved.
	return saved
}

// SharedSwitch describes how a guest on shared storage is protected again after its switchover.
type SharedSwitch struct {
	Protection wire.ProtectRequest `json:"protection"` // the guest's protection before the switchover
	Replicas   int                 `json:"replicas,omitempty"`
	To         ft.HostID           `json:"to"`
	// SecondaryHost and Prefer apply only if the guest has reached To.
	SecondaryHost ft.HostID `json:"secondary_host"`
	Prefer        bool      `json:"prefer,omitempty"`
}
