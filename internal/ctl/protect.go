package ctl

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/text"
	"ftagent/internal/wire"
)

// pairWithin limits the wait until the leader sees a new primary: some reports, of a host that may be busy.
const pairWithin = time.Minute

const protectLong = `Makes a running guest the primary of a pair, and creates its secondary on a host in
another fault domain. The guest keeps running, and its definition does not change.
ftagent chooses the host, unless you use --to.

--kind mirror mirrors the disks: QEMU writes each block to both hosts. If the guest's
host is lost, the guest boots on the other one with everything it had written.

--kind colo runs a second copy of the guest in lock-step, which takes over with memory,
disks and TCP connections. This costs speed, and twice the guest's memory on the other
host. A guest whose network uses vhost first needs a new QEMU process. The command tells
you so and changes nothing until you choose: --migrate HOST live-migrates the guest
there (with --back, also back again); --restart shuts it down and starts it. --dry-run
shows what is needed.

Run it again to continue after an interruption, or if the pair has lost its secondary.

--all protects every guest without a secondary, in the cluster, on a host, or in a fault
domain such as rack=fd2. It first lists where each copy goes. A few guests are copied at
a time, within policy.limits. Ctrl-C finishes these and starts no more; run the command
again to continue. The exit code is 0 if every running guest is protected, and 1 if some
could not be.`

func (a *app) protectCommand() *cobra.Command {
	var request wire.ProtectRequest
	var wish wire.ProtectWish
	var how carry
	var host, via, separation, kind string
	var back, dry, all bool
	c := &cobra.Command{
		Use:     "protect GUEST | --all [HOST|LEVEL=NAME]",
		Short:   "Protect a running guest against the loss of its host",
		Long:    protectLong,
		Example: "  ftctl protect web --kind mirror\n  ftctl protect web\n  ftctl protect web --to host-c --yes\n  ftctl protect web --migrate host-b --back\n  ftctl protect --all --dry-run\n  ftctl protect --all rack=fd2 --yes",
		Args: func(c *cobra.Command, args []string) error {
			if all {
				return maybeArg(c, args)
			}
			return oneArg("GUEST, or --all,")(c, args)
		},
	}
	f := c.Flags()
	f.SortFlags = false
	f.StringVar(&kind, "kind", "", "`mirror` copies the disks; colo runs a second copy in lock-step (default: protect.kind of the leader)")
	f.BoolVar(&all, "all", false, "protect every guest without a secondary, or those on a host or in a fault domain")
	f.BoolVar(&wish.Restart, "restart", false, "if a new QEMU process is needed, shut the guest down and start it")
	f.StringVar(&via, "migrate", "", "if a new QEMU process is needed, live-migrate the guest to this `HOST`")
	f.BoolVar(&back, "back", false, "with --migrate: return to the guest's own host afterwards")
	f.BoolVar(&dry, "dry-run", false, "show what would be done, and change nothing")
	f.StringVar(&host, "to", "", "`HOST` for the secondary (default: the one that leaves the load most even)")
	f.BoolVar(&request.Strict, "strict", false, "in later moves, pause the guest while memory is copied, so that it is never unprotected")
	f.StringVar(&separation, "separation", "", "`LEVEL` at which the halves must differ, if wider than the policy's")
	separateByFlag(c, &request.SeparateBy, "`LABELS` in which the halves must differ, in place of policy.separation: host, or rack,power")
	how.carryFlags(f)
	complete(c, "separation", levelNames())
	complete(c, "kind", []string{"colo", "mirror"})
	return a.runs(c, func(ctx context.Context, args []string) error {
		if separation != "" {
			if err := request.Separation.UnmarshalText([]byte(separation)); err != nil {
				return usage(c, "--separation: %v", err)
			}
		}
		if err := oneSeparation(c, request.SeparateBy); err != nil {
			return err
		}
		if kind != "" {
			if err := request.Kind.UnmarshalText([]byte(kind)); err != nil || !request.Kind.OneGuest() {
				return usage(c, "--kind: %q: want colo or mirror", kind)
			}
		}
		switch {
		case via != "" && wish.Restart:
			return usage(c, "--migrate and --restart: give one of them")
		case via != "" && !how.wait:
			return usage(c, "--migrate needs --wait: the guest is protected after its migration")
		case back && via == "":
			return usage(c, "--back goes with --migrate HOST")
		}
		if kind == "" && (request.Strict || wish.Restart || via != "") {
			request.Kind = ft.MechanismCOLO // the other kinds do not use these
		}
		if all {
			if wish.Restart || via != "" || host != "" || !how.wait {
				return usage(c, "--all: --restart, --migrate, --to and --wait=false are for one guest")
			}
			p := protectAll{app: a, how: wire.ProtectRequest{Kind: request.Kind, Strict: request.Strict, Separation: request.Separation, SeparateBy: request.SeparateBy, By: a.o.By}, yes: how.yes, dry: dry}
			return p.run(ctx, strings.Join(args, ""))
		}
		request.Guest, request.By, request.To, wish.Host = args[0], a.o.By, ft.HostID(host), ft.HostID(host)
		p := protecting{app: a, request: request, wish: wish, how: how, dry: dry}
		if via != "" {
			p.migrate = &wire.MigrateWish{Guest: args[0], Host: ft.HostID(via), Back: back, Secondary: wish.Host, Separation: request.Separation, SeparateBy: request.SeparateBy}
		}
		return p.run(ctx)
	})
}

