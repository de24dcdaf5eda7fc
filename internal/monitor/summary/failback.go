package summary

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
)

// failbackText says how a guest gets back to its preferred host. It returns an empty string if the guest is there.
// preferred is nil if the cluster has no such host.
func failbackText(g *overview.GuestStatus, preferred *overview.HostStatus) string {
	command := Command("ftctl failback", g.Name, "")
	switch last := g.Failback; {
	case last.Open():
		return joined("in progress", "; ", g.FailbackDetail)
	case g.PreferredHost == "" || g.PreferredHost == g.Host:
		return ""
	case preferred == nil:
		return string(g.PreferredHost) + " is not in the cluster; " + preferCurrentHost(g.Name)
	case !g.AllowedHosts.Permits(&preferred.Host):
		return reasons.FailbackNotAllowed.With(g.PreferredHost, g.Name).String()
	case g.FailbackDetail != "":
		return g.FailbackDetail
	case last.State == ft.FailbackFailed && last.To == g.PreferredHost:
		return "failed at " + phrase.Clock(last.Ended) + "; " + last.Why
	}
	if exclusion, why := preferred.Closed(); exclusion != ft.ExcludedNot {
		return fmt.Sprintf("not possible while %s is %s; %s", g.PreferredHost, why, preferCurrentHost(g.Name))
	}
	return command + " returns it to " + string(g.PreferredHost)
}

// FailbackOffer says how many running guests could return to their preferred hosts, and how. It returns an empty string if there
// are none. It leaves out the guests whose failback is in progress or automatic, and those whose preferred hosts accept no guests.
func FailbackOffer(s *overview.Status) string {
	hosts, count := s.HostsByName(), 0
	for i := range s.Guests {
		g := &s.Guests[i]
		preferred := hosts[g.PreferredHost]
		if preferred == nil || g.PreferredHost == g.Host || g.State != overview.ServiceRunning {
			continue
		}
		acceptsGuests := preferred.State == ft.StateAlive && !preferred.Cordoned && !preferred.Draining
		isUnderWay := g.Failback.Open() || g.FailbackDetail != ""
		if acceptsGuests && !isUnderWay && g.AllowedHosts.Permits(&preferred.Host) {
			count++
		}
	}
	switch count {
	case 0:
		return ""
	case 1:
		return "1 guest is not on its preferred host; ftctl failback --all returns it"
	}
	return fmt.Sprintf("%d guests are not on their preferred hosts; ftctl failback --all returns them", count)
}

func preferCurrentHost(guest string) string {
	return "to prefer its current host, run " + Command("ftctl protect", guest, " --prefer ''")
}
