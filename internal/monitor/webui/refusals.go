package webui

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// whyNotOffered returns the reason why a guest has no button for a command of selectionOffers, as words that follow the guest's
// name. guestOffers decides which buttons a guest has.
func whyNotOffered(s *overview.Status, g *overview.GuestStatus, command string) string {
	takesCOLO := command == "switch" || command == "failback"
	isCOLO := g.Kind == ft.MechanismCOLO.String()
	switch {
	case g.Kind == "" && command != "protect":
		return "not protected"
	case isCOLO && !takesCOLO:
		return "a COLO pair, and not a mirrored guest"
	case g.Kind != "" && !isCOLO && g.Kind != ft.MechanismMirror.String():
		return "not a mirrored guest"
	case g.State != overview.ServiceRunning && g.State != overview.ServiceOff:
		return string(g.State)
	case command == "start", command == "stop":
		return "already " + string(g.State)
	case command == "failback":
		return whyNoFailback(s, g)
	case isCOLO:
		return "not running"
	case command == "switch":
		return "without a replica"
	case g.Sync != nil:
		return "already getting a replica"
	}
	return "already has a replica"
}

// whyNoFailback returns the reason why a guest cannot return to its preferred host now, or an empty string if it can.
func whyNoFailback(s *overview.Status, g *overview.GuestStatus) string {
	switch {
	case g.PreferredHost == "":
		return "without a preferred host"
	case g.PreferredHost == g.Host:
		return "already on the preferred host"
	case g.Failback.Open():
		return "already returning to the preferred host"
	case !slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == g.PreferredHost && h.State == ft.StateAlive }):
		return fmt.Sprintf("the preferred host %s is offline", g.PreferredHost)
	}
	return ""
}
