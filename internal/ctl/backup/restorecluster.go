package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	restoring "ftagent/internal/operation/restore"
)

// This file runs a restore in the cluster from start to end: it checks each guest's restore with a dry run, describes what will
// happen, asks for confirmation, and then has package operation restore the guests. The data comes from an archive, which is a
// backup server outside the cluster. restorechoice.go chooses the guests and their restore points.

// clusterRestore is one run of "ftctl restore" in the cluster.
type clusterRestore struct {
	*restoreRun
	cl            Cluster
	run           *operation.Run       // run is the run in which the goal is previewed.
	initialStatus overview.Status      // initialStatus is the cluster's status when the command started.
	unattended    bool                 // unattended is true if --yes was given.
	named         overview.GuestStatus // named is the first guest in the command line. It is zero if the cluster has none, and with --all.
	members       []string             // members has the sorted UUIDs of the guests if they are restored together. It is nil otherwise.
	typedTime     string               // typedTime is the time in --at of the first command for a joint restore. It is empty for a number.
	answer        restoreAnswer
	archived      []wire.ArchivedGuest // With --all, archived holds every guest of the archive.
	skipped       skippedGuests
}

// inCluster implements "ftctl restore" in the cluster. It chooses the guests, checks each restore with the leader, asks for
// confirmation, and then restores the guests.
func (r *restoreRun) inCluster(ctx context.Context, args []string) (err error) {
	run := &clusterRestore{restoreRun: r, unattended: r.Yes, answer: restoreAnswer{Version: 1, Guests: []restoredGuest{}}}
	if run.cl, err = r.Connect(); err != nil {
		return err
	}
	if run.initialStatus, err = r.Status(ctx); err != nil {
		return err
	}
	if run.run, err = r.Preview(ctx); err != nil {
		return err
	}
	run.run.Status = run.initialStatus
	if r.cancel {
		return run.cancelAll(ctx, args)
	}
	if r.remove {
		return run.removeFromCluster(ctx, args)
	}
	guests, err := run.chooseRestores(ctx, args)
	if err != nil && r.namesSeveral(args) {
		return err
	}
	if err != nil {
		return run.suggestEarlierGuest(ctx, args, err)
	}
	run.reportSkipped()
	if r.isolated {
		if guests, err = run.planRehearsal(ctx, guests); err != nil {
			return err
		}
	}
	if guests, err = run.checkRestores(ctx, guests); err != nil {
		return err
	}
	if len(guests) == 0 {
		return run.nothingToRestore()
	}
	run.planStarts(guests)
	return run.restore(ctx, guests)
}

// propose shows the effect of a goal, and names the running restores that the goal would replace.
func (r *clusterRestore) propose(ctx context.Context, goal operation.Goal) (Proposal, error) {
	p, err := r.Propose(ctx, r.run, goal)
	if err != nil || p.Joins {
		return p, err
	}
	for _, o := range r.running(ctx, operation.ActionRestore) {
		switch taken := unfinishedIn(o, goal.Claimed().Guests); {
		case len(taken) == 0:
		case len(taken) < len(o.Results):
			r.Say("This command takes %s over from operation %s (%s).", phrase.SomeOf(taken), o.ID, o.Text)
		default:
			r.Say("This command replaces operation %s (%s).", o.ID, o.Text)
		}
	}
	return p, nil
}

// running returns the operations with an action that have not ended.
func (r *clusterRestore) running(ctx context.Context, action string) []wire.OperationStatus {
	list, _ := r.cl.Operations(ctx) // Without a leader, the command's own request fails too.
	return slices.DeleteFunc(list.Operations, func(o wire.OperationStatus) bool { return o.Action != action || !o.Ended.IsZero() })
}

// unfinishedIn returns the names of those guests on which an operation still works.
func unfinishedIn(o wire.OperationStatus, guests []operation.Guest) (names []string) {
	for _, g := range guests {
		isUnfinished := func(result wire.GuestResult) bool { return result.UUID == g.UUID && result.Text == "" }
		if o.Guest == g.Name || slices.ContainsFunc(o.Results, isUnfinished) {
			names = append(names, g.Name)
		}
	}
	return names
}

