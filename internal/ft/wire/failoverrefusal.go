package wire

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// A FailoverView is the leader's assessment of whether a guest can be failed over. This file turns the view and an operator's
// request into a refusal with advice. The view describes each obstacle in a text field, which is empty if it does not apply:
//
//   - UnsafeReason forbids the failover, even with --force.
//   - ForceReason is a risk that the operator can accept with --force.
//
// The view may also offer an outdated replica, one that is missing writes, as a last resort. The flag --outdated selects it.

// UsesOutdated reports whether the request would start the guest from an outdated replica. A current replica is always
// preferred, because the view offers an outdated one only if there is no other.
func (v FailoverView) UsesOutdated(r FailoverRequest) bool { return r.Outdated && v.Outdated != nil }

// For returns the view as it applies to the replica that the request would use. If that is the outdated replica, its host and
// its texts replace those of the view. Otherwise the view is unchanged.
func (v FailoverView) For(r FailoverRequest) FailoverView {
	if v.UsesOutdated(r) {
		outdated := v.Outdated
		v.To = outdated.Host
		v.UnsafeReason = outdated.UnsafeReason
		v.ForceReason = outdated.ForceReason
		v.ReasonCodes = nil
		// An outdated replica has no separate advice on what to check first.
		v.CheckFirst = outdated.ForceReason
		// What this failover changes is that the missing writes are lost.
		v.SideEffects = outdated.LossDescription
		v.UnsafeIsTemporary = outdated.UnsafeIsTemporary
		v.LosslessAdvice = outdated.LosslessAdvice
	}
	return v
}

// Refusal returns the reason why the failover of a lost primary must not begin, or nil if it may. The leader and a dry run both
// call it, so they always agree. guest is the name to use for the pair in messages.
func (v FailoverView) Refusal(guest string, r FailoverRequest) error {
	refused := func(why, hint string) error {
		message := fmt.Sprintf("%s was not failed over: %s", guest, why)
		return &ft.Fault{Code: ft.FaultRefused, Text: message, Obstacle: why, Hint: hint, ReasonCodes: v.ReasonCodes}
	}
	forceHint := LosslessFirst(v.For(r).LosslessAdvice, "use --force to do it anyway")
	if v.UsesOutdated(r) {
		forceHint += "; " + v.Outdated.LossDescription
	}
	// hasSideEffects is true if a failover to a current replica would do more than move the guest, such as start a guest that
	// was shut off. It must be computed before v is replaced.
	hasSideEffects := v.SideEffects != "" && !v.UsesOutdated(r)
	// From here on, v describes the replica that the request would use.
	v = v.For(r)
	outdatedIsSafeSoon := v.Outdated != nil && v.Outdated.UnsafeReason != "" && v.Outdated.UnsafeIsTemporary
	// The first seven cases refuse an unsafe failover, and differ only in their advice.
	switch {
	case v.UnsafeReason != "" && v.UnsafeIsTemporary:
		return refused(v.UnsafeReason, "try again in a few seconds")
	// Only mirrored and COLO guests have a protection status. This is a "replicated pair": two separate guests whose
	// application replicates its own data.
	case v.UnsafeReason != "" && v.Protection == nil:
		return refused(v.UnsafeReason, "forcing it does not help here")
	// The primary is still serving (PrimaryIsServing), and an operator has suspended its mirroring, as is done for a libvirt backup.
	case v.UnsafeReason != "" && v.PrimaryIsServing && v.Protection.Suspended != nil:
		resume := fmt.Sprintf("when its backup has finished, run %s", text.Command("ftctl suspend-mirror {} --end", guest))
		return refused(v.UnsafeReason, fmt.Sprintf("%s; once it is protected again, move it with %s", resume, text.Command("ftctl switch", guest)))
	// The primary is still serving, so its host is alive too.
	case v.UnsafeReason != "" && v.PrimaryIsServing:
		return refused(v.UnsafeReason, fmt.Sprintf("%s moves a guest whose host is alive; if the host has just failed, try again in a few seconds", text.Command("ftctl switch", guest)))
	case v.UnsafeReason != "" && outdatedIsSafeSoon:
		lossy := fmt.Sprintf("if its host stays unreachable for a few more seconds, %s is the last resort; %s", text.Command("ftctl failover {} --outdated", guest), v.Outdated.LossDescription)
		return refused(v.UnsafeReason, LosslessFirst(v.Outdated.LosslessAdvice, lossy))
	case v.UnsafeReason != "" && v.Outdated != nil && v.Outdated.UnsafeReason == "":
		lossy := fmt.Sprintf("as a last resort, start it with %s; %s", text.Command("ftctl failover {} --outdated", guest), v.Outdated.LossDescription)
		return refused(v.UnsafeReason, LosslessFirst(v.Outdated.LosslessAdvice, lossy))
	case v.UnsafeReason != "":
		return refused(v.UnsafeReason, "forcing it does not help here; see "+text.Command("ftctl status", guest))
	// The guest's definition was changed while it was stopped, and the replica does not have the changes. Accepting that loss
	// also requires --outdated.
	case v.Protection != nil && v.Protection.DefinitionChanges != "" && !r.Outdated:
		lossy := fmt.Sprintf("%s starts it without these changes", text.Command("ftctl failover {} --force --outdated", guest))
		v.ReasonCodes = nil // They belong to a risk that this refusal does not name.
		return refused(v.Protection.DefinitionChanges, LosslessFirst(v.LosslessAdvice, lossy))
	case r.Force:
		return nil
	// This refusal has its own wording, because the operator may not want the side effect. For example, a guest that was
	// stopped should be started with ftctl start instead.
	case v.ForceReason != "" && hasSideEffects:
		why := fmt.Sprintf("%s can be failed over only with --force, because %s", guest, v.ForceReason)
		return &ft.Fault{Code: ft.FaultRefused, Text: why, Hint: forceHint, ReasonCodes: v.ReasonCodes}
	case v.ForceReason != "":
		return refused(v.ForceReason, forceHint)
	case v.Mode == "off":
		return refused("failover.mode is off", forceHint)
	}
	return nil
}

// LosslessFirst joins two pieces of advice so that the one that loses no data, if there is one, precedes the one that may lose
// data.
func LosslessFirst(lossless, lossy string) string {
	if lossless == "" {
		return lossy
	}
	return lossless + "; otherwise, " + lossy
}
