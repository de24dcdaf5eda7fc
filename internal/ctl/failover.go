package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// lookEvery is how often the progress of a failover, or of a new pair, is checked.
const lookEvery = 500 * time.Millisecond

// failoverWithin limits the wait for a failover that has begun. Promotions that are not answered are repeated, and a
// failover ends by itself if its host is lost.
const failoverWithin = 2 * time.Minute

const failoverLong = `Use this when a primary's host is lost. A mirrored guest boots from the copy of its
disks. A COLO guest continues with its memory, disks and TCP connections. For a
replicated pair, your promotion program from /etc/ftagent/promote.d runs on the
secondary's host. With failover.mode = "auto" the leader does all this on its own. For a
mirrored guest, a watchdog or a fence device must then have stopped its host.

The command is refused with exit code 5 and the reason if two copies of the guest could
serve: if the primary's host answers, if there is no majority of voters, or if the
secondary is out of date. Mirrored guests, and COLO pairs in the middle of a move, can
be failed over once their host has been silent for failover.promote_after. By then its
agent has paused the guest. If the agent is dead, the guest may still run: check that,
or use "ftctl fence".

A replicated pair needs proof that the primary is off: its host was switched off by
"ftctl fence", or is alive and reports that the guest does not run.

--force helps if failover.mode is off; if you have checked that a replicated primary is
off; to run a failed promotion again; to bring back a mirrored guest that was deleted
by mistake; to start a guest that was shut off, saved or paused; to use a replica whose
host has rebooted; and to use a secondary that was being replaced, which loses the
guest's last seconds. It can start a guest that still runs on a silent host, so first
make sure that the host is off. It never starts one that a living host reports as active.

--outdated is the last resort for a mirrored guest without a current replica. It starts
the guest from a replica that was complete once, or from its disks on a former host, and
says since when writes are missing. It needs --force unless the host is known to be off.

If the primary is probably off, but not certainly, the command says what to check, and
asks.

--all does this for all lost primaries in the cluster, on a host or in a fault domain.
It lists them first.

Afterwards the pair has no secondary. "ftctl protect PAIR" makes one, and so does the
leader with policy.mode or failover.mode = "auto". For a replicated pair, make the old
primary a standby and use "ftctl pair set".`

func (a *app) failoverCommand() *cobra.Command {
	var request wire.FailoverRequest
	var all, yes, dry bool
	c := &cobra.Command{
		Use:     "failover PAIR | --all [HOST|LEVEL=NAME]",
		Short:   "Start a pair's secondary in place of its lost primary",
		Long:    failoverLong,
		Example: "  ftctl failover web\n  ftctl failover web --force --reason 'host-a was switched off'\n  ftctl failover --all\n  ftctl failover --all rack=fd2 --yes",
		Args:    pairOrAll(&all),

		ValidArgsFunction: a.complete(pairNames),
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&all, "all", false, "fail over all lost primaries, or those of one host or fault domain")
	f.BoolVarP(&yes, "yes", "y", false, "do not ask")
	f.BoolVar(&dry, "dry-run", false, "show what would be done, and change nothing")
	f.BoolVar(&request.Force, "force", false, "continue despite some refusals: see above")
	f.BoolVar(&request.Outdated, "outdated", false, "use an outdated replica if there is no current one: writes are lost")
	f.StringVar(&request.Reason, "reason", "", "`WHY`, shown in the events")
	return a.runs(c, func(ctx context.Context, args []string) error {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		request.By = a.o.By
		if all && request.Outdated {
			return &failure{exitUsage, "failover: --outdated loses writes, so it takes one pair, not --all", "ftctl failover PAIR --outdated --dry-run"}
		}
		if all {
			p := failoverAll{app: a, how: request, yes: yes, dry: dry}
			return p.run(ctx, strings.Join(args, ""))
		}
		s, _ := cl.Status(ctx) // a failover does not depend on it
		if request.Pair, err = pairNamed(s, args[0]); err != nil {
			return err
		}
		a.noteFailover(s, request.Pair)
		if dry {
			return a.dryFailover(ctx, cl, request)
		}
		if err := a.lookFirst(ctx, cl, request, yes); err != nil {
			return err
		}
		began, err := cl.StartFailover(ctx, request)
		if ft.UnknownField(err) == "outdated" {
			return &ft.Fault{Code: ft.FaultRefused, Text: "the leader's ftagent is too old for --outdated: upgrade it"}
		}
		if err != nil {
			return err
		}
		v, err := a.failedOver(ctx, cl, began)
		if err != nil {
			return err
		}
		return a.print(v, func(p *page) { p.failedOver(v) })
	})
}

func (p *page) failedOver(v wire.FailoverView) {
	f := v.Record.Failover
	p.linef("%s serves on %s after a failover%s", v.Pair, f.To, f.Whence())
	if f.Replicated {
		p.linef("it has no secondary now: set up a new standby, then use ftctl pair set %s", v.Pair)
		return
	}
	p.linef("it has no secondary until one is made: ftctl protect %s", v.Pair)
}

