package summary

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// LastGuests returns what an agent remembers of the guests in a status.
func LastGuests(s *overview.Status) []wire.LastGuest {
	all := make([]wire.LastGuest, len(s.Guests))
	for i := range s.Guests {
		g := &s.Guests[i]
		all[i] = wire.LastGuest{Name: g.Called(), UUID: g.UUID, Host: g.Host, State: g.State, Protection: g.Protection}
		waitsForReplicas := g.Kind == ft.MechanismMirror.String() || g.Kind == ft.MechanismCOLO.String()
		if waitsForReplicas && g.Protection != overview.ProtectionLevelSyncing {
			all[i].Replicas = SetOfGuest(g).Hosts()
		}
	}
	return all
}

// LastStatusOrigin says who remembers a status, how old it is, and which hosts that agent cannot reach now.
func LastStatusOrigin(last wire.LastStatus) string {
	origin := fmt.Sprintf("%s has not received the state of the guests from any leader.", last.Host)
	if last.Leader != "" {
		origin = fmt.Sprintf("This is the last state that %s knows. It is %s old, and came from the leader %s.", last.Host, PointAge(int64(last.AgeS)), last.Leader)
	}
	if len(last.Unreachable) > 0 {
		origin += fmt.Sprintf(" %s cannot reach %s now.", last.Host, phrase.SomeHosts(last.Unreachable))
	}
	return origin
}
