package moves

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/replicas"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
	"ftagent/internal/leader/stale"
	"ftagent/internal/planner"
)

// A plan may be minutes old when one of its moves starts. The functions in this file check a move against the current view, the
// leader's picture of the cluster, both when an operator applies the plan and just before each move starts. Most moves create,
// relocate or remove a secondary of a pair (a protected guest), and never touch its primary. An "unpaired" move is an ordinary
// live migration of a whole guest; the plan stores that guest as the Secondary of a pair of its own.

// CheckPlan returns nil if a plan can still be started, or else an error that lists everything that
// has changed and prevents it.
func CheckPlan(v *ft.View, plan ft.Plan, pairs []ft.Pair) error {
	if !v.Unsettled.IsZero() {
		return reasons.PlanAwaitsView.With(v.Unsettled).Fault(ft.FaultRefused).WithCause(ft.CauseUnsettled)
	}
	changes := Changes(v, plan, pairs)
	if len(changes) == 0 {
		return nil
	}
	return reasons.PlanStale.With(plan.ID, ft.JoinReasons("\n  ", changes...)).Fault(ft.FaultRefused).WithCause(ft.CauseStalePlan)
}

// CheckMove checks a move against the current view. It returns a refusal code and a reason if the move must not start now, and
// zero values if it may. planned is the pair as it was when the plan was made.
func CheckMove(v *ft.View, planned *ft.Pair, m ft.Move) (code string, why ft.Reason) {
	if m.Unpaired {
		if m.Group != "" && planned != nil {
			if g := v.Snapshot.GroupOf(planned.FirstSecondary().UUID); g == nil || g.Name != m.Group {
				return ft.RefusedNotHere, reasons.LeftGroup.With(m.Domain, m.Group)
			}
		}
		return checkUnpaired(v, planned, m)
	}
	pair := ft.PairByName(v.Snapshot.Pairs, m.Pair)
	to := reported.HostByName(v, m.To)
	switch {
	case planned == nil || pair == nil:
		return ft.RefusedNotHere, reasons.ProtectionHasEnded.With(m.Pair)
	case pair.Conflict != "":
		return retry.CodeConflict, reasons.InConflict.With(pair.Called(), pair.Conflict)
	case pair.Mechanism.IsMirroredOrCOLO() && !reported.SameInstance(pair.Primary, planned.Primary):
		return ft.RefusedPrimary, reasons.MovedSincePlan.With(phrase.PrimaryOf(pair))
	case pair.Off != nil && planned.Off == nil: // a move planned for a shut-off guest also works if it runs, but not the reverse
		return ft.RefusedNotHere, reasons.StoppedSincePlan.With(pair.Called())
	case m.Kind == ft.KindShrink:
		return replicas.CheckShrink(v, pair, m)
	case m.Kind == ft.KindProtect && reported.MissingSecondaries(pair) <= 0:
		return ft.RefusedNotHere, reasons.HasSecondaryAlready.With(pair.Called(), phrase.Secondary(pair.Mechanism), pair.FirstSecondary().Host)
	case m.Kind == ft.KindProtect:
		return checkNewSecondary(v, *pair, m)
	case len(pair.Secondaries) == 0:
		return ft.RefusedNotHere, reasons.NoSecondaryToMove.With(pair.Called(), phrase.Secondary(pair.Mechanism))
	case !pair.HasSecondaryOn(m.From) || pair.FirstSecondary().UUID != planned.FirstSecondary().UUID:
		return ft.RefusedNotHere, reasons.NotWherePlanned.With(pair.FirstSecondary().Domain, pair.FirstSecondary().Host, m.From)
	case pair.Primary == nil:
		return ft.RefusedPrimary, reasons.GuestNotFound.With(phrase.PrimaryOf(pair))
	case pair.Pinned:
		return retry.CodePinned, reasons.PinnedSincePlan.With(pair.Called())
	case reported.StateOf(v, pair.Primary.Host) != ft.StateAlive:
		// The secondary may be the only remaining copy of the guest, so it must not be touched.
		return ft.RefusedPrimary, reasons.GuestHostUnreachable.With(pair.Primary.Host, phrase.PrimaryOf(pair), reported.StateOf(v, pair.Primary.Host))
	case m.Kind == ft.KindUnprotect:
		return "", ft.Reason{}
	case reported.StateOf(v, m.From) != ft.StateAlive:
		return retry.CodeHostDown, reasons.GuestHostUnreachable.With(m.From, m.Domain, reported.StateOf(v, m.From))
	}
	return checkDestination(v, to, *pair, m)
}