// protecting is one run of the command.
type protecting struct {
	*app
	request wire.ProtectRequest
	wish    wire.ProtectWish
	migrate *wire.MigrateWish // nil: migration is not allowed
	how     carry
	dry     bool
}

func (p *protecting) run(ctx context.Context) error {
	cl, err := p.cluster()
	if err != nil {
		return err
	}
	check := p.request
	check.Check = true
	is, err := cl.Protect(ctx, check)
	if err == nil {
		s, _ := cl.Status(ctx) // without it, the plan's notes follow
		err = p.note(is.Pair, append(is.Notes, newReplicaNotes(s, is.Pair, p.wish.Host)...)...)
	}
	switch {
	case err != nil:
		return err
	case is.Secondary != nil:
		return p.print(is, func(g *page) {
			g.linef("%s has its secondary on %s (already)", is.Pair, is.Secondary.Host)
			if to := p.wish.Host; to != "" && to != is.Secondary.Host {
				g.parf(4, "to have it on %s, type ftctl unprotect %s first: the guest has no copy until the new one is complete", to, is.Pair)
			}
		})
	case is.Restart && p.migrate != nil:
		if err := p.pass(ctx, cl, is); err != nil || p.dry {
			return err
		}
	case is.Restart && !p.wish.Restart:
		return anotherProcess(is)
	case p.dry:
		where := p.where(ctx, cl, is)
		return p.print(is, func(g *page) {
			if is.Restart {
				g.linef("%s on %s would be shut down and started: %s", is.Pair, is.Host, whyAnew(is))
			} else {
				g.linef("%s on %s can be protected as it runs", is.Pair, is.Host)
			}
			if where != "" {
				g.parf(4, "%s", where)
			}
			if is.Pair != p.request.Guest {
				g.parf(4, "its pair will be named %s", is.Pair)
			}
			g.linef("dry run: nothing was changed")
		})
	case !p.how.yes:
		text := "Make %s on %s a COLO pair?"
		if is.Kind == ft.MechanismMirror {
			text = "Mirror the disks of %s on %s to another host?"
		}
		if is.Restart {
			text = "Restart %s on %s, and make it a COLO pair?"
		}
		if err := p.confirm(ctx, fmt.Sprintf(text, is.Pair, is.Host), "nothing was changed", "--yes does it without asking"); err != nil {
			return err
		}
	}
	if is, err = p.mark(ctx, cl); err != nil {
		return err
	}
	if is.Pair != p.request.Guest {
		_ = tellf(p.people(), "the pair of %s is named %s\n", p.request.Guest, is.Pair)
	}
	p.wish.Pair, p.how.yes = is.Pair, true
	return p.giveSecondary(ctx, cl, p.wish, p.how)
}

// mark makes the guest a primary. If no answer comes in time, it asks again: the guest may have been migrated for it.
func (p *protecting) mark(ctx context.Context, cl Cluster) (wire.Protecting, error) {
	for since := time.Now(); ; {
		is, err := cl.Protect(ctx, p.request)
		if err == nil || !passing(err) || time.Since(since) > pairWithin {
			return is, err
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return is, err
		}
	}
}

// giveSecondary makes a plan for only this pair, and carries it out.
func (a *app) giveSecondary(ctx context.Context, cl Cluster, wish wire.ProtectWish, how carry) error {
	wait, cancel := context.WithTimeout(ctx, pairWithin)
	defer cancel()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		plan, err := cl.Propose(ctx, wire.PlanRequest{Protect: &wish, By: a.o.By})
		switch {
		case err == nil && len(plan.Moves) > 0:
			hosts, _ := surroundings(ctx, cl)
			if err := a.showPlan(plan, hosts, nil); err != nil {
				return err
			}
			return a.carryOut(ctx, cl, plan, how)
		case err == nil && len(plan.Unresolved) > 0:
			u := plan.Unresolved[0]
			return &failure{exitFailed, fmt.Sprintf("%s gets no secondary: %s", wish.Pair, u.Reason), u.Remedy}
		case err == nil && a.hasSecondary(ctx, cl, wish.Pair):
			return a.print(wish, func(p *page) { p.linef("%s has its secondary (already)", wish.Pair) })
		case err != nil && !soon(err):
			return err
		}
		select {
		case <-wait.Done():
			if err == nil {
				err = fmt.Errorf("the leader does not see %s yet", wish.Pair)
			}
			return &failure{exitUnavailable, err.Error(), "run it again: ftctl protect " + wish.Pair}
		case <-tick.C:
		}
	}
}