// restore shows what the restores would do, asks for confirmation, submits them, and prints the result.
func (r *clusterRestore) restore(ctx context.Context, guests []restoring.Restoration) error {
	goal := restoring.Of(r.initialStatus, guests)
	goal.Several = r.all || r.isolated
	goal.Original = operation.Guest{UUID: r.named.UUID, Name: r.named.Name}
	p, err := r.propose(ctx, goal)
	if err != nil {
		return err
	}
	for _, one := range goal.Restorations {
		if one.Request.StayOff {
			r.answer.LeftOff = append(r.answer.LeftOff, one.Request.Guest)
		}
	}
	if r.IsDryRun() {
		return r.printForecasts(goal.Forecasts)
	}
	if err := r.confirm(ctx, p.Question, goal); err != nil {
		return err
	}
	if err := p.Submit(ctx); len(goal.Result.Restores) < len(goal.Guests) { // The operation has ended early.
		return err
	}
	r.answer.Restores = goal.Result.Restores
	r.closeJoint(ctx)
	if r.isolated {
		return r.printRehearsal()
	}
	return r.printOutcome("", len(goal.Guests), goal.Result.Failed)
}

// printForecasts prints the result of a dry run.
func (r *clusterRestore) printForecasts(forecasts []restoring.Forecast) error {
	failures := 0
	for i, forecast := range forecasts {
		r.answer.Restores[i].Notes = forecast.Notes
		if forecast.IsRefused {
			failures++
		}
	}
	return r.printOutcome(ui.DryRun, len(forecasts), failures)
}

// confirm asks the question of a goal's effect. It then asks separately about each restore that would lose data, and records the consent
// in its request.
func (r *clusterRestore) confirm(ctx context.Context, question string, goal *restoring.Restore) error {
	// A plan that refuses the goal of an equal, running operation has no question.
	if err := r.AskToConfirm(ctx, nothingChanged, "%s", cmp.Or(question, "Continue?")); err != nil {
		return err
	}
	for i, forecast := range goal.Forecasts {
		one := &goal.Restorations[i]
		if forecast.Loss == "" {
			continue
		}
		err := r.acceptLoss(ctx, r.unattended, forecast.Loss)
		one.Request.NoUndo = err == nil
		// Without consent, the guest's host refuses the rollback, and --all still restores the other guests.
		isLeftToHost := r.all && one.CertainLoss(r.initialStatus) == "" && ctx.Err() == nil
		if err != nil && !isLeftToHost {
			return err
		}
	}
	return nil
}

// checkRestores checks each restore with a dry run, and returns the guests whose restores the leader would accept. With --all, a
// refusal excludes only that guest. If all guests are refused, the first refusal is not printed here, because it becomes the
// command's error.
func (r *clusterRestore) checkRestores(ctx context.Context, guests []restoring.Restoration) (accepted []restoring.Restoration, err error) {
	if err := r.checkNewNetworks(guests); err != nil {
		return nil, err
	}
	for _, g := range guests {
		g.Beside = demandOfNew(accepted)
		err := checkNameIsUnused(g, accepted)
		if err == nil {
			err = r.checkRestore(ctx, &g)
		}
		switch {
		case err == nil:
			accepted = append(accepted, g)
		case !r.all || ctx.Err() != nil:
			return nil, err
		default:
			r.skipped.refused = append(r.skipped.refused, err)
		}
	}
	for i, refusal := range r.skipped.refused {
		isResult := i == 0 && len(accepted) == 0
		if !isResult {
			r.warnWithHint(refusal)
		}
	}
	return accepted, nil
}

// demandOfNew returns the memory that those guests which are created will use on each host, as far as their hosts are chosen.
func demandOfNew(guests []restoring.Restoration) map[ft.HostID]int64 {
	demand := map[ft.HostID]int64{}
	for _, g := range guests {
		if g.Request.New {
			demand[g.Request.Host] += g.Archived.Demand.MemoryMiB
		}
	}
	return demand
}