// checkUnpaired checks the live migration of a guest that is moved on its own instead of as a secondary. The results are as for
// CheckMove.
func checkUnpaired(v *ft.View, planned *ft.Pair, m ft.Move) (code string, why ft.Reason) {
	from, to := v.Host(m.From), reported.HostByName(v, m.To)
	if planned == nil || len(planned.Secondaries) == 0 || from == nil {
		return ft.RefusedNotHere, reasons.GuestOrSourceGone.With(m.Domain, m.From)
	}
	g, whyClosed := from.Guest(planned.FirstSecondary().UUID), reported.WhyClosed(to, m.To)
	switch {
	case from.State != ft.StateAlive:
		return retry.CodeHostDown, reasons.GuestHostUnreachable.With(m.From, m.Domain, from.State)
	case g == nil || g.State != ft.GuestRunning:
		return ft.RefusedNotHere, reasons.NotRunningOnSource.With(m.Domain, m.From)
	case m.Primary == "" && g.Pair != nil || g.PairError != "":
		return ft.RefusedNotSecondary, reasons.ProtectedSincePlan.With(m.Domain)
	case !whyClosed.IsZero():
		return ft.RefusedDestination, whyClosed
	}
	if m.Primary != "" { // the guest is the primary of the replicated pair with this name
		return checkPrimary(v, to, m)
	}
	return "", ft.Reason{}
}

// checkPrimary checks the live migration of a replicated pair's primary away from a host that is to be maintained. The
// destination must be in another fault domain than the secondary.
func checkPrimary(v *ft.View, to *ft.Host, m ft.Move) (code string, why ft.Reason) {
	p := ft.PairByName(v.Snapshot.Pairs, m.Primary)
	hasMovablePrimary := p != nil && !p.Mechanism.IsMirroredOrCOLO() && p.Primary != nil
	switch {
	case !hasMovablePrimary || p.Primary.Host != m.From || p.Primary.Domain != m.Domain:
		return ft.RefusedNotHere, reasons.NoLongerPrimary.With(m.Domain, m.From, m.Primary)
	case p.Conflict != "":
		return retry.CodeConflict, reasons.InConflict.With(m.Primary, p.Conflict)
	case len(p.Secondaries) == 0:
		return "", ft.Reason{}
	}
	other := reported.HostByName(v, p.FirstSecondary().Host)
	if other == nil || other.Name == to.Name {
		return ft.RefusedFaultDomain, reasons.DestinationHasSecondary.With(m.To, m.Primary)
	}
	if !planner.AreApart(v.Snapshot.Policy, p, to, other) {
		return ft.RefusedFaultDomain, reasons.DestinationNearSecondary.With(m.To, other.Name, m.Primary)
	}
	return "", ft.Reason{}
}

// checkDestination checks that the destination of a move may receive the pair's secondary.
func checkDestination(v *ft.View, to *ft.Host, pair ft.Pair, m ft.Move) (code string, why ft.Reason) {
	if why := reported.WhyClosed(to, m.To); !why.IsZero() {
		return ft.RefusedDestination, why
	}
	if !pair.AllowedHosts.Permits(to) {
		return ft.RefusedDestination, reasons.DestinationNotAllowed.With(m.To, pair.Called())
	}
	if err := stale.CheckNoUniqueCopy(v, pair.Primary.UUID, m.To); err != nil {
		return ft.RefusedDestination, ft.ReasonOf(err)
	}
	if refusal := reported.CheckUpgraded(v, &pair, m.To); refusal != nil {
		return refusal.Code, ft.Verbatim(refusal.Detail)
	}
	if m.To == m.From || m.To == pair.Primary.Host || pair.HasSecondaryOn(m.To) {
		return ft.RefusedFaultDomain, reasons.DestinationHasGuest.With(m.To, pair.Called())
	}
	return checkDomain(v, pair, m)
}

