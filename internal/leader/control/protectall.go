package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/preflight"
	"ftagent/internal/planner"
)

// This file computes the preview for "ftctl protect --all". It goes through the guests of each host, decides which of them can
// be protected, and then lets the planner place all their replicas together. A pair is a protected guest (the primary) together
// with its replicas (the secondaries).

// ProtectAll lists the guests that have no replica on another host, and where each would get one. It changes nothing. It does
// not check the guests' definitions either, because their hosts do that when Protect is called.
func (b API) ProtectAll(ctx context.Context, r wire.ProtectAllRequest) (wire.ProtectAll, error) {
	l, err := b.leading()
	if err != nil {
		return wire.ProtectAll{}, err
	}
	v := l.awaitStartedGuests(ctx, r).WithoutSelftests()
	if err := checkSettled(&v); err != nil {
		return wire.ProtectAll{}, err
	}
	if r.Kind, err = l.kindOrDefault(r.Kind); err != nil {
		return wire.ProtectAll{}, err
	}
	if len(r.AllowedHosts) > 0 {
		if _, err := l.wantedHosts(&v, ft.Pair{}, ft.GuestHosts{}, "", ft.HostsSpec{Allowed: &r.AllowedHosts}); err != nil {
			return wire.ProtectAll{}, err
		}
	}
	r.Stopped = r.Stopped || r.Guest != ""
	survey := protectSurvey{view: &v, request: r, names: lookup.NewPairNames(&v), activeOn: map[string][]ft.HostID{}}
	for h := range v.Hosts {
		for _, g := range v.Hosts[h].Guests {
			if g.State.Active() && !isReplica(&g) {
				survey.activeOn[g.Name] = append(survey.activeOn[g.Name], v.Hosts[h].Host)
			}
		}
	}
	hosts := make([]int, len(v.Hosts))
	for h := range hosts {
		hosts[h] = h
	}
	if r.Target != "" {
		if hosts, err = planner.Select(v.Snapshot, r.Target); err != nil {
			return wire.ProtectAll{}, lookup.BadInput("%v", err)
		}
	}
	for _, h := range hosts {
		survey.addHost(h)
	}
	return survey.placeReplicas()
}

// protectSurvey collects the guests that have no replica on another host, and finds a host for the replica of each.
type protectSurvey struct {
	view       *ft.View
	request    wire.ProtectAllRequest
	names      lookup.PairNames
	activeOn   map[string][]ft.HostID // activeOn maps the name of a guest to the hosts on which a guest of that name is active.
	candidates []wire.Protectable
	pairOf     []string  // pairOf[i] is the pair name of all[i].
	existing   []string  // existing are the names of the protected guests that need a replica.
	planned    []ft.Pair // planned are the pairs that the unprotected guests would become.
}

// addHost adds the guests of the host with index h in the view.
func (x *protectSurvey) addHost(h int) {
	host := &x.view.Snapshot.Hosts[h]
	wanted := func(name string) bool { return x.request.Guest == "" || x.request.Guest == name }
	add := func(p wire.Protectable, pair string) {
		p.Host = host.Name
		p.Domain = host.Domain(x.view.Snapshot.Policy.Separation)
		// Without lists the guests to exclude, because their hosts have refused to protect them.
		if p.Why != "" && p.State != wire.EligibilityOff || slices.Contains(x.request.Without, p.Guest) {
			p.State = wire.Ineligible
		}
		x.candidates = append(x.candidates, p)
		x.pairOf = append(x.pairOf, pair)
	}
	for i := range x.view.Snapshot.Pairs {
		p := &x.view.Snapshot.Pairs[i]
		if p.Off != nil && !x.request.Stopped {
			continue
		}
		if !lacksSecondary(p) || p.Primary.Host != host.Name {
			continue
		}
		if !wanted(p.Name) && !wanted(p.Primary.Domain) {
			continue
		}
		add(wire.Protectable{Guest: p.Primary.Domain, Kind: p.Mechanism, MemoryMiB: p.GuestMiB(), DiskGiB: p.CopyGiB, Paired: true}, p.Name)
		if !slices.Contains(x.request.Without, p.Primary.Domain) {
			x.existing = append(x.existing, p.Name)
		}
	}
	for _, g := range x.view.Hosts[h].Guests {
		// An inactive domain whose name is active on some host is an old definition that was left behind.
		leftBehind := !g.State.Active() && len(x.activeOn[g.Name]) > 0
		isWanted := wanted(g.Name) && !ft.IsRehearsed(g.Name)
		if g.Pair != nil || !isWanted || leftBehind {
			continue
		}
		g = g.CountedAs(x.request.Kind)
		p := wire.Protectable{Guest: g.Name, Kind: x.request.Kind, MemoryMiB: g.Demand.MemoryMiB, DiskGiB: g.CopyGiB}
		why := x.ineligibleReason(host, &g)
		p.Why, p.Remedy = why.String(), why.Remedy()
		if !g.State.Active() && !x.request.Stopped {
			p.State = wire.EligibilityOff
		}
		pair := x.names.NameFor(g)
		add(p, pair)
		if why.IsZero() && !slices.Contains(x.request.Without, g.Name) {
			x.planned = append(x.planned, plannedPair(pair, host.Name, g, x.request))
		}
	}
}

