package summary

import (
	"fmt"

	"ftagent/internal/ft"
)

// addressHooks describes the state of a guest's address hook on each host that has one.
func addressHooks(g *ft.GuestStatus) (all []Detail) {
	for _, hook := range g.AddressHooks {
		var state string
		switch {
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
