package ctl

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// powerResultsAnswer is the JSON of `ftctl start` or `ftctl stop` for several guests.
type powerResultsAnswer struct {
	Version int                  `json:"version"`
	Guests  []wire.PowerResponse `json:"guests"`           // the guests that reached the requested state, in the order of processing
	Failed  []string             `json:"failed,omitempty"` // the names of the guests that did not reach the requested state
}

// guestsOrAll requires either guest names or --all, but not both.
func guestsOrAll(all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if *all && len(args) > 0 {
			return usage(c, "--all takes no guest: %q", args[0])
		}
		return someOrAll("GUEST", all)(c, args)
	}
}

// powerMany starts or stops the named guests in their start order. If names is empty, it acts on the guests that --all selects.
func (a *app) powerMany(ctx context.Context, r *operation.Runner, names []string, action wire.PowerAction, timeout time.Duration) error {
	s, err := r.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	pairs, err := a.guestsToPower(s, names, action)
	if err != nil {
		return err
	}
	if action == wire.PowerStart { // A guest that has a recovery instance on an archive is started only if it is named explicitly.
		pairs = slices.DeleteFunc(pairs, func(p ft.PairStatus) bool { return a.warnOfRecoveryInstance(s, p.Name) && len(names) == 0 })
	}
	answer := powerResultsAnswer{Version: 1, Guests: []wire.PowerResponse{}}
	if len(pairs) == 0 && action == wire.PowerStart {
		return a.Result(answer, "nothing to do: no guest is known to be stopped by ftctl stop --all")
	} else if len(pairs) == 0 {
		return a.Result(answer, "nothing to do: no mirrored guest is running")
	}
	// Each turn is a set of guests that are started or stopped together.
	many := operation.PowerMany{Do: action, Turns: operation.PowerTurns(s, pairs, action), TurnTimeout: timeout, All: len(names) == 0}
	many.OnGuestDone = func(p ft.PairStatus, response wire.PowerResponse, err error) {
		if err != nil {
			a.reportError(ctx, err)
			answer.Failed = append(answer.Failed, p.Called())
			return
		}
		answer.Guests = append(answer.Guests, response)
		if a.isDryRun && response.Changed {
			a.Say("%s would be %s on %s", p.Called(), powerWords[action].done, response.Host)
		} else {
			a.Say("%s", powerResultLine(p, action, response))
		}
	}
	before := snapshotBeforeStart(ctx, r, action)
	if err := a.runPowerSteps(ctx, r, s, many); err != nil {
		return err
	}
	r.WarnOfStarts(before, answer.Guests...)
	if a.isDryRun {
		a.Say(ui.DryRun)
	}
	if ctx.Err() != nil {
		return exit.New(exit.Interrupted, fmt.Sprintf("interrupted after %d of %s; operations already started will continue", len(answer.Guests), phrase.Count(len(pairs), "guest")), "")
	}
	if err := a.Result(answer, ""); err != nil || len(answer.Failed) == 0 {
		return err
	}
	return exit.New(exit.Failed, fmt.Sprintf("not %s: %s", powerWords[action].done, phrase.SomeOf(answer.Failed)), "")
}

// runPowerSteps asks for confirmation and starts or stops the guests. With --dry-run, it only checks each request. It reports
// each guest's result through many.Ended.
func (a *app) runPowerSteps(ctx context.Context, r *operation.Runner, s ft.Status, many operation.PowerMany) error {
	var names []string
	started := map[ft.HostID][]string{} // The UUIDs of the guests that the dry run has started.
	for _, p := range slices.Concat(many.Turns...) {
		names = append(names, p.Called())
		if !a.isDryRun {
			continue
		}
		expected := predictPowerResponse(s, p, many.Do)
		if many.All && operation.IsShuttingDown(operation.GuestOf(s, p.Name)) { // The start would wait until the guest is off, and then start it.
			expected.Changed = true
		}
		err := checkPower(ctx, r, wire.PowerRequest{Pair: p.Name, Do: many.Do}, started[expected.Host])
		if err == nil && expected.Changed && many.Do == wire.PowerStart {
			started[expected.Host] = append(started[expected.Host], operation.GuestOf(s, p.Name).UUID)
		}
		many.OnGuestDone(p, expected, err)
	}
	if a.isDryRun {
		return nil
	}
	if question := powerWords[many.Do].question; question != "" {
		if err := a.askToConfirm(ctx, nothingDone, question, phrase.SomeOf(names)); err != nil {
			return err
		}
	}
	r.PowerInTurns(ctx, many)
	return nil
}

// checkPower performs the dry run of one power request. earlier has the UUIDs of the guests that the command would have started on
// the same host. They are sent in a second request, for the reason in wire/rollingupgrade.go.
func checkPower(ctx context.Context, r *operation.Runner, request wire.PowerRequest, earlier []string) error {
	err := checkWithDryRun(ctx, bindRequest(r.SendPower, request))
	if err != nil || len(earlier) == 0 || r.Overcommit {
		return err
	}
	request.With = earlier
	if err := checkWithDryRun(ctx, bindRequest(r.SendPower, request)); ft.CauseOf(err) == ft.CauseNoMemory {
		return err
	}
	return nil
}

// guestsToPower returns the named guests or, if names is empty, the guests that --all selects. For "ftctl stop --all", it warns
// about the running guests that are not mirrored, and so are not stopped.
func (a *app) guestsToPower(s ft.Status, names []string, action wire.PowerAction) (pairs []ft.PairStatus, err error) {
	if len(names) > 0 {
		return operation.LookupPairs(s, names)
	}
	byName := s.PairsByName()
	var notMirrored []string
	for _, g := range s.Guests {
		switch p := byName[g.Pair]; {
		case p == nil || !p.Mechanism.Has(ft.DiskReplica):
			if g.State == ft.ServiceRunning {
				notMirrored = append(notMirrored, g.Name)
			}
		case action == wire.PowerStart && g.StoppedWithAll, action != wire.PowerStart && g.State != ft.ServiceOff:
			pairs = append(pairs, *p)
		}
	}
	if action != wire.PowerStart && len(notMirrored) > 0 {
		a.Warn("guests that are not mirrored keep running until their hosts shut down: %s", phrase.SomeOf(phrase.InOrder(notMirrored)))
	}
	return pairs, nil
}