// lacksSecondary reports whether a protected guest is known to have a primary and no secondary.
func lacksSecondary(p *ft.Pair) bool {
	known := p.Conflict == "" && p.Unseen == ""
	hasOnlyPrimary := p.Primary != nil && len(p.Secondaries) == 0
	return known && p.Mechanism.IsMirroredOrCOLO() && hasOnlyPrimary
}

// ineligibleReason returns why a guest cannot be protected regardless of the free capacity, and what the operator can do about it. It
// returns no reason if the guest can be protected.
func (x *protectSurvey) ineligibleReason(host *ft.Host, g *ft.Guest) ft.Reason {
	switch activeHosts := x.activeOn[g.Name]; {
	case host.State != ft.StateAlive:
		return reasons.GuestsHostNotAlive.With(host.Name, host.State)
	case host.Unable.Why(x.request.Kind) != "":
		return reasons.GuestsHostUnable.With(host.Name, host.Unable.Text())
	case g.PairError != "":
		return reasons.MalformedMetadataDetail.With(g.PairError)
	case g.State == ft.GuestShutOff && x.request.Stopped:
		if _, _, err := lookup.FindUnprotected(x.view, wire.ProtectRequest{Guest: g.Name}); err != nil || lookup.FindProtected(x.view, g.Name) != nil {
			return reasons.NamesakeDefined.With()
		}
	case g.State == ft.GuestShutOff && x.request.Kind.Has(ft.DiskReplica):
		return reasons.OffAndNotIncluded.With(g.State)
	case isStarting(*g):
		return reasons.StartingOrArriving.With()
	case g.State != ft.GuestRunning:
		return reasons.MustRunFirst.With(g.State)
	case len(activeHosts) > 1:
		return reasons.NamesakesActive.With(g.Name, activeHosts[0], activeHosts[1])
	}
	return ft.Reason{}
}

// plannedPair returns the pair that an unprotected guest would become under a request.
func plannedPair(name string, host ft.HostID, g ft.Guest, r wire.ProtectAllRequest) ft.Pair {
	p := preflight.AsPair(name, host, g, r.Separation, r.SeparateBy)
	p.Mechanism = r.Kind
	p.AllowedHosts = r.AllowedHosts
	if r.Kind.Has(ft.LockStep) {
		p.Demand = g.Demand.OfSecondary()
		p.CacheMiB = g.Demand.MemoryMiB
	}
	return p
}

// placeReplicas chooses a host for the replica of each eligible guest, and returns the complete answer. A guest for which no host is
// found becomes ineligible.
func (x *protectSurvey) placeReplicas() (wire.ProtectAll, error) {
	slots, err := planner.SecondaryHosts(x.view.Snapshot, x.existing, x.planned)
	if err != nil {
		return wire.ProtectAll{}, err
	}
	domains := make(map[ft.HostID]ft.Domain, len(x.view.Snapshot.Hosts))
	for _, h := range x.view.Snapshot.Hosts {
		domains[h.Name] = h.Domain(x.view.Snapshot.Policy.Separation)
	}
	reserveHint := x.reserveHint(slots)
	for i := range x.candidates {
		g := &x.candidates[i]
		if g.State != wire.Eligible {
			continue
		}
		slot := slots[x.pairOf[i]]
		g.To = slot.Host
		g.ToDomain = domains[slot.Host]
		g.Why = slot.Why
		g.Common = slot.Common
		g.Own = slot.Own
		if slot.Host == "" {
			g.State = wire.Ineligible
		}
		// Only a shortage of capacity has a common part.
		if slot.Common != "" {
			g.Remedy = reserveHint
		}
	}
	slices.SortFunc(x.candidates, func(a, b wire.Protectable) int {
		return cmp.Or(cmp.Compare(a.Guest, b.Guest), cmp.Compare(a.Host, b.Host))
	})
	return wire.ProtectAll{Version: wire.ProtectAllVersion, Guests: append([]wire.Protectable{}, x.candidates...), Limits: x.view.Snapshot.Policy.Limits}, nil
}

// reserveHint returns a remedy that names SharedReserveSetting, if more guests would then get a replica than in slots. Otherwise
// it returns an empty string.
func (x *protectSurvey) reserveHint(slots map[string]planner.SecondaryHost) string {
	placed := countPlaced(slots)
	if x.view.Snapshot.Policy.Reserve != ft.ReserveEachReplica || placed == len(slots) {
		return ""
	}
	shared, err := planner.SecondaryHosts(preflight.WithSharedReserve(x.view.Snapshot), x.existing, x.planned)
	if err != nil || countPlaced(shared) <= placed {
		return ""
	}
	return fmt.Sprintf("with %s, there would be capacity for %d of %s instead of %d", preflight.SharedReserveSetting, countPlaced(shared), phrase.Count(len(slots), "guest"), placed)
}

// countPlaced returns the number of guests that have a host for their replica.
func countPlaced(slots map[string]planner.SecondaryHost) (n int) {
	for _, slot := range slots {
		if slot.Host != "" {
			n++
		}
	}
	return n
}
