package summary

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// failbackText says how a guest gets back to its preferred host. It returns an empty string if the guest is there.
func failbackText(g *ft.GuestStatus) string {
	command := Command("ftctl failback", g.Name, "")
	switch last := g.Failback; {
	case last.Open():
		return joined("in progress", "; ", g.FailbackDetail)
	case g.PreferredHost == "" || g.PreferredHost == g.Host:
		return ""
	case g.FailbackDetail != "":
		return g.FailbackDetail
	case last.State == ft.FailbackFailed && last.To == g.PreferredHost:
		return "failed at " + phrase.Clock(last.Ended) + "; " + last.Why
	}
	return command + " returns it to " + string(g.PreferredHost)
}
