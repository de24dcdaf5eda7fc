package ctl

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file has the flags --allowed-hosts and --prefer, and the part of "ftctl rebalance" that moves guests to their allowed hosts.

const allowedHostsName = "allowed-hosts"

// allowedHostsFlag adds --allowed-hosts to a command.
func allowedHostsFlag(c *cobra.Command, allowed *ft.AllowedHosts, usage string) {
	c.Flags().Var((*allowedHosts)(allowed), allowedHostsName, usage)
}

// allowedHosts implements pflag.Value for --allowed-hosts. If the flag is repeated, its selectors add up.
type allowedHosts ft.AllowedHosts

func (v *allowedHosts) String() string { return ft.AllowedHosts(*v).String() }

func (v *allowedHosts) Type() string { return "SELECTORS" }

func (v *allowedHosts) Set(s string) error {
	if s != "" {
		for selector := range strings.SplitSeq(s, ",") {
			*v = append(*v, strings.TrimSpace(selector))
		}
	}
	return ft.AllowedHosts(*v).Check()
}

// hostsFlags adds --allowed-hosts, --prefer and --no-clients to a command. The returned function yields their values, with nil for a flag that
// was not given.
func hostsFlags(c *cobra.Command) func() wire.HostsSpec {
	allowed := ft.AllowedHosts{} // A nil list would be sent as null, which means that nothing changes.
	allowedHostsFlag(c, &allowed, "keep the guest and its replicas on the hosts that match one of these `SELECTORS`: host-a,licence=windows; '' for all hosts")
	preferred := c.Flags().String("prefer", "", "the `HOST` on which the guest should normally run; '' for its current host")
	noClients := c.Flags().Bool(noClientsName, false, "no client needs the guest's address, so it is protected without an address hook; --no-clients=false withdraws this")
	return func() (spec wire.HostsSpec) {
		if c.Flags().Changed(allowedHostsName) {
			spec.Allowed = &allowed
		}
		if c.Flags().Changed("prefer") {
			spec.Preferred = new(ft.HostID(*preferred))
		}
		if c.Flags().Changed(noClientsName) {
			spec.NoClients = noClients
		}
		return spec
	}
}

// changeHosts changes the allowed and preferred hosts of a guest that is already protected. done is true if the guest is down, so
// that the command can do nothing else for it.
func (a *app) changeHosts(ctx context.Context, r *operation.Runner, request wire.ProtectRequest) (done bool, err error) {
	if request.Hosts == (wire.HostsSpec{}) {
		return false, nil
	}
	change := wire.ProtectRequest{Guest: request.Guest, Hosts: request.Hosts, By: r.By}
	result, err := r.Cluster.ChangeProtection(api.DryRun(ctx), change)
	switch {
	// Without a target, the guest is not protected yet.
	case err != nil || result.Target == "":
		return false, err
	case !result.Changed:
		result.Text += " (already)"
	case a.isDryRun:
		result.Text = "dry run: after the change, " + result.Text
	default:
		if err := a.askToConfirm(ctx, nothingChanged, "After the change, %s. Continue?", result.Text); err != nil {
			return false, err
		}
		if result, err = r.Cluster.ChangeProtection(ctx, change); err != nil {
			return false, err
		}
	}
	if result.Note != "" {
		r.Note(request.Guest, result.Note)
	}
	s, err := r.Cluster.Status(ctx)
	if err != nil {
		return false, err
	}
	p := operation.PairOf(s, result.Target)
	isDown := p == nil || p.MovablePrimary() == nil || p.Stopped == ft.ServiceDown
	if isDown && request.Start == (wire.StartSpec{}) {
		return true, a.Result(result, result.Text)
	}
	a.Say("%s", result.Text)
	return false, nil
}

// previewRebalance implements "ftctl rebalance --dry-run".
func (a *app) previewRebalance(ctx context.Context, request wire.PlanRequest, preflight bool) error {
	var guests []ft.PairStatus
	if a.dumpFile == "" && a.waitForPlan {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		s, _ := cl.Status(ctx) // If the status is unavailable, the request for a plan says why.
		guests = operation.OutsideAllowedHosts(s)
		a.runner(cl).NotePausedOutside(s)
		a.runner(cl).AnnounceAllowedMoves(s, guests)
	}
	preview := planPreview{request: request, preflight: preflight, switched: guests}
	if len(guests) > 0 {
		preview.forecast = func(s ft.Snapshot, first ft.Plan) ([]ft.Work, []ft.Problem, error) {
			return operation.WorkForAllowedHosts(s, first, request, guests)
		}
	}
	if err := a.previewPlan(ctx, preview); err != nil {
		return err
	}
	if len(guests) > 0 && a.useExitCode {
		return exit.Silent(exit.No)
	}
	return nil
}

// rebalance executes the plan for a request. It first switches over the guests that are outside their allowed hosts, unless the
// command must not wait.
func (a *app) rebalance(ctx context.Context, cl Cluster, request wire.PlanRequest) error {
	r := a.runner(cl)
	s, _ := cl.Status(ctx) // If the status is unavailable, the request for a plan says why.
	r.NotePausedOutside(s)
	var switchErr error
	if guests := operation.OutsideAllowedHosts(s); len(guests) > 0 && !r.Detach {
		if err := operation.ErrorIfPaused(operation.PauseOf(s)); err != nil {
			return err
		}
		unreachable := r.AnnounceAllowedMoves(s, guests)
		yesGiven := a.Yes
		if err := a.askToConfirm(ctx, nothingDone, "%s", unreachable.Ask("Continue?")); err != nil {
			return err
		}
		a.Yes = yesGiven // The operator has not seen the plan yet, so it needs a confirmation of its own.
		step := *r
		step.Report = stepsOnly{r.Report}
		switchErr = step.SwitchToAllowedHosts(ctx, guests, request)
		if ctx.Err() != nil {
			return switchErr
		}
	}
	planErr := r.Replanning(ctx, func() error {
		plan, err := r.Propose(ctx, request)
		if err != nil {
			return err
		}
		return a.execute(ctx, cl, plan)
	})
	return cmp.Or(switchErr, planErr)
}