// soon reports whether planning may work in a moment: the view is not settled, or the leader has not seen the pair yet.
func soon(err error) bool {
	return passing(err) || refused(err) || ft.CauseOf(err) == ft.CauseNoPair
}

func (a *app) hasSecondary(ctx context.Context, cl Cluster, pair string) bool {
	s, err := cl.Status(ctx)
	if err != nil {
		return false
	}
	for _, p := range s.Pairs {
		if p.Name == pair {
			return p.Secondary != nil
		}
	}
	return false
}

const unprotectLong = `Deletes the secondary and its disks. The guest keeps running as an ordinary guest, and
libvirt starts it with its host again if it did before. If it is not protected, nothing
happens. It waits for a backup that runs. Images that have snapshots, because the guest
ran there before, are kept.

--all does this for every mirrored guest and COLO pair: in the cluster, or of the guests
that run on a host or in a fault domain such as rack=fd2. It lists them and asks first.
Do this before you remove ftagent. The exit code is 1 if a guest is still protected.`

func (a *app) unprotectCommand() *cobra.Command {
	var how carry
	var all, dry bool
	c := &cobra.Command{
		Use:     "unprotect PAIR | --all [HOST|LEVEL=NAME]",
		Short:   "Remove the protection of a guest",
		Long:    unprotectLong,
		Example: "  ftctl unprotect web\n  ftctl unprotect web --yes\n  ftctl unprotect --all --dry-run",
		Args:    pairOrAll(&all),

		ValidArgsFunction: a.complete(pairNames),
	}
	f := c.Flags()
	f.BoolVar(&all, "all", false, "remove the protection of every guest, or of those on a host or in a fault domain")
	f.BoolVar(&dry, "dry-run", false, "show what would be done, and change nothing")
	how.carryFlags(f)
	return a.runs(c, func(ctx context.Context, args []string) error {
		switch {
		case all && !how.wait:
			return usage(c, "--all: --wait=false is for one guest")
		case all:
			u := unprotectAll{app: a, yes: how.yes, dry: dry}
			return u.run(ctx, strings.Join(args, ""))
		}
		return a.unprotect(ctx, args[0], how, dry)
	})
}

func (a *app) unprotect(ctx context.Context, pair string, how carry, dry bool) error {
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	s, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	if pair, err = pairNamed(s, pair); err != nil {
		return err
	}
	var line *ft.PairLine
	for i := range s.Pairs {
		if s.Pairs[i].Name == pair {
			line = &s.Pairs[i]
		}
	}
	done := func(text string) error {
		v := struct {
			Unprotected string `json:"unprotected"`
		}{pair}
		return a.print(v, func(p *page) { p.linef("%s is not a pair%s", pair, text) })
	}
	if line == nil {
		if meant := text.Nearest(pair, namesOf(s)); meant != "" {
			return done(": did you mean " + meant + "?")
		}
		return done(" (already)")
	}
	plan, err := proposeSettled(ctx, cl, wire.PlanRequest{Unprotect: pair, By: a.o.By})
	if err != nil {
		return err
	}
	if err := a.restartAfter(*line); err != nil {
		return err
	}
	if dry {
		if err := a.noteRemoval(*line, ft.Move{}); err != nil {
			return err
		}
		return a.print(plan, func(p *page) {
			p.planText(plan, s.Hosts)
			p.linef("\ndry run: nothing was changed")
		})
	}
	if _, err := a.pastJob(ctx, cl, *line); err != nil { // its disks cannot leave the quorums under a job
		return err
	}
	if len(plan.Moves) == 0 { // there is no secondary: only the mark must be removed
		if err := a.noteRemoval(*line, ft.Move{}); err != nil {
			return err
		}
		if err := cl.UnsetPair(ctx, pair); err != nil {
			return err
		}
		return done(" any more; its guest keeps running")
	}
	if err := a.showPlan(plan, s.Hosts, nil); err != nil {
		return err
	}
	return a.carryOut(ctx, cl, plan, how)
}

// restartAfter names the guests that must be restarted after their pairs have ended.
func (a *app) restartAfter(pairs ...ft.PairLine) error {
	var names []string
	for _, l := range pairs {
		if l.Protection != nil && l.Protection.RestartAfter {
			names = append(names, l.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return tellf(a.people(), "Afterwards, shut down and start %s: until then libvirt does not know the disk, because an earlier version of ftagent made the pair.\n", strings.Join(names, ", "))
}
