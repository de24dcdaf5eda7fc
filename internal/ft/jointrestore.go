package ft

import "slices"

// A joint restore brings several guests, its members, back to one instant. It takes them through the stages in step, so that no
// member is written while another could still run with its old data. The design of package rollback has the rules.

// JointProgress is what a host reports about a member of a joint restore. It is zero for the restore of a single guest.
type JointProgress struct {
	Members []string `json:"members,omitempty"` // the sorted UUIDs of all guests that are restored together, including this one
	Waiting bool     `json:"waiting,omitempty"` // the stage is complete, and the guest waits for the other members
	// BarredBy is the ID of the operation since which other members may have changed. While it is set, the guest cannot start.
	BarredBy    string `json:"barred_by,omitempty"`
	UndoInstant string `json:"undo_instant,omitempty"` // the ID of the instant that the undo point shares with those of other members
	// Shared is what the host has stored about the restore as a whole.
	Shared JointState `json:"shared,omitzero"`
}

// JointState is what the host of each member stores about the whole joint restore, so that any one record suffices to complete it.
// Its lists are in the order of the members.
type JointState struct {
	At string `json:"at,omitempty"` // the time as the operator has typed it, such as 2h, which may mean another instant later
	// UndoPoints has the members' undo points from one instant before the first attempt, with 0 for a member that has none.
	UndoPoints []int `json:"undo_points,omitempty"`
	// WrittenOn has the hosts on which the members were written. Omitted until all are written. From then on, any of them may have run.
	WrittenOn  []HostID `json:"written_on,omitempty"`
	AllStarted bool     `json:"all_started,omitempty"` // no member waits any more
}

// IsJoint reports whether the guest is restored together with others.
func (p JointProgress) IsJoint() bool { return len(p.Members) > 0 }

// IsBarred reports whether the guest must stay off until all members are written.
func (p JointProgress) IsBarred() bool { return p.BarredBy != "" }

// AwaitsMembers reports whether a joint restore has stopped or barred the guest, and has yet to start it again.
func (r RestoreProgress) AwaitsMembers() bool {
	return r.IsJoint() && (r.IsFinishing() || r.IsBarred())
}

// MayAbort reports whether an operation that has asked no member to write may return this member to its old state. It must not
// lift the bar of an earlier operation, which may have had other members written.
func (r RestoreProgress) MayAbort(operation string) bool {
	if r.IsBarred() && r.BarredBy != operation {
		return false
	}
	return r.AwaitsMembers() && !r.Mixed && r.Stage.Before(RestoreWriting)
}

var restoreStages = []RestoreStage{
	RestoreFetching, RestoreReady, RestoreStopping, RestoreSaving, RestoreCompleting, RestoreCommitting, RestoreWriting, RestoreStarting, RestoreDone,
}

// Before reports whether s comes before another stage. The empty stage comes first.
func (s RestoreStage) Before(other RestoreStage) bool {
	return slices.Index(restoreStages, s) < slices.Index(restoreStages, other)
}

// Next returns the stage that follows s, which must not be the last.
func (s RestoreStage) Next() RestoreStage { return restoreStages[slices.Index(restoreStages, s)+1] }
