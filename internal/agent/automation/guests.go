package automation

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// ListGuests implements published.Service.
func (s *Service) ListGuests(ctx context.Context, _ struct{}) (published.GuestList, error) {
	status, err := s.Cluster.Status(ctx)
	pairs := status.PairsByName()
	list := published.GuestList{Guests: []published.Guest{}}
	for i := range status.Guests {
		list.Guests = append(list.Guests, guestOf(&status, &status.Guests[i], pairs[status.Guests[i].Pair]))
	}
	slices.SortStableFunc(list.Guests, func(a, b published.Guest) int { return text.CompareNatural(a.Name, b.Name) })
	return list, err
}

// GetGuest implements published.Service.
func (s *Service) GetGuest(ctx context.Context, r published.GuestRequest) (published.Guest, error) {
	status, g, err := s.findGuest(ctx, r.Guest)
	if err != nil {
		return published.Guest{}, err
	}
	return guestOf(&status, &g, operation.PairOf(status, g.Pair)), nil
}

// findGuest returns the status, and the guest to which a name or a UUID refers. As in ftctl, a protected guest takes precedence
// over others with the same name.
func (s *Service) findGuest(ctx context.Context, name string) (ft.Status, ft.GuestStatus, error) {
	status, err := s.Cluster.Status(ctx)
	if err != nil {
		return status, ft.GuestStatus{}, err
	}
	pair, err := operation.Lookup(status, name)
	switch {
	case pair != nil:
		return status, operation.GuestOf(status, pair.Name), nil
	case err != nil && ft.CauseOf(err) != ft.CauseNoPair:
		return status, ft.GuestStatus{}, faultOf(err)
	}
	g, err := onlyUnprotected(&status, name)
	return status, g, err
}

// onlyUnprotected returns the guest without protection to which a name refers. If several have the name, the running one is meant.
func onlyUnprotected(status *ft.Status, name string) (ft.GuestStatus, error) {
	found := slices.DeleteFunc(summary.Find(status, name), func(g *ft.GuestStatus) bool { return g.Pair != "" })
	if running := slices.DeleteFunc(slices.Clone(found), func(g *ft.GuestStatus) bool { return g.State != ft.ServiceRunning }); len(running) > 0 {
		found = running
	}
	switch {
	case len(found) == 1:
		return *found[0], nil
	case len(found) > 1:
		return ft.GuestStatus{}, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("%q matches guests on %s and on %s", name, found[0].Host, found[1].Host), Hint: "use the guest's UUID"}
	case !status.Settled:
		return ft.GuestStatus{}, &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("no guest %q is known, but some hosts have not reported yet", name), Hint: "try again", NotApplied: true}
	}
	what, _ := operation.NoGuest(*status, name)
	return ft.GuestStatus{}, notFound(what)
}

// guestOf converts the status of a guest. pair is nil for a guest without protection.
func guestOf(status *ft.Status, g *ft.GuestStatus, pair *ft.PairStatus) published.Guest {
	guest := published.Guest{
		Name: g.Name, UUID: g.UUID, State: string(g.State), Host: string(g.Host), Protection: string(g.Protection), Kind: g.Kind,
		Replicas: []published.Replica{}, StartAfter: []string{}, AllowedHosts: append([]string{}, g.AllowedHosts...),
		PreferredHost: string(g.PreferredHost), Problem: g.Reason,
	}
	if g.Sync != nil {
		guest.SyncPercent = &g.Sync.Percent
	}
	if pair == nil {
		return guest
	}
	set := summary.SetOf(pair)
	guest.ReplicasWanted = set.Wanted
	for _, r := range set.All {
		inSync := r.InSync || slices.Contains(g.Copies, r.Host) // Copies is set for a guest that is shut off.
		guest.Replicas = append(guest.Replicas, published.Replica{Host: string(r.Host), InSync: inSync})
	}
	if pair.Protection != nil {
		guest.NoClients = pair.Protection.Hosts.NoClients
		guest.Priority = pair.Protection.Start.Priority
		for _, earlier := range pair.Protection.Start.After {
			guest.StartAfter = append(guest.StartAfter, status.Called(earlier))
		}
	}
	return guest
}
