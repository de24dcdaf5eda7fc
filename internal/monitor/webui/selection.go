package webui

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// selectionOffers returns the actions for several selected guests, which are those whose commands accept several names. They
// have no guests yet. Each has the label of the button for a single guest.
func selectionOffers(s *ft.Status) []offer {
	all := []offer{
		{
			Label: "Protect", About: "The disks of each guest are mirrored to other hosts.",
			role: wire.AccessAdmin, command: "protect", flags: []string{"--kind", "mirror"}, Asks: "Replicas", Choices: replicaChoices(1, s.DefaultReplicas),
		},
		{Label: "Move", About: "Running guests keep their connections.", role: wire.AccessOperator, command: "switch"},
		{Label: "Fail back", About: "Each guest returns to its preferred host without stopping.", role: wire.AccessOperator, command: "failback"},
		startOffer("The guests start in their start order."),
		{Label: "Shut down", About: "The guests are asked to shut down, in the reverse of their start order.", role: wire.AccessOperator, command: "stop"},
	}
	for i := range all {
		all[i].Title = all[i].Label + " the selected guests"
	}
	return all
}

// forSelection returns an offer of selectionOffers for the guests with the given keys. Its command names only those guests that
// have the same button in their own view, so a request can never add other text to it. If there is none, several is empty.
func (o offer) forSelection(s *ft.Status, selected []string) offer {
	shared := sharedNames(s)
	var skipped []string
	var chosen []*ft.GuestStatus
	for i := range s.Guests {
		g := &s.Guests[i]
		key := keyOf(g, shared)
		if !slices.Contains(selected, key) {
			continue
		}
		o.Selected = append(o.Selected, key)
		if slices.ContainsFunc(guestOffers(s, g, key, nil), o.isLike) {
			o.several = append(o.several, key)
			chosen = append(chosen, g)
		} else {
			skipped = append(skipped, g.Called())
		}
	}
	o.Title = o.Label + " " + phrase.Count(len(o.several), "guest")
	if len(skipped) > 0 {
		o.About += " The action does not apply to " + phrase.SomeOf(skipped) + "."
	}
	if o.command == "switch" {
		o.Asks = "To"
		o.Choices = commonDestinations(s, chosen)
	}
	return o
}

// isLike reports whether two offers run the same command with the same flags.
func (o offer) isLike(other offer) bool {
	return o.command == other.command && slices.Equal(o.flags, other.flags)
}

// commonDestinations returns the hosts to which all of the guests can be moved. The default choice is the host of each guest's
// replica.
func commonDestinations(s *ft.Status, guests []*ft.GuestStatus) []choice {
	hosts := destinations(s, &ft.GuestStatus{})
	hosts[0].Text = "the host of each guest's replica"
	for _, g := range guests {
		own := destinations(s, g)
		hosts = slices.DeleteFunc(hosts, func(c choice) bool {
			return !slices.ContainsFunc(own, func(other choice) bool { return other.Key() == c.Key() })
		})
	}
	return hosts
}
