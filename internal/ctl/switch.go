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
	"ftagent/internal/text"
	"ftagent/internal/wire"
)

const switchLong = `The halves of the pair swap places while the guest serves.

A mirrored guest moves to the host of its copy. As in a live migration, it pauses for
some tenths of a second and keeps its connections. Only memory is sent. Its old disks
become the new copy, so it is protected all the time. If the move fails, the guest stays
where it was. If a plan is still copying its disks, or a backup or another job of libvirt
runs, the switch waits until that is done. Snapshots and backup checkpoints stay on the old
host, and the command names them. The guest has them again when it is switched back.

A guest whose disks are all on storage that both hosts see has no copy. It is unprotected
while it is live-migrated, and gets a second host again afterwards.

A COLO pair fails over: the secondary takes over with memory, disks and connections, and
the pair gets a new secondary.

A member of a group stays if its application says so, for example because it leads there.
The switch is then tried again, two times in all.

Plans never move primaries. To move all of a host's guests away, use "ftctl drain
--primaries".`

func (a *app) switchCommand() *cobra.Command {
	var yes, dry bool
	c := &cobra.Command{
		Use:     "switch PAIR...",
		Short:   "Move a protected guest to its other host without stopping it",
		Long:    switchLong,
		Example: "  ftctl switch web\n  ftctl switch web db --yes",
		Args:    cobra.MinimumNArgs(1),

		ValidArgsFunction: a.complete(pairNames),
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&dry, "dry-run", false, "show what would be done, and change nothing")
	return a.runs(c, func(ctx context.Context, args []string) error {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		s, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		pairs := make([]ft.PairLine, 0, len(args))
		for _, name := range args {
			name, err := pairNamed(s, name)
			if err != nil {
				return err
			}
			line, err := mayTrade(s, name)
			if err != nil {
				return err
			}
			pairs = append(pairs, line)
		}
		if err := a.tellTrade(ctx, cl, pairs, yes, dry); err != nil {
			return err
		}
		if dry {
			return a.print(pairsAnswer{s.Version, s.Level, pairs}, func(p *page) { p.linef("dry run: nothing was moved") })
		}
		if !yes {
			if err := a.confirm(ctx, "Go on?", "nothing was done", "--yes does it without asking"); err != nil {
				return err
			}
		}
		return a.trade(ctx, cl, pairs)
	})
}

// tellTrade says where guests move, unless that was confirmed in advance, and what they leave behind.
func (a *app) tellTrade(ctx context.Context, cl Cluster, pairs []ft.PairLine, yes, dry bool) error {
	for _, p := range pairs {
		if dry {
			if err := pausedByOwner(ctx, cl, p); err != nil {
				return err
			}
		}
		until := ""
		if shares(p) {
			until = "; meanwhile it is unprotected"
		}
		if dry || !yes {
			if err := tellf(a.people(), "%s moves from %s to %s without stopping%s\n", p.Name, p.Primary.Host, p.Secondary.Host, until); err != nil {
				return err
			}
		}
		if err := a.noteSwitch(ctx, cl, p, dry); err != nil {
			return err
		}
	}
	return nil
}

// pausedByOwner refuses the dry run for a guest that was paused with virsh suspend. In a real switch its host does, which knows
// it sooner than the leader.
func pausedByOwner(ctx context.Context, cl Cluster, p ft.PairLine) error {
	if note := ownedNow(ctx, cl, p).Record.Guest; shares(p) || note.Stopped != ft.StopPaused || note.Host != p.Primary.Host {
		return nil
	}
	return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s is paused on %s, and would run after a switchover", p.Name, p.Primary.Host), Hint: "resume it there first, with virsh resume"}
}

// mayTrade returns a pair whose two halves can change places.
func mayTrade(s ft.Status, name string) (ft.PairLine, error) {
	for _, p := range s.Pairs {
		if p.Name != name {
			continue
		}
		if !p.Mechanism.OneGuest() {
			return p, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("%s is a replicated pair: switch it with its application's tools", name)}
		}
		if p.Suspended() {
			return p, &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s is not switched: %v", name, p.Protection.Suspended), Hint: "try again when its backup has ended and it is protected"}
		}
		if p.Primary == nil || p.Secondary == nil {
			return p, &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s has no secondary", name), Hint: "ftctl protect " + name}
		}
		return p, unready(p)
	}
	return ft.PairLine{}, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("no pair %q", name), Hint: text.Suggest(name, namesOf(s), "ftctl pairs lists them")}
}

// keeps is the error for pairs that have not changed places because their applications want them to stay.
type keeps struct{ failure }

func (k *keeps) Unwrap() error { return &k.failure }

// tradeAgain are the delays before another attempt if an application wants its guest to stay. They are those of the leader
// for live migrations.
var tradeAgain = []time.Duration{10 * time.Second, 30 * time.Second}

