package summary

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
)

// addressHooks describes the state of a guest's address hook on each host that has one.
func addressHooks(g *overview.GuestStatus) (all []Detail) {
	for _, hook := range g.AddressHooks {
		var state string
		switch {
		case hook.Running != "" && hook.Error != "":
			state = fmt.Sprintf("%s has been running for %g s; the last %s %s", hook.Running, hook.RunningS, hook.Action, hook.Error)
		case hook.Running != "":
			state = fmt.Sprintf("%s has been running for %g s", hook.Running, hook.RunningS)
		case hook.Error != "":
			state = fmt.Sprintf("%s %s", hook.Action, hook.Error)
		case hook.Action != "":
			state = string(hook.Action) + " succeeded"
		default:
			state = "no call has finished yet"
		}
		all = append(all, Detail{"address hook", fmt.Sprintf("%s on %s, %s", hook.Program, hook.Host, state)})
	}
	return all
}

// networkText says what a change of host means for the clients of a guest that has no address hook, unless the
// reason for its state already does.
func networkText(g *overview.GuestStatus) string {
	if g.NoClients {
		return "no client needs its address, as its owner has stated"
	}
	if len(g.AddressHooks) == 0 && slices.Contains(g.ReasonCodes, reasons.AddressStaysBehind.Code) {
		return ""
	}
	return ft.LocalNetworksText(g.LocalNetworks)
}
