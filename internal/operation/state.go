package operation

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Phase says for what purpose a goal is planned.
type Phase int

const (
	// Previewing shows the effect to an operator. Only this phase needs remarks and a question.
	Previewing Phase = iota
	// Admitting decides whether the leader accepts the goal. The plan may complete the goal, which is stored afterwards.
	Admitting
	// Running takes the first step. The plan need not repeat a check that the step's own request makes.
	Running
)

// State is what the plan of a goal is worked out from.
type State struct {
	Phase Phase
	// Status has all guests in a preview. On the leader it may have only the guests that the operation claims, those with a copy on a
	// host that it claims, and those with the same names. It must not be modified.
	Status overview.Status
	// AuditInfo says who has made the request, when and why. After a cancellation, By and Reason are those of the cancellation.
	ft.AuditInfo
	// IsDryRun and IsConfirmed are true in a preview for a command with --dry-run, and with --yes.
	IsDryRun, IsConfirmed bool
	// IsUnwatched is true if a program has made the request through the published API.
	IsUnwatched bool
	// IsResumed is true if an earlier leader may have taken steps. Plans read progress from the cluster and from Saved instead, except
	// where neither can show it.
	IsResumed bool
	Saved     Saved
	// Released has the keys of the guests that the operation has finished with, or that a newer request has taken from it.
	Released []string
	// Cancel is nil unless the operation was cancelled, interrupted or replaced. Failure is nil unless it has failed.
	Cancel  *ledger.TaskCancel
	Failure error
	// WantsProtection reports whether the ledger says that a guest is to be protected. It is nil unless the leader plans.
	WantsProtection func(uuid string) bool
}

// InterruptedText is the text of a cancellation by Ctrl-C.
const InterruptedText = "it was interrupted"

// IsEnding reports whether the operation begins no further work.
func (s *State) IsEnding() bool { return s.Cancel != nil || s.Failure != nil }

// IsInterrupted reports whether the operator has pressed Ctrl-C, which leaves all work running that has begun.
func (s *State) IsInterrupted() bool { return s.Cancel != nil && s.Cancel.Text == InterruptedText }

// IsWithdrawn reports whether an operator has cancelled the operation, in another way than by Ctrl-C or by a newer request.
func (s *State) IsWithdrawn() bool {
	return s.Cancel != nil && s.Cancel.Cause == ft.CauseCancelled && !s.IsInterrupted()
}

// IsUnattended reports whether the operation is running, and no operator may be there to repeat its command.
func (s *State) IsUnattended() bool { return s.Phase == Running && (s.IsResumed || s.IsUnwatched) }

// resumeWithin is for how long after its request a new leader still begins work that the operator may no longer expect.
const resumeWithin = 10 * time.Minute

// ErrExpired is the error of an operation that is too old to be resumed.
var ErrExpired = &ft.Fault{Code: ft.FaultFailed, Text: "the operation was not resumed, because it was requested too long before the leader changed", Hint: "check the guest, and repeat the request"}

// HasExpired reports whether the operation was resumed long after its request. After an outage of the whole cluster, the operator no
// longer expects a guest to be stopped, and may no longer vouch that a host is powered off.
func (s *State) HasExpired() bool { return s.IsResumed && time.Since(s.At) > resumeWithin }

// Holds reports whether the operation still claims a guest of its goal.
func (s *State) Holds(g Guest) bool { return !slices.Contains(s.Released, g.Key()) }

// Held returns the guests that the operation still claims.
func (s *State) Held(guests []Guest) []Guest {
	return slices.DeleteFunc(slices.Clone(guests), func(g Guest) bool { return !s.Holds(g) })
}

// HasBegun reports whether Run.MarkBegun was called for a guest, on any leader.
func (s *State) HasBegun(g Guest) bool { return slices.Contains(s.Saved.Begun, g.Key()) }

// HasFinished reports whether Run.MarkFinished was called for a guest, on any leader.
func (s *State) HasFinished(g Guest) bool { return slices.Contains(s.Saved.Finished, g.Key()) }

// Result returns the latest result that was recorded for a guest, or nil.
func (s *State) Result(g Guest) *wire.GuestResult {
	if i := s.indexOfResult(g); i >= 0 && s.Saved.Results[i].Text != "" {
		return &s.Saved.Results[i]
	}
	return nil
}

func (s *State) indexOfResult(g Guest) int {
	return slices.IndexFunc(s.Saved.Results, func(r wire.GuestResult) bool { return cmp.Or(r.UUID, r.Guest) == cmp.Or(g.UUID, g.Name) })
}

// Find returns a guest of a goal as it is now, and its pair if it has one. It does not use the guest's name, which another guest may
// have taken.
func (s *State) Find(g Guest) (overview.GuestStatus, *overview.PairStatus, error) {
	for i := range s.Status.Guests {
		if other := &s.Status.Guests[i]; g.isProtectedAs(other) {
			return *other, PairOf(s.Status, other.Pair), nil
		}
	}
	found, err := onlyUnprotected(&s.Status, cmp.Or(g.UUID, g.Name))
	if ft.CauseOf(err) == ft.CauseNotFound {
		err = &ft.Fault{Code: ft.FaultFailed, Text: g.Name + " was deleted, or its host is lost", Hint: "see ftctl guests"}
	}
	return found, nil, err
}

func (g Guest) isProtectedAs(other *overview.GuestStatus) bool {
	if other.Pair == "" {
		return false
	}
	// A failover makes another guest the primary of a replicated pair, and the UUID of a lost primary may be unknown.
	if other.Kind == ft.MechanismReplicated.String() || g.UUID == "" || other.UUID == "" {
		return other.Pair == g.Pair
	}
	return other.UUID == g.UUID
}

// FindPair returns the pair of a goal's guest, or an error if the guest is not protected.
func (s *State) FindPair(g Guest) (overview.PairStatus, error) {
	found, p, err := s.Find(g)
	switch {
	case err != nil:
		return overview.PairStatus{}, err
	case p == nil:
		return overview.PairStatus{}, NotProtected(found.Name)
	}
	return *p, nil
}

// PairFinder returns a function that does what FindPair does, without a search through the status for each guest.
func (s *State) PairFinder() func(Guest) (overview.PairStatus, error) {
	guests, pairs := IndexGuests(s.Status), s.Status.PairsByName()
	return func(g Guest) (overview.PairStatus, error) {
		if p := pairs[g.Pair]; p != nil && g.isProtectedAs(guests.Of(g.Pair)) {
			return *p, nil
		}
		return s.FindPair(g)
	}
}