// Separation returns the level and the label keys in which the hosts must verify that a move's destination differs from the
// guest's host. For a guest with a replica set, a further replica may be in the guest's fault domain, and then only the host
// must differ.
func Separation(v *ft.View, p *ft.Pair, m ft.Move) (ft.Level, []string) {
	if apart := apartFromGuest(v, p); p.HasSet() && p.Allows(m, apart) && !apart(m.To) {
		return ft.LevelHost, nil
	}
	return p.Level(v.Snapshot.Policy), p.Keys(v.Snapshot.Policy)
}

// apartFromGuest returns a test of whether a host is alive, and outside the fault domain of a pair's primary.
func apartFromGuest(v *ft.View, p *ft.Pair) func(ft.HostID) bool {
	return func(h ft.HostID) bool {
		return reported.StateOf(v, h) == ft.StateAlive && planner.AreApart(v.Snapshot.Policy, p, reported.HostByName(v, p.Primary.Host), reported.HostByName(v, h))
	}
}

// Replaced returns the host of the existing secondary that a new secondary on newHost should replace. It prefers a secondary in
// the same fault domain as newHost, and otherwise takes the last one.
func Replaced(v *ft.View, p *ft.Pair, newHost ft.HostID) (replaced ft.HostID) {
	for _, instance := range p.Secondaries {
		replaced = instance.Host
		if !planner.AreApart(v.Snapshot.Policy, p, reported.HostByName(v, replaced), reported.HostByName(v, newHost)) {
			break
		}
	}
	return replaced
}

// checkNewSecondary checks a move that creates a pair's first secondary, or replaces a lost one.
func checkNewSecondary(v *ft.View, pair ft.Pair, m ft.Move) (code string, why ft.Reason) {
	if s := reported.StateOf(v, pair.Primary.Host); s != ft.StateAlive {
		return ft.RefusedPrimary, reasons.GuestHostUnreachable.With(pair.Primary.Host, phrase.PrimaryOf(&pair), s)
	}
	return checkDestination(v, reported.HostByName(v, m.To), pair, m)
}

// checkDomain checks that a move's destination is in an acceptable fault domain. An intermediate move (ft.KindRelay) may stay
// within the primary's fault domain if the secondary is already there.
func checkDomain(v *ft.View, pair ft.Pair, m ft.Move) (code string, why ft.Reason) {
	level, keys := pair.Level(v.Snapshot.Policy), pair.Keys(v.Snapshot.Policy)
	primary := reported.HostByName(v, pair.Primary.Host)
	from := reported.HostByName(v, m.From)
	to := reported.HostByName(v, m.To)
	// standingOf returns whether a host is in the primary's fault domain, and a description of the domain for messages.
	standingOf := func(h *ft.Host) (ft.Standing, string) {
		standing := h.CompareDomains(*primary, level)
		if standing != ft.StandingApart || h.Name == primary.Name {
			return standing, fmt.Sprintf("%v %s", level, h.Domain(level))
		}
		return h.Labels.InKeys(primary.Labels, keys)
	}
	standing, what := standingOf(to)
	if standing != ft.StandingUnknown && pair.Allows(m, apartFromGuest(v, &pair)) {
		return "", ft.Reason{}
	}
	switch standing {
	case ft.StandingApart:
		return ft.RefusedFaultDomain, reasons.DestinationHasReplica.With(m.To, pair.Called())
	case ft.StandingUnknown:
		if to.CompareDomains(*primary, level) == ft.StandingUnknown {
			what = level.String()
		}
		return ft.RefusedDestination, reasons.DestinationMayBeNear.With(m.To, pair.Primary.Host, what)
	case ft.StandingTogether:
		if m.Kind == ft.KindRelay && from != nil {
			if before, _ := standingOf(from); before == ft.StandingTogether {
				return "", ft.Reason{}
			}
		}
	}
	return ft.RefusedFaultDomain, reasons.DestinationNearGuest.With(m.To, what, phrase.PrimaryOf(&pair))
}
