package automation

import (
	"context"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// ListGuests implements published.Service.
func (s *Service) ListGuests(ctx context.Context, _ struct{}) (published.GuestList, error) {
	status, err := s.ReadOnlyStatus(ctx)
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
	status, err := s.ReadOnlyStatus(ctx)
	if err != nil {
		return published.Guest{}, err
	}
	g, err := operation.FindGuest(&status, r.Guest)
	if err != nil {
		return published.Guest{}, faultOf(err)
	}
	return guestOf(&status, &g, operation.PairOf(status, g.Pair)), nil
}

// findGuest returns the status, and the guest to which a name or a UUID refers.
func (s *Service) findGuest(ctx context.Context, name string) (overview.Status, overview.GuestStatus, error) {
	status, err := s.Cluster.Status(ctx)
	if err != nil {
		return status, overview.GuestStatus{}, err
	}
	guest, err := operation.FindGuest(&status, name)
	if err != nil {
		return status, guest, faultOf(err)
	}
	return status, guest, nil
}

// guestOf converts the status of a guest. pair is nil for a guest without protection.
func guestOf(status *overview.Status, g *overview.GuestStatus, pair *overview.PairStatus) published.Guest {
	guest := published.Guest{
		Name: g.Name, UUID: g.UUID, State: string(g.State), Host: string(g.Host), Protection: string(g.Protection), Kind: g.Kind,
		Replicas: []published.Replica{}, Problem: g.Reason, ReasonCodes: g.ReasonCodes,
	}
	publishOptions(&guest, optionsOf(g, pair), status.Called)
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
	return guest
}

// optionsOf returns the options in the cluster state that the status shows for a guest. pair may be nil.
func optionsOf(g *overview.GuestStatus, pair *overview.PairStatus) (o ft.Options) {
	if pair != nil && pair.Protection != nil {
		o.Start = pair.Protection.Start
		o.Hosts = pair.Protection.Hosts
	}
	o.Hosts.Allowed = g.AllowedHosts
	o.Hosts.Preferred = g.PreferredHost
	return o
}
