package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// lasting are the codes of refusals that stay until a person changes something on the destination.
var lasting = []string{
	ft.RefusedVersion, ft.RefusedCPU, ft.RefusedMachine, ft.RefusedPages, ft.RefusedNUMA, ft.RefusedNetwork, ft.RefusedDisk, ft.RefusedPorts,
}

// noPlace returns why no host can take the secondary of a guest that is to become a pair; nil: one can, or it is not
// known. It asks the hosts in the order in which the planner would choose them. to is the only host that the operator
// wants; empty: any.
func (l *Controller) noPlace(ctx context.Context, v *ft.View, guest ft.Pair, to ft.HostID) *ft.Refusal {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	s := v.Snapshot
	s.Hosts, s.Pairs = slices.Clone(s.Hosts), append(slices.Clip(s.Pairs), guest)
	var first *ft.Refusal
	for range s.Hosts {
		at := chosen(s, guest.Name, to)
		if at == "" {
			return cmp.Or(first, onlyUnable(v, s, guest, to))
		}
		no, err := l.objection(ctx, v, guest, at, lasting...)
		if err != nil || no == nil {
			return nil // if a host does not answer, the order will tell
		}
		if first == nil {
			first = no
		}
		for i := range s.Hosts {
			s.Hosts[i].Cordoned = s.Hosts[i].Cordoned || s.Hosts[i].Name == at
		}
	}
	return first
}

// hasPlace returns an error if no plan would give a secondary to a guest that is to become a pair. to is as for noPlace.
func hasPlace(v *ft.View, guest ft.Pair, to ft.HostID) error {
	s := v.Snapshot
	if guest.Mechanism.Has(ft.LockStep) {
		guest.Demand, guest.CacheMiB = guest.Demand.OfSecondary(), guest.Demand.MemoryMiB
	}
	s.Pairs = append(slices.Clip(s.Pairs), guest)
	plan, err := planner.Plan(s.Sorted(), planner.Options{Protect: planner.ProtectOptions{Pairs: []string{guest.Name}, Host: to, Only: true}})
	switch {
	case err == nil && (len(plan.Moves) > 0 || len(plan.Unresolved) == 0):
		return nil
	case v.Unsettled != "":
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "the view is not settled: " + v.Unsettled, Hint: "try again in a moment", NotApplied: true}
	case err != nil:
		return input("%v", err)
	}
	u := plan.Unresolved[0]
	return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s cannot be protected: %s", guest.Primary.Domain, u.Reason), Hint: u.Remedy, NotApplied: true}
}

// chosen returns the host that a plan gives a pair's new secondary; empty: none.
func chosen(s ft.Snapshot, pair string, to ft.HostID) ft.HostID {
	plan, err := planner.Plan(s.Sorted(), planner.Options{Protect: planner.ProtectOptions{Pairs: []string{pair}, Host: to, Only: true}})
	if err != nil || len(plan.Moves) == 0 {
		return ""
	}
	return plan.Moves[0].To
}

// onlyUnable returns the refusal of the host that would take a pair's secondary if all hosts could run one; nil: none would.
func onlyUnable(v *ft.View, s ft.Snapshot, guest ft.Pair, to ft.HostID) *ft.Refusal {
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		s.Hosts[i].Unable = ft.Unable{}
	}
	return unableAt(v, chosen(s, guest.Name, to), guest.Mechanism)
}

// unableAt returns a refusal if a host has reported that it cannot run this kind of pair.
func unableAt(v *ft.View, host ft.HostID, kind ft.Mechanism) *ft.Refusal {
	i := slices.IndexFunc(v.Snapshot.Hosts, func(h ft.Host) bool { return h.Name == host })
	if i < 0 {
		return nil
	}
	unable := v.Snapshot.Hosts[i].Unable
	no := unable.Refusal(host, kind)
	if no != nil && unable.Why(ft.MechanismMirror) == "" {
		no.Detail += ". It can mirror guests: use --kind mirror"
	}
	return no
}

// objection returns the first objection with one of these codes to a guest's secondary on a host. Nothing is changed.
func (l *Controller) objection(ctx context.Context, v *ft.View, guest ft.Pair, at ft.HostID, codes ...string) (*ft.Refusal, error) {
	list, err := l.peers.Preflight(ctx, question(v, guest, ft.Move{Pair: guest.Name, Domain: guest.Primary.Domain, To: at, Kind: ft.KindProtect}))
	return refusal(list, codes...), err
}