// trade makes the halves of pairs change places, one pair after the other. Those whose applications want them to stay are
// tried again after the others. If they still stay then, the error is a *keeps.
func (a *app) trade(ctx context.Context, cl Cluster, pairs []ft.PairLine) error {
	for attempt := 0; ; attempt++ {
		stay, err := a.tradeEach(ctx, cl, pairs)
		if err != nil || len(stay) == 0 {
			return err
		}
		var names, why []string
		pairs = nil
		for _, s := range stay {
			pairs, names, why = append(pairs, s.pair), append(names, s.pair.Name), append(why, s.why)
		}
		if attempt == len(tradeAgain) {
			hint := "let another member lead, then repeat the command for " + strings.Join(names, ", ")
			return &keeps{failure{exitFailed, strings.Join(why, "; "), hint}}
		}
		for _, w := range why {
			if err := tellf(a.people(), "%s: tried again in %v\n", w, tradeAgain[attempt]); err != nil {
				return err
			}
		}
		if err := sleep(ctx, tradeAgain[attempt]); err != nil {
			return &failure{exitInterrupted, "interrupted: " + strings.Join(why, "; "), "ftctl status"}
		}
	}
}

// stayer is a pair that has not changed places because its application wants it to stay.
type stayer struct {
	pair ft.PairLine
	why  string
}

func (a *app) tradeEach(ctx context.Context, cl Cluster, pairs []ft.PairLine) (stay []stayer, err error) {
	for i, p := range pairs {
		if shares(p) {
			if err := a.tradeShared(ctx, cl, p); err != nil {
				return nil, err
			}
			continue
		}
		v, err := a.tradeWhenIdle(ctx, cl, p)
		if ctx.Err() != nil {
			return nil, &failure{exitInterrupted, fmt.Sprintf("interrupted: %s continues; %d more were not started", p.Name, len(pairs)-i-1), "ftctl status"}
		}
		if f := v.Record.Failover; err != nil && f != nil && f.Phase == ft.FailoverFailed && f.Refused == ft.RefusedMember {
			stay = append(stay, stayer{p, f.Detail})
			continue
		}
		if f, failed := v.Record.Failover, new(failure); f != nil && f.Phase == ft.FailoverFailed && errors.As(err, &failed) {
			failed.hint = cmp.Or(leftUnprotected(ctx, cl, p), failed.hint)
		}
		if err != nil {
			return nil, err
		}
		if err := a.print(v, func(q *page) { q.traded(v) }); err != nil {
			return nil, err
		}
		if p.Mechanism == ft.MechanismCOLO {
			err := a.pastPlan(ctx, cl, func() error {
				return a.giveSecondary(ctx, cl, wire.ProtectWish{Pair: p.Name}, carry{yes: true, wait: true})
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return stay, nil
}

// lossWithin is how long after a failed switch the hosts may need to report that the replica is lost.
const lossWithin = 3 * time.Second

// leftUnprotected returns a hint if a failed switch has cost a mirrored guest its replica, or "".
func leftUnprotected(ctx context.Context, cl Cluster, p ft.PairLine) string {
	for began := time.Now(); ; {
		switch v := ownedNow(ctx, cl, p); {
		case v.Protection == nil:
			return ""
		case v.Protection.State == ft.ProtectionSeeding:
			return p.Name + " is unprotected now, until its replica is in sync again: see ftctl status"
		case v.Protection.State == ft.ProtectionUnprotected, v.Protection.State == ft.ProtectionDegraded && v.To == "":
			return fmt.Sprintf("%s is unprotected now: ftctl protect %[1]s gives it a replica again", p.Name)
		}
		if time.Since(began) >= lossWithin || sleep(ctx, lookEvery) != nil {
			return ""
		}
	}
}

func (a *app) tradeOne(ctx context.Context, cl Cluster, p ft.PairLine) (v wire.FailoverView, err error) {
	err = a.pastPlan(ctx, cl, func() error {
		v, err = cl.StartFailover(ctx, wire.FailoverRequest{Pair: p.Name, Switch: true, By: a.o.By, Reason: "switch"})
		return err
	})
	if err == nil {
		return a.failedOver(ctx, cl, v)
	}
	if ft.UnknownField(err) != "" {
		err = &ft.Fault{Code: ft.FaultRefused, Text: "the leader's ftagent is too old for this: upgrade it"}
	}
	return v, err
}

// pastPlan repeats a step that is refused because of the running plan, such as one that is still copying the guest's disks,
// when that plan has ended. It also repeats one that may be allowed soon.
func (a *app) pastPlan(ctx context.Context, cl Cluster, step func() error) error {
	for began := time.Now(); ; {
		err := step()
		if err == nil {
			return nil
		}
		if inPlan(err) {
			s, asked := cl.Status(ctx)
			if asked == nil && s.Run != nil && s.Run.Outcome == ft.RunRunning && (s.Controls == nil || s.Controls.Pause == nil) {
				_ = a.watch(ctx, cl, s.Run.Plan) // its outcome does not matter: the next step shows whether the pair is free
				began = time.Now()
			}
		}
		if !settles(err, time.Since(began)) {
			return err
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// inPlan reports whether a step was refused because a plan moves the pair, or makes its secondary.
func inPlan(err error) bool { return ft.CauseOf(err) == ft.CauseInPlan }

// settles reports whether a step that was refused this long may be allowed soon. The leader needs a report or two from the
// host of a secondary that has just become complete, or of a guest that has just come there, and the primary may have been told at this
// moment that it may serve.
func settles(err error, since time.Duration) bool {
	soon := inPlan(err) || ft.CauseOf(err) == ft.CauseCatchingUp
	return unsettled(err) && since <= settlesWithin || soon && since <= pairWithin
}

func (p *page) traded(v wire.FailoverView) {
	f := v.Record.Failover
	p.linef("%s serves on %s, after %v", v.Pair, f.To, f.Ended.Sub(f.At).Round(100*time.Millisecond))
}
