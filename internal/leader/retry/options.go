package retry

import "ftagent/internal/ft"

// Options says what may help after a failure. The zero value means that nothing does.
type Options struct {
	CanRepeat      bool // repeat the same move later
	CanGoElsewhere bool // choose another destination
	CanReplan      bool // make a new plan from the present state
}

// RefusesPermanently reports whether the destination will keep refusing until an operator changes something there.
func (r Options) RefusesPermanently() bool { return r.CanGoElsewhere && !r.CanRepeat }

// OptionsOf returns the remedy for the code of a failed or skipped move. A code that this version does
// not know is treated as a problem of the destination.
func OptionsOf(code string) Options {
	switch code {
	case ft.RefusedUnreachable, ft.RefusedHypervisor, ft.RefusedCapacity:
		return Options{CanRepeat: true, CanGoElsewhere: true, CanReplan: true} // temporary, or else another host will do
	case ft.RefusedMigration, ft.RefusedStalled:
		return Options{CanRepeat: true, CanGoElsewhere: true, CanReplan: true} // libvirt reports a broken network and an unsuitable host alike
	case ft.RefusedBusy, ft.RefusedMember, ft.RefusedRestarted, ft.RefusedJournal, ft.RefusedStaleTerm:
		return Options{CanRepeat: true} // a problem of the source, which is temporary or would affect any destination
	case ft.RefusedPrimary:
		return Options{CanRepeat: true, CanReplan: true} // the primary's host did not answer, or the primary has moved
	case ft.RefusedClash, ft.RefusedDestination, ft.RefusedCPU, ft.RefusedMachine, ft.RefusedVersion, ft.RefusedPages, ft.RefusedNUMA,
		ft.RefusedNetwork, ft.RefusedDisk, ft.RefusedPorts, ft.RefusedOverwrite:
		return Options{CanGoElsewhere: true, CanReplan: true} // a problem of the destination that stays until an operator fixes it
	case ft.RefusedFaultDomain:
		return Options{CanRepeat: true, CanReplan: true} // this leader and a host learned of a changed label at different times
	case ft.RefusedNotHere, ft.CodeUnneeded, CodeAfter, CodeHostDown, CodeForgotten, CodeRule:
		return Options{CanReplan: true} // the situation has changed since the plan was made
	case ft.RefusedTimeout:
		return Options{} // the guest writes faster than it can be sent: another attempt would take as long
	case ft.RefusedNotSecondary, ft.RefusedMechanism, ft.RefusedHostDevice, ft.RefusedBlocked, ft.RefusedUnauthorized, ft.RefusedRestart, ft.RefusedOutdated, ft.RefusedAborted, ft.RefusedPostCopy, CodeCancelled, CodeConflict, CodePinned:
		return Options{} // the result was intended by an operator, or needs an operator's action
	}
	return Options{CanGoElsewhere: true, CanReplan: true}
}

// The result codes of moves that only the leader uses.
const (
	CodeCancelled = "cancelled"
	CodeConflict  = "conflict"
	CodePinned    = "pinned"
	CodeAfter     = "after"
	CodeHostDown  = "host-down"
	CodeForgotten = "host-forgotten"
	CodeRule      = "rule"
)

// NeedsOtherHost reports whether a repair that failed with the given code should try another host at once. This includes a lack
// of capacity: in a plan other moves may free some up, but nothing does so for a repair.
func NeedsOtherHost(code string) bool {
	return OptionsOf(code).RefusesPermanently() || code == ft.RefusedCapacity
}
