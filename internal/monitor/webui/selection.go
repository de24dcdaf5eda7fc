package webui

import (
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// selectionOffers returns the actions for several selected guests, which are those whose commands accept several names. They
// have no guests yet. Each has the label of the button for a single guest.
func selectionOffers(s *overview.Status) []offer {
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
// have a button with the same label in their own view, so a request can never add other text to it. If there is none, several
// is empty. skipped says why the other guests are left out, in sentences that each begin with a space.
func (o offer) forSelection(s *overview.Status, selected []string) (_ offer, skipped string) {
	shared := sharedNames(s)
	unmatched := make(map[string]bool, len(selected))
	for _, key := range selected {
		unmatched[key] = true
	}
	skippedBecause := map[string][]string{}
	var chosen []*overview.GuestStatus
	for i := range s.Guests {
		g := &s.Guests[i]
		key := keyOf(g, shared)
		if !unmatched[key] {
			continue
		}
		delete(unmatched, key)
		if slices.ContainsFunc(guestOffers(s, g, key, nil), func(own offer) bool { return own.Label == o.Label }) {
			o.several = append(o.several, key)
			chosen = append(chosen, g)
		} else {
			why := whyNotOffered(s, g, o.command)
			skippedBecause[why] = append(skippedBecause[why], g.Called())
		}
	}
	if len(unmatched) > 0 {
		skippedBecause["no longer in the cluster under this name"] = slices.Collect(maps.Keys(unmatched))
	}
	for _, why := range slices.Sorted(maps.Keys(skippedBecause)) {
		skipped += fmt.Sprintf(" It skips %s (%s).", phrase.SomeOf(phrase.InOrder(skippedBecause[why])), why)
	}
	o.Selected = selected
	o.Title = o.Label + " " + phrase.Count(len(o.several), "guest")
	o.About += skipped
	if o.command == "switch" {
		o.Asks = "To"
		o.Choices = commonDestinations(s, chosen)
	}
	// A guest that has lost its replicas gets as many as it had. A number that suits the other guests could reduce that.
	if o.command == "protect" && slices.ContainsFunc(chosen, func(g *overview.GuestStatus) bool { return g.Kind != "" }) {
		o.Choices = slices.Insert(o.Choices, 0, choiceOf("as many as before, or else the default"))
	}
	return o, skipped
}

// commonDestinations returns the hosts to which all of the guests can be moved. The default choice is the host of each guest's
// replica.
func commonDestinations(s *overview.Status, guests []*overview.GuestStatus) []choice {
	hosts := destinations(s, &overview.GuestStatus{})
	hosts[0].Text = "the host of each guest's replica"
	for _, g := range guests {
		own := destinations(s, g)
		hosts = slices.DeleteFunc(hosts, func(c choice) bool {
			return !slices.ContainsFunc(own, func(other choice) bool { return other.Key() == c.Key() })
		})
	}
	return hosts
}