// checkNameIsUnused refuses to create a guest whose name is already given to another guest that this command restores.
func checkNameIsUnused(g restoring.Restoration, earlier []restoring.Restoration) error {
	name := g.Request.Guest
	if !g.Request.New || !slices.ContainsFunc(earlier, func(other restoring.Restoration) bool { return other.Request.Guest == name }) {
		return nil
	}
	hint := fmt.Sprintf("to restore a copy: ftctl restore %s --in-place --as %s", text.Shell(g.Request.UUID), text.Shell(name))
	return exit.New(exit.Refused, fmt.Sprintf("%s (%s) cannot be restored, because another guest is being restored under that name", name, g.Request.UUID), hint)
}

// checkRestore checks the restore of one guest with a dry run, and returns the error if it would be refused right away. Without
// --all, the guest keeps the host that is chosen here. With --all, the host is chosen again when the guest is restored, because
// the guests before it use up memory.
func (r *clusterRestore) checkRestore(ctx context.Context, g *restoring.Restoration) (err error) {
	request := g.Request
	request.Host, err = g.Check(ctx, r.cl, &r.run.State)
	keepsEarlierHost := g.Request.New && g.Request.Host != "" && !r.isolated
	if keepsEarlierHost && ft.HasCode(err, ft.FaultRefused) {
		r.Warn("an unfinished restore has chosen %s for %s; to choose a host again, first run %s", request.Host, request.Guest, restoring.CancelCommand(request.Guest))
	}
	// With --all, the restore itself waits for a cluster that is temporarily unavailable, for example because it has just started.
	waitsForCluster := r.all && !r.IsDryRun() && g.Lost == nil
	if waitsForCluster && ft.HasCode(err, ft.FaultUnavailable) {
		err = nil
	}
	loss := g.CertainLoss(r.initialStatus)
	cannotAcceptLoss := r.unattended && !r.noUndo
	if err == nil && loss != "" && cannotAcceptLoss {
		err = restoring.LossNotAccepted(loss)
	}
	if !r.all {
		g.Request.Host = request.Host
	}
	if r.IsDryRun() && err == nil {
		r.answer.Restores = append(r.answer.Restores, ft.RestoreProgress{Guest: request.Guest, UUID: request.UUID, Host: request.Host, New: request.New, Source: request.Source})
	}
	return err
}

// printOutcome prints the result. It returns an error if any attempted restore has failed, or if any guest was refused beforehand.
func (r *clusterRestore) printOutcome(line string, attempted, failed int) error {
	refused := len(r.skipped.refused)
	if err := r.Result(r.answer, line); err != nil || failed+refused == 0 {
		return err
	}
	if r.IsDryRun() {
		what := fmt.Sprintf("%s would fail, out of %d", phrase.Count(failed+refused, "restore"), attempted+refused)
		return exit.New(exit.Failed, what, "without --dry-run, the command restores the other guests")
	}
	return restoring.SomeFailed(failed+refused, attempted+refused)
}

// cancelAll implements "ftctl restore --cancel", for the guests named in args or, with --all, for every open restore.
func (r *clusterRestore) cancelAll(ctx context.Context, args []string) error {
	for _, open := range r.initialStatus.Restores {
		if r.isCancelled(open, args) {
			r.answer.Restores = append(r.answer.Restores, open)
		}
	}
	if len(r.answer.Restores) == 0 {
		return r.Result(r.answer, "There is no such unfinished restore.")
	}
	goal := restoring.CancelOf(r.answer.Restores)
	goal.Force = r.force
	p, err := r.propose(ctx, goal)
	if err != nil {
		return err
	}
	if r.IsDryRun() {
		for _, open := range goal.Restores {
			r.Say("The restore of %s on %s would be cancelled.", open.Guest, open.Host)
		}
		return r.Result(r.answer, ui.DryRun)
	}
	if err := p.Submit(ctx); err != nil {
		return err
	}
	return r.Result(r.answer, "")
}
