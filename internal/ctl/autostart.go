package ctl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

const autostartLong = `Shows or changes whether a protected guest starts when its host boots. The setting follows the
guest to other hosts.

The agent starts such a guest instead of libvirt, because the guest may be running on another host
by then. If you run "virsh autostart", the agent takes over the setting within a second. libvirt
then shows autostart as disabled, so only this command can turn it off.

A guest that was running when its host shut down or lost power starts again even without
autostart. With autostart, a guest also starts if it was off.`

// autostartAnswer is `ftctl autostart -o json`.
type autostartAnswer struct {
	Pair      string `json:"pair"`      // the name of the guest's pair
	Autostart bool   `json:"autostart"` // whether the guest starts when its host boots
	Changed   bool   `json:"changed"`   // whether this command has changed the setting
}

var autostartActions = map[string]wire.PowerAction{"on": wire.PowerAutostart, "off": wire.PowerNoAutostart}

func (a *app) autostartCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "autostart GUEST [on|off]",
		Short:   "Show or change whether a guest starts with its host",
		Long:    autostartLong,
		Example: "  ftctl autostart web\n  ftctl autostart web off",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 1 || len(args) == 2 && autostartActions[args[1]] != "" {
				return nil
			}
			return usage(c, "specify a guest, optionally followed by on or off")
		},

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	return a.setClusterAction(a.changeFlags(c), a.autostart)
}

func (a *app) autostart(ctx context.Context, cl Cluster, args []string) error {
	s, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	pair, err := operation.LookupPair(s, args[0])
	if err != nil {
		return err
	}
	// current is nil if the leader has not reported the guest's autostart setting.
	name, current := pair.Called(), operation.GuestOf(s, pair.Name).Autostart
	switch {
	// The pair consists of two separate guests that replicate their own data.
	case !pair.Mechanism.IsMirroredOrCOLO():
		return exit.New(exit.Usage, name+" replicates itself, so libvirt starts it", "use virsh autostart")
	case current == nil:
		return exit.New(exit.Refused, "the leader does not know whether "+name+" starts with its host", text.Command("ftctl status", name))
	}
	answer := autostartAnswer{Pair: pair.Name, Autostart: *current}
	if len(args) > 1 {
		request := bindRequest(cl.Power, wire.PowerRequest{Pair: pair.Name, Do: autostartActions[args[1]], By: a.o.By})
		answer.Autostart = args[1] == "on"
		answer.Changed = answer.Autostart != *current
		if a.isDryRun {
			return a.previewRequest(ctx, request, answer, "autostart for %s would be %s", name, args[1])
		}
		if err := request(ctx); err != nil {
			return err
		}
	}
	return a.Result(answer, fmt.Sprintf("autostart for %s is %s", name, summary.OnOff(answer.Autostart)))
}
