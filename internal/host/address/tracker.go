package address

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// tracker compares the desired state of one guest's address with the calls that have been made, and chooses the next call.
type tracker struct {
	record
	self     ft.HostID
	copy     Copy
	hook     Hook
	lostHook string    // the path of the guest's own hook if that has the name from before a rename, and otherwise empty
	newHost  ft.HostID // the host that runs the guest according to the cluster state, if known
	desired  goal
	// change schedules the action changeTo, which is AddressUp or AddressDown. check schedules AddressCheck.
	change, check schedule
	changeTo      ft.AddressAction
	oldHostEpoch  uint64           // the result of Options.Epochs for the host that the guest came from
	running       *runningCall     // nil while no call is running
	lastAction    ft.AddressAction // the action of the last call that has finished
}

// runningCall is a call whose hook has not exited yet.
type runningCall struct {
	Call
	beganAt     time.Time
	cancel      context.CancelCauseFunc
	isCancelled bool
}

// observe updates the tracker from the current state of the guest, and cancels the running call if it has become obsolete.
func (t *tracker) observe(c Copy, hook Hook, cluster ft.FailoverRecord) {
	t.followMoves(t.self, cluster)
	t.copy = c
	t.newHost = cluster.Host
	t.desired = t.goalFor(c)
	t.followCopy(c, t.desired)
	if hook != t.hook { // The administrator may have repaired a hook that fails or hangs.
		t.hook = hook
		t.change.restart()
		t.check.restart()
		t.cancelRunning()
	}
	if t.desired.action != "" && t.desired.action != t.changeTo {
		t.changeTo = t.desired.action
		t.change = schedule{}
	}
	if t.desired.action == ft.AddressUp && t.upIsOutOfDate() {
		t.change.restart()
	}
	if !c.isReplica() {
		t.check = schedule{}
	}
	if hook == (Hook{}) && t.desired.action == ft.AddressDown {
		t.Up = nil // there is no program that could undo it
	}
	if t.needsDown() && !ft.IsNameForAddressHook(t.Up.Guest) {
		t.Up = nil // the helper has refused up, and would refuse down forever
	}
	if t.running != nil && !t.stillNeeds(t.running.Action) {
		t.cancelRunning()
	}
}

// upIsOutOfDate reports whether the hook would get different values than in the last call of up.
func (t *tracker) upIsOutOfDate() bool {
	return t.Up != nil && (t.Up.Generation != t.Generation || !slices.Equal(t.Up.MACs, t.copy.Guest.MACs))
}

func (t *tracker) stillNeeds(action ft.AddressAction) bool {
	if action == ft.AddressCheck {
		return t.copy.isReplica()
	}
	return action == t.changeTo
}

func (t *tracker) cancelRunning() {
	if t.running != nil {
		t.running.isCancelled = true
		t.running.cancel(ErrObsolete)
	}
}

// observeOldHost makes up due if the host that the guest came from has returned. epoch is 0 while that host is unreachable.
func (t *tracker) observeOldHost(epoch uint64) {
	if epoch != 0 && epoch != t.oldHostEpoch {
		t.change.restart()
	}
	t.oldHostEpoch = epoch
}

// takeDueCall returns the call that is due, and records that it begins. It returns false if no call may begin now.
func (t *tracker) takeDueCall(now time.Time) (Call, bool) {
	g := t.copy.Guest
	c := Call{Guest: g.Name, UUID: g.UUID, MACs: g.MACs, Host: t.self, OtherHost: t.copy.peer(), Generation: t.Generation}
	switch {
	case t.running != nil, t.hook == Hook{}:
		return Call{}, false
	case t.desired.action == ft.AddressUp && t.change.isDue(now):
		c.Action = ft.AddressUp
		c.Reason = cmp.Or(t.NextReason, ReasonStart)
		c.OtherHost = cmp.Or(t.From, c.OtherHost)
		t.Up = new(c)
	case t.needsDown() && t.change.isDue(now):
		c = t.downCall()
	case t.copy.isReplica() && t.check.isDue(now):
		c.Action = ft.AddressCheck
		c.Reason = ReasonPeriodic
		c.Generation = 0 // A replica's host does not learn of the moves between other hosts.
	default:
		return Call{}, false
	}
	t.scheduleOf(c.Action).isUrgent = false
	return c, true
}

