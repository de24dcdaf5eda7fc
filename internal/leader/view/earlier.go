package view

import "ftagent/internal/ft"

// earlierLossText returns a clause for the status if the resync of a guest's replica on a host does not keep the earlier state,
// and otherwise an empty string.
func earlierLossText(host *ft.HostView, uuid string) string {
	if host == nil {
		return ""
	}
	replica := host.Guest(uuid)
	if replica == nil || replica.Earlier == nil || replica.Earlier.IsKept() {
		return ""
	}
	return ", and " + replica.Earlier.Loss.Text(host.Host)
}
