// Package protect has the goals that begin, change and end the protection of guests.
//
// A protected guest and its replicas form a pair. A mirrored guest has copies of its disks on other hosts. A COLO guest has a running
// secondary instead, and may first need a new QEMU process, which a restart or a live migration provides.
package protect

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/replicas"
)

// Leader is the part of the leader that the goals of this package need.
type Leader interface {
	replicas.Leader
	operation.Snapshots
	move.Failovers
	Configuration(ctx context.Context) (wire.Configuration, error)
	ProtectAll(ctx context.Context, r wire.ProtectAllRequest) (wire.ProtectAll, error)
	Preflight(ctx context.Context, r wire.PreflightRequest) (ft.Preflight, error)
	ChangeProtection(ctx context.Context, r wire.ProtectRequest) (wire.OperationResponse, error)
	ChangeRules(ctx context.Context, r wire.RuleRequest) (wire.RuleChanged, error)
	Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error)
}

// Protect is the goal of giving guests a desired protection. Whatever it does not mention stays as it was requested before. Several
// guests are handled one after another, until the first failure.
type Protect struct {
	operation.Scope
	// Request has the kind, the hosts, the start order and the other settings. Spec has the number of replicas.
	Request wire.ProtectRequest `json:"request"`
	Spec    ft.ReplicaSpec      `json:"spec,omitzero"`
	// Migrate says how the guest gets a new QEMU process, if it needs one. It is nil if the guest must not be migrated.
	Migrate *wire.MigrateSpec `json:"migrate,omitempty"`
	// Move moves an existing replica to Spec.Host.
	Move bool `json:"move,omitempty"`
	// Repairs also replaces a lost replica now, as ftctl does. Otherwise only a difference from the earlier requests is a reason to copy.
	Repairs bool `json:"repairs,omitempty"`
	// NoClients has the guests for which the operator has stated that no client needs their addresses.
	NoClients []operation.Guest `json:"no_clients,omitempty"`
	// Rule is the pattern of the standing rule that has submitted the goal.
	Rule string `json:"rule,omitempty"`

	// Preview is set by the preview of a goal with one guest.
	Preview Preview `json:"-"`

	work     replicas.Work
	progress []*progress // progress has an entry for each guest, from the first plan on.
}

// progress is what a run has done for one guest.
type progress struct {
	*replicas.Guest
	finder
	hasOptions, hasMigrated bool
	// unshown is what the plans have found to be in place already. It is shown before the next step, so that the results are in order.
	unshown Report
}

func (g *Protect) String() string {
	line := "protect " + g.Names()
	switch {
	case g.Move:
		return fmt.Sprintf("move a replica of %s to %s", g.Names(), g.Spec.Host)
	case g.Spec.Count > 0:
		line += " with " + phrase.Count(g.Spec.Count, "replica")
	}
	if g.Spec.Host != "" {
		line += " on " + string(g.Spec.Host)
	}
	return line
}

// Action implements operation.Goal.
func (g *Protect) Action() string { return operation.ActionProtect }

// Plan is the goal's operation.Planner.
func (g *Protect) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	for _, guest := range g.Guests[len(g.progress):] {
		g.progress = append(g.progress, &progress{Guest: g.work.Add(s, &replicas.Guest{Ref: guest, Spec: g.Spec})})
	}
	g.work.IsOfRule = g.Rule != ""
	for _, done := range g.progress {
		if done.HasEnded || s.HasFinished(done.Ref) || !s.Holds(done.Ref) {
			continue
		}
		plan := guestPlan{progress: done, goal: g, leader: l, state: s, effect: &e}
		err := plan.addSteps(ctx)
		if err != nil && s.Phase != operation.Running {
			return e, err
		} else if err != nil {
			plan.add(operation.Failing(done.Ref, err))
		}
		if s.Phase == operation.Running && len(e.Steps) > 0 {
			break
		}
	}
	g.work.HandleCancellation(l, s, &e)
	e.Finish = g.finish
	return e, nil
}

// showUnshown shows what the plans have found to be in place already.
func (g *Protect) showUnshown(r *operation.Run) {
	for _, done := range g.progress {
		done.unshown.show(r, done.Ref)
		done.unshown = Report{}
	}
}

// finish reports the remaining guests. A newer request for one guest does not end the work on the others, but it is the result.
func (g *Protect) finish(_ context.Context, r *operation.Run) error {
	g.showUnshown(r)
	g.work.RecordRest(r)
	if results := r.Saved.Results; len(g.Guests) == 1 && len(results) == 1 && !r.IsEnding() {
		r.Summarize(results[0].Text)
	}
	isTaken := func(done *progress) bool { return !done.HasEnded && !r.Holds(done.Ref) && !r.HasFinished(done.Ref) }
	if i := slices.IndexFunc(g.progress, isTaken); i >= 0 {
		return operation.LeftAlone(g.progress[i].Ref)
	}
	return nil
}
