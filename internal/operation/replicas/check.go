package replicas

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
)

// OnlyMirrors is the reason why a COLO pair cannot get the requested number of replicas.
const OnlyMirrors = "only a mirrored guest can have several replicas"

// Check asks the leader what is needed to protect a guest, and shows the operator the side effects. It changes nothing.
// hasReplicas is true if the guest already has its secondary, and has count replicas (0 accepts any number).
func Check(ctx context.Context, l Leader, state *operation.State, log operation.Log, request wire.ProtectRequest, count int) (resp wire.Protecting, hasReplicas bool, err error) {
	request.Check = true
	request.By = state.By
	if resp, err = l.Protect(ctx, request); err != nil {
		return resp, false, err
	}
	if count > 1 && !resp.Kind.Has(ft.DiskReplica) {
		return resp, false, exit.New(exit.Usage, request.Guest+": "+OnlyMirrors, "")
	}
	log.Note(request.Guest, resp.Notes...)
	s := state.Status
	notes.NewReplica(log, s, resp.Pair, request.To)
	p := operation.PairOf(s, resp.Pair)
	if resp.Secondary == nil || NeedsCountChange(p, count) {
		return resp, false, nil
	}
	syncing := p != nil && p.Protection != nil && p.Protection.State == ft.ProtectionSeeding
	// The caller should watch a requested replica that is still in its initial sync.
	return resp, !syncing || cmp.Or(request.To, resp.Secondary.Host) != resp.Secondary.Host, nil
}

// ReportProtected reports the result for a guest that already has its replicas. resp is from Check.
func ReportProtected(r *operation.Run, request wire.ProtectRequest, resp wire.Protecting) {
	showResult(r, resp.Pair, resp, DescribeProtected(r.Log, r.Status, request, resp))
}

// DescribeProtected shows the notes about a guest that already has its replicas, and returns the line for its result.
func DescribeProtected(log operation.Log, s overview.Status, request wire.ProtectRequest, resp wire.Protecting) string {
	notes.Failovers(log, s, resp.Pair)
	if set := summary.SetOf(operation.PairOf(s, resp.Pair)); set.Wanted > 1 {
		notes.Voters(log, s, resp.Pair)
		return notes.ProtectedBy(s, resp.Pair, request.Guest, set) + " (already)"
	}
	line := fmt.Sprintf("%s has its %s on %s (already)", request.Guest, phrase.Secondary(resp.Kind), resp.Secondary.Host)
	if to := request.To; to != "" && to != resp.Secondary.Host && resp.Kind.Has(ft.DiskReplica) {
		line += ". To move it, run " + text.Command(fmt.Sprintf("ftctl protect {} --to %s --move", to), request.Guest)
	}
	return line
}

// NeedsNewProcess returns the error for a guest that needs a new QEMU process, with a hint on how to get one.
func NeedsNewProcess(guest string, resp wire.Protecting) error {
	hint := fmt.Sprintf("%s shuts it down and starts it", text.Command("ftctl protect {} --restart", guest))
	switch {
	case resp.Migrate != "":
		hint = text.Command("ftctl protect {} --migrate "+string(resp.Migrate), guest) + " migrates it live; " + hint
	case resp.Stays != "":
		hint += "; a live migration is not possible: " + resp.Stays
	}
	return exit.New(exit.Refused, fmt.Sprintf("%s on %s needs a new QEMU process: %s; nothing was changed", guest, resp.Host, resp.Why), hint)
}

// Migrate executes a plan that live-migrates an unprotected guest from currentHost. It then waits until the guest can be protected
// on its new host.
func Migrate(ctx context.Context, l Leader, r *operation.Run, plan ft.Plan, currentHost ft.HostID, request wire.ProtectRequest) error {
	if err := plans.Start(ctx, l, r, plan.ID); err != nil {
		return err
	}
	return FollowMigration(ctx, l, r, plan.ID, currentHost, request)
}

// FollowMigration is Migrate for a plan that has been started.
func FollowMigration(ctx context.Context, l Leader, r *operation.Run, plan string, currentHost ft.HostID, request wire.ProtectRequest) error {
	v, err := plans.Follow(ctx, l, r, plan)
	if err != nil {
		return err
	}
	for i, m := range v.Run.Moves {
		move := v.Run.Plan.Moves[i]
		if move.Auto { // The leader has added the copy of another guest to the plan.
			continue
		}
		if m.Phase != ft.MoveDone {
			why := cmp.Or(m.Detail, m.Code, v.Run.Outcome.String())
			what := fmt.Sprintf("%s was not migrated to %s: %s; it is on %s and unprotected", move.Domain, move.To, why, currentHost)
			return exit.New(exit.Failed, what, text.Command("ftctl protect", move.Domain)+" shows the remaining options")
		}
		currentHost = move.To
	}
	request.Check, request.By = true, r.By
	var resp wire.Protecting
	isReady, waitErr := r.AwaitWork(ctx, operation.PairChangeTimeout, func() bool {
		resp, err = l.Protect(ctx, request)
		return err == nil && !resp.Restart && resp.Host == currentHost
	})
	if isReady || waitErr != nil {
		return waitErr
	}
	return cmp.Or(err, NeedsNewProcess(request.Guest, resp))
}