func (t *tracker) needsDown() bool { return t.desired.action == ft.AddressDown && t.Up != nil }

// downCall returns the call that undoes the last up. It repeats the values of that call, because the guest may have changed since.
func (t *tracker) downCall() Call {
	c := *t.Up
	c.Action = ft.AddressDown
	c.Reason = t.desired.reason
	c.OtherHost = cmp.Or(t.copy.peer(), c.OtherHost)
	if t.copy.Retired && t.newHost != t.self {
		c.OtherHost = cmp.Or(t.newHost, c.OtherHost)
	}
	return c
}

func (t *tracker) scheduleOf(action ft.AddressAction) *schedule {
	if action == ft.AddressCheck {
		return &t.check
	}
	return &t.change
}

// finish records the result of the running call. A cancelled call counts as not made, so it is due again if it is still needed.
func (t *tracker) finish(now time.Time, err error) {
	c := t.running
	t.running = nil
	s := t.scheduleOf(c.Action)
	if c.isCancelled {
		s.restart()
		return
	}
	t.lastAction = c.Action
	switch {
	case err != nil:
		s.recordFailure(now, err)
	case c.Action == ft.AddressUp:
		s.recordSuccess(now, firstRepeatAfter)
		if c.Generation == t.Generation {
			t.NextReason = ReasonRepeat
		}
	case c.Action == ft.AddressDown:
		t.change = schedule{}
		t.Up = nil
	default:
		s.recordSuccess(now, RepeatEvery)
	}
}

// hookName returns the guest's name by which its hook is found. That is the old name until the address of a renamed guest is down.
func (t *tracker) hookName(current ft.Guest) string {
	if t.Up != nil {
		return t.Up.Guest
	}
	return current.Name
}

// failures returns the calls that are being retried. A failing check comes first, because it determines the guest's protection.
func (t *tracker) failures() (all []ft.AddressFailure) {
	g := t.copy.Guest
	var pair string
	if g.Pair != nil {
		pair = g.Pair.Name
	}
	if t.lostHook != "" {
		problem := fmt.Sprintf("is not called, because %s has the guest's old name; rename that file on every host", t.lostHook)
		all = append(all, ft.AddressFailure{Guest: g.Name, Pair: pair, Action: ft.AddressUp, Error: problem})
	}
	if t.hook == (Hook{}) {
		return all
	}
	if t.hook.LookupError != "" {
		all = append(all, ft.AddressFailure{Guest: g.Name, Pair: pair, Action: ft.AddressCheck, Error: notRun(errors.New(t.hook.LookupError)).Error()})
	} else if t.check.failure != "" {
		all = append(all, ft.AddressFailure{Guest: g.Name, Pair: pair, Action: ft.AddressCheck, Error: t.check.failure})
	}
	if t.change.failure != "" && t.Up != nil {
		all = append(all, ft.AddressFailure{Guest: t.Up.Guest, Pair: pair, Action: t.changeTo, Error: t.change.failure})
	}
	return all
}

// isWorthStoring reports whether the next agent needs the record.
func (t *tracker) isWorthStoring() bool {
	hasHook := t.hook != Hook{} || t.HookName != ""
	return t.Up != nil || hasHook && t.record != record{}
}

// isFinished reports whether the guest needs no further calls on this host.
func (t *tracker) isFinished() bool {
	if t.running != nil || t.Up != nil {
		return false
	}
	keepsItsHook := t.WasPrimary && (t.hook != Hook{} || t.HookName != "")
	return roleOf(t.copy.Guest) == ft.RoleUnset && !keepsItsHook
}