// failedOver waits until a failover has ended. For a replicated pair this takes as long as its promotion, which has a
// timeout on its host. For a switch it depends on the size of the guest's memory.
func (a *app) failedOver(ctx context.Context, cl Cluster, v wire.FailoverView) (wire.FailoverView, error) {
	if f := v.Record.Failover; f == nil || !f.Replicated && !f.Switch {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, failoverWithin)
		defer cancel()
	}
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		if f := v.Record.Failover; f != nil && f.Phase != ft.FailoverIntent {
			if f.Phase == ft.FailoverFailed {
				what := fmt.Sprintf("the failover of %s to %s failed: %s", v.Pair, f.To, f.Detail)
				if f.Switch {
					what = fmt.Sprintf("%s stays on %s: %s", v.Pair, f.From, f.Detail)
				}
				return v, &failure{exitFailed, what, "ftctl status shows the state of the pair"}
			}
			return v, nil
		}
		select {
		case <-ctx.Done():
			if v.Trouble != "" {
				return v, &failure{exitUnavailable, fmt.Sprintf("%s does not start on %s: %s", v.Pair, v.Record.Failover.To, v.Trouble), "repair the cause there: the leader keeps trying"}
			}
			return v, &failure{exitUnavailable, fmt.Sprintf("the failover of %s has begun; its result is not known", v.Pair), "ftctl events --kind failover"}
		case <-tick.C:
		}
		next, err := cl.FailoverStatus(ctx, v.Pair)
		switch {
		case err == nil:
			v = next
		case !passing(err):
			return v, err
		}
	}
}

// passing reports whether an error may go away soon, such as that no leader is known.
func passing(err error) bool {
	var f *ft.Fault
	return !errors.As(err, &f) || f.Code == ft.FaultUnavailable
}

const drillPairLong = `Tests a failover and the protection afterwards on a healthy COLO pair. The primary is
paused, and the secondary takes over with its memory, disk and TCP connections. Then the
old primary is ended, and the pair gets a new secondary.

The guest pauses for some tenths of a second up to a few seconds, and has no secondary
until the drill has ended. If the secondary does not take over, the old primary
continues. The drill is refused if the pair is not protected or is being moved.`

func (a *app) drillPairCommand() *cobra.Command {
	var how carry
	c := &cobra.Command{
		Use:     "pair PAIR",
		Short:   "Test the failover of a COLO pair with the real guest",
		Long:    drillPairLong,
		Example: "  ftctl drill pair web\n  ftctl drill pair web --yes",
		Args:    oneArg("PAIR"),

		ValidArgsFunction: a.complete(pairNames),
	}
	c.Flags().BoolVarP(&how.yes, "yes", "y", false, "do not ask")
	return a.runs(c, func(ctx context.Context, args []string) error {
		how.wait = true
		return a.drillPair(ctx, args[0], how)
	})
}

func (a *app) drillPair(ctx context.Context, pair string, how carry) error {
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	if pair, err = askPairNamed(ctx, cl, pair); err != nil {
		return err
	}
	v, err := cl.FailoverStatus(ctx, pair)
	if err != nil {
		return err
	}
	to := v.To
	if v.Record.Failing() { // this only waits for it
		to = v.Record.Failover.To
	}
	if to == "" {
		return &failure{exitRefused, fmt.Sprintf("no drill of %s: %s", pair, cmp.Or(v.Unsafe, "it has no secondary")), "a drill needs a protected pair: see ftctl status"}
	}
	text := fmt.Sprintf("%s serves on %s. It is paused there, continues on %s, and gets a new secondary.\nIt pauses for a moment, and is unprotected until the new secondary is ready.\n", pair, place1(v), to)
	if err := tellf(a.people(), "%s", text); err != nil {
		return fmt.Errorf("write what is done: %w", err)
	}
	if !how.yes {
		if err := a.confirm(ctx, "Fail it over?", "nothing was done", "--yes does it without asking"); err != nil {
			return err
		}
	}
	began, err := cl.StartFailover(ctx, wire.FailoverRequest{Pair: pair, Drill: true, By: a.o.By, Reason: "drill"})
	if err != nil {
		return err
	}
	v, err = a.failedOver(ctx, cl, began)
	if err != nil {
		return err
	}
	if err := tellf(a.people(), "%s serves on %s\n", pair, v.Record.Failover.To); err != nil {
		return err
	}
	return a.giveSecondary(ctx, cl, wire.ProtectWish{Pair: pair}, carry{yes: true, wait: true})
}

// place1 returns where a pair serves, according to the ledger and the marks.
func place1(v wire.FailoverView) ft.HostID {
	if v.Record.Host != "" {
		return v.Record.Host
	}
	return "its host"
}
