package summary

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// failbackText says how a guest gets back to its preferred host. It returns an empty string if the guest is there.
// isExcluded is true if the guest's allowed hosts exclude that host.
func failbackText(g *ft.GuestStatus, isExcluded bool) string {
	command := Command("ftctl failback", g.Name, "")
	switch last := g.Failback; {
	case last.Open():
		return joined("in progress", "; ", g.FailbackDetail)
	case g.PreferredHost == "" || g.PreferredHost == g.Host:
		return ""
	case isExcluded:
		return PreferredHostIsExcluded(g.Name, g.PreferredHost)
	case g.FailbackDetail != "":
		return g.FailbackDetail
	case last.State == ft.FailbackFailed && last.To == g.PreferredHost:
		return "failed at " + phrase.Clock(last.Ended) + "; " + last.Why
	}
	return command + " returns it to " + string(g.PreferredHost)
}

// PreferredHostIsExcluded says that a guest's allowed hosts exclude its preferred host, and how to choose another one.
func PreferredHostIsExcluded(guest string, preferred ft.HostID) string {
	return string(preferred) + " is not among its allowed hosts; to prefer its current host, run " + Command("ftctl protect", guest, " --prefer ''")
}
