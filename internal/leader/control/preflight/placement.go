package preflight

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/planner"
)

// Before a guest is protected, this file checks that some host could take its secondary (its replica), so that the operator
// gets a refusal at once. The planner chooses hosts from the leader's view. A preflight then lets the hosts themselves check
// the order without executing it.

// permanentRefusals are the codes of refusals that persist until an operator changes something on the destination host.
var permanentRefusals = []string{
	ft.RefusedVersion, ft.RefusedCPU, ft.RefusedMachine, ft.RefusedPages, ft.RefusedNUMA, ft.RefusedNetwork, ft.RefusedDisk, ft.RefusedPorts,
}

// PlacementRefusal returns why no host can take the secondary of a guest that is about to be protected. It runs the preflight
// checks on the hosts in the order in which the planner would choose them, and returns the first refusal if all of them refuse.
// It returns nil if a host accepts, or if the answer is unknown. onlyHost is the only host that the operator allows, or empty
// for any host.
func (c *Checker) PlacementRefusal(ctx context.Context, v *ft.View, guest ft.Pair, onlyHost ft.HostID) *ft.Refusal {
	ctx, cancel := context.WithTimeout(ctx, loop.MetadataTimeout)
	defer cancel()
	snapshot := v.Snapshot
	snapshot.Hosts = slices.Clone(snapshot.Hosts)
	snapshot.Pairs = append(slices.Clip(snapshot.Pairs), guest)
	var first *ft.Refusal
	for range snapshot.Hosts {
		host := plannedHost(snapshot, guest.Name, onlyHost)
		if host == "" {
			return cmp.Or(first, unsupportedRefusal(v, snapshot, guest, onlyHost))
		}
		refused, err := c.preflightRefusal(ctx, v, guest, host, permanentRefusals...)
		if err != nil || refused == nil {
			return nil // If the host does not answer, the real order will show whether it accepts.
		}
		if first == nil {
			first = refused
		}
		cordonIn(&snapshot, host)
	}
	return first
}

// CheckPlacement returns an error if the planner finds no host for the secondary of a guest that is about to be protected. It
// does not contact any host.
func CheckPlacement(v *ft.View, guest ft.Pair, r wire.ProtectRequest) error {
	snapshot, onlyHost := v.Snapshot, r.To
	if guest.Mechanism.Has(ft.LockStep) {
		guest.CacheMiB = guest.Demand.MemoryMiB
		guest.Demand = guest.Demand.OfSecondary()
	}
	snapshot.Pairs = append(slices.Clip(snapshot.Pairs), guest)
	plan, err := planSecondary(snapshot, guest.Name, onlyHost)
	switch {
	case err == nil && (len(plan.Moves) > 0 || len(plan.Unresolved) == 0):
		return nil
	case !v.Unsettled.IsZero():
		return reasons.PlacementUnsettled.With(v.Unsettled).Fault(ft.FaultUnavailable).Unapplied()
	case err != nil:
		return lookup.BadInput("%v", err)
	}
	unresolved := plan.Unresolved[0]
	hint := withReserveHint(unresolved.Remedy, snapshot, guest.Name, onlyHost)
	if r.Rule != "" {
		return reasons.RuleFindsNoHost.With(unresolved.Reason, hint).Fault(ft.FaultRefused).Unapplied()
	}
	return reasons.NoHostForFirstReplica.With(guest.Primary.Domain, unresolved.Reason, hint).Fault(ft.FaultRefused).Unapplied()
}

// SharedReserveSetting names the setting with which the replicas on a host share its reserve.
const SharedReserveSetting = "the setting policy.reserve = one-failure"

// WithSharedReserve returns the snapshot as it would be with SharedReserveSetting. A new secondary then gets only a host that
// could also start its guest.
func WithSharedReserve(s ft.Snapshot) ft.Snapshot {
	s.Policy.Reserve = ft.ReserveOneFailure
	s.Pairs = slices.Clone(s.Pairs)
	for i := range s.Pairs {
		s.Pairs[i].FirstCopy = true
	}
	return s
}

// withReserveHint adds SharedReserveSetting to the remedy for a secondary that has no host, if it would then have one.
func withReserveHint(remedy string, s ft.Snapshot, pair string, onlyHost ft.HostID) string {
	if s.Policy.Reserve != ft.ReserveEachReplica || plannedHost(WithSharedReserve(s), pair, onlyHost) == "" {
		return remedy
	}
	return remedy + "; it would also fit with " + SharedReserveSetting
}

// planSecondary returns the plan that gives a pair a new secondary, and does nothing else.
func planSecondary(snapshot ft.Snapshot, pair string, onlyHost ft.HostID) (ft.Plan, error) {
	return planner.Plan(snapshot.Sorted(), planner.Options{Protect: planner.ProtectOptions{Pairs: []string{pair}, Host: onlyHost, Only: true}})
}

// plannedHost returns the host that the planner chooses for a pair's new secondary. It returns an empty string if there is
// none.
func plannedHost(snapshot ft.Snapshot, pair string, onlyHost ft.HostID) ft.HostID {
	plan, err := planSecondary(snapshot, pair, onlyHost)
	if err != nil || len(plan.Moves) == 0 {
		return ""
	}
	return plan.Moves[0].To
}

// unsupportedRefusal explains a failed placement that is caused only by hosts that cannot run this kind of pair. It plans as if
// every host could, and returns the refusal of the host that is then chosen. It returns nil if there would still be no host.
func unsupportedRefusal(v *ft.View, snapshot ft.Snapshot, guest ft.Pair, onlyHost ft.HostID) *ft.Refusal {
	snapshot.Hosts = slices.Clone(snapshot.Hosts)
	for i := range snapshot.Hosts {
		snapshot.Hosts[i].Unable = ft.Unable{}
	}
	return UnsupportedOnHost(v, plannedHost(snapshot, guest.Name, onlyHost), guest.Mechanism)
}

// UnsupportedOnHost returns a refusal if a host has reported that it cannot run this kind of pair, and otherwise nil.
func UnsupportedOnHost(v *ft.View, host ft.HostID, kind ft.Mechanism) *ft.Refusal {
	i := slices.IndexFunc(v.Snapshot.Hosts, func(h ft.Host) bool { return h.Name == host })
	if i < 0 {
		return nil
	}
	unable := v.Snapshot.Hosts[i].Unable
	refused := unable.Refusal(host, kind)
	if refused != nil && unable.Why(ft.MechanismMirror) == "" {
		refused.Detail += ". It can mirror guests: use --kind mirror"
	}
	return refused
}

// preflightRefusal runs the preflight checks for a guest's secondary on a host, and returns the first refusal that has one of the
// given codes. It changes nothing.
func (c *Checker) preflightRefusal(ctx context.Context, v *ft.View, guest ft.Pair, at ft.HostID, codes ...string) (*ft.Refusal, error) {
	list, err := c.peers.Preflight(ctx, OrderOf(v, guest, ft.Move{Pair: guest.Name, Domain: guest.Primary.Domain, To: at, Kind: ft.KindProtect}))
	return firstRefusal(list, codes...), err
}
