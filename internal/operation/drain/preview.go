package drain

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
	"ftagent/internal/planner"
)

// Draft returns the result of a dry run: the first plan, with the work that follows it. It is nil until a dry run has got that far.
func (g *Hosts) Draft() *ft.Plan { return g.draft }

// preview adds the remarks and the question to an effect.
func (g *Hosts) preview(ctx context.Context, l Leader, s *operation.State, e *operation.Effect) error {
	snapshot, err := l.Snapshot(ctx)
	if err != nil {
		return err
	}
	var leaving Leaving
	if g.Primaries {
		if leaving, err = g.drainer.Announce(ctx, l, s, e.Log(), snapshot); err != nil {
			return err
		}
		e.Question = leaving.unreachable.Ask("Move the listed guests and all replicas?")
	}
	switch {
	case s.IsUnwatched:
	case s.IsDryRun:
		err = g.makeDraft(ctx, l, s, e.Log(), snapshot, leaving)
	case !g.Primaries:
		err = g.proposeFirst(ctx, l, s, e, snapshot)
	}
	if staying := guestsOf(leaving.migrations.Unresolved); err == nil && s.IsDryRun && len(staying) > 0 {
		message := fmt.Sprintf("%s cannot be emptied: %s", g.Target, Counted(staying, "guest would remain", "guests would remain"))
		return exit.New(exit.Failed, message, "protect such a guest first, so that it can move to its replica, or move it manually")
	}
	return err
}

// proposeFirst shows the plan that moves the replicas, and adds it to the goal.
func (g *Hosts) proposeFirst(ctx context.Context, l Leader, s *operation.State, e *operation.Effect, snapshot ft.Snapshot) error {
	request := Request(snapshot, g.Target)
	request.By = s.By
	plan, err := l.Propose(ctx, request)
	switch {
	case isDelay(err):
		e.Question = fmt.Sprintf("%v. Close %s now, and let the leader move its replicas later, which deletes the old ones?", err, g.Target)
	case err != nil:
		return err
	default:
		g.First = &plan
		if unreachable := plans.Announce(ctx, l, s.Status, e.Log(), plan); len(plan.Moves) > 0 {
			e.Question = unreachable.Ask(plans.Question(s.Status, plan))
		}
	}
	return nil
}

// makeDraft works out the result of a dry run, by playing the stages on a snapshot.
func (g *Hosts) makeDraft(ctx context.Context, l Leader, s *operation.State, log operation.Log, snapshot ft.Snapshot, leaving Leaving) error {
	plan, err := plans.Draft(ctx, l, s, Request(snapshot, g.Target))
	if err != nil {
		return err
	}
	notes.Removals(log, s.Status, plan)
	notes.Migrations(log, s.Status.Hosts, plan.Moves)
	g.draft = &plan
	if len(leaving.running)+len(leaving.blocked)+len(leaving.off)+len(leaving.migrations.Moves) == 0 {
		return nil
	}
	var off []string
	for _, p := range leaving.off {
		off = append(off, p.Name)
	}
	// The replicas that the first plan moves use memory, so the order of the stages decides which guests fit.
	f := &forecast.Simulation{Snapshot: snapshot.ForPlans()}
	if g.drainer.replicasGoFirst(leaving.leavers) {
		f.ApplyRemaining(plan)
		f.SwitchAway(g.Hosts, firstReplicas(leaving.running), off)
	} else {
		f.SwitchAway(g.Hosts, firstReplicas(leaving.running), off)
		f.ApplyRemaining(plan)
	}
	for _, m := range leaving.migrations.Moves {
		f.Work = append(f.Work, ft.Work{Guest: m.Domain, Kind: ft.WorkMove})
	}
	last, err := f.Drain(g.Hosts)
	isKnown := func(u ft.Problem) bool {
		return slices.ContainsFunc(plan.Unresolved, func(known ft.Problem) bool { return known.Pair == u.Pair })
	}
	plan.OtherWork, plan.Staying = f.Work, nil
	plan.Unresolved = append(slices.Clone(plan.Unresolved), slices.DeleteFunc(last.Unresolved, isKnown)...)
	return err
}

// Leaving has the guests that a drain is going to move.
type Leaving struct {
	leavers
	migrations  ft.Plan
	unreachable notes.Unreachable
}

// Announce says where each guest on the hosts would move, and what it leaves behind. It refuses a drain that would leave snapshots
// behind without permission. The error may be one of operation.Again.
func (d *Drainer) Announce(ctx context.Context, l Leader, s *operation.State, log operation.Log, snapshot ft.Snapshot) (all Leaving, err error) {
	if err := d.checkSnapshots(ctx, l, s); err != nil {
		return all, err
	}
	if all.migrations, err = Migrations(ctx, l, s, d.Hosts); err != nil {
		return all, err
	}
	all.leavers = d.leavers(s.Status)
	model := forecast.SwitchoversOff(snapshot, d.Hosts, firstReplicas(all.running))
	var routes []planner.Route
	for _, p := range slices.Concat(all.running, all.blocked) {
		if slices.Contains(model.Stuck, p.Called()) {
			log.Say("%s cannot be moved: no other host has enough free memory", p.Called())
		} else {
			routes = append(routes, d.announceRunning(ctx, l, log, p, model.Destinations[p.Name]))
		}
	}
	all.off = slices.DeleteFunc(all.off, func(p overview.PairStatus) bool { return !d.announceOff(ctx, l, log, p) })
	for _, p := range all.off {
		routes = append(routes, planner.Route{Pair: p.Name})
	}
	all.unreachable = append(notes.AddressesThatStay(log, s.Status, routes...), notes.Migrations(log, s.Status.Hosts, all.migrations.Moves)...)
	for _, m := range all.migrations.Moves {
		log.Say("%s moves from %s to %s without stopping", m.Domain, m.From, m.To)
	}
	for _, u := range all.migrations.Unresolved {
		log.Say("%s cannot be moved: %s", phrase.Guest(u.Pair), u.Reason)
	}
	return all, nil
}

// announceRunning says where a running guest moves. The route that it returns has no destination if a plan has yet to choose one.
func (d *Drainer) announceRunning(ctx context.Context, l Leader, log operation.Log, p overview.PairStatus, to forecast.Destination) planner.Route {
	route := planner.Route{Pair: p.Name}
	if !d.needsOtherReplica(p) {
		route.To = cmp.Or(to.To, operation.FirstReplica(p))
	}
	log.Say("%s moves from %s to %s without stopping", p.Called(), p.Primary.Host, cmp.Or(string(route.To), "the host of its "+phrase.Secondary(p.Mechanism)))
	if route.To != "" && to.Replaces != "" {
		log.Note(p.Called(), fmt.Sprintf("its replica is first moved to %s, because %s has too little free memory", to.To, to.Replaces))
	}
	if p.Mechanism.Has(ft.DiskReplica) {
		view, _ := l.FailoverStatus(ctx, p.Name) // Without the view, the notes are based on the host's last report.
		p.Protection = cmp.Or(view.Protection, p.Protection)
	}
	if d.IsMaintenance && summary.SetOf(&p).Wanted > 1 { // The old images become a replica that stays on the host.
		notes.Leaving(log, p)
	} else {
		notes.Emptying(log, p, d.Hosts)
	}
	return route
}

// announceOff says where a shut-off guest moves, and reports whether it can.
func (d *Drainer) announceOff(ctx context.Context, l Leader, log operation.Log, p overview.PairStatus) (isMovable bool) {
	if err := move.AnnounceOff(ctx, l, log, p, !d.needsOtherReplica(p)); err != nil {
		log.Say("%s cannot be moved: %v", p.Called(), err)
		return false
	}
	p.Primary = p.Off
	notes.Emptying(log, p, d.Hosts)
	if d.needsOtherReplica(p) {
		log.Say("%s moves from %s to the next host of its replica, and stays off", p.Called(), p.Off.Host)
	}
	return true
}
