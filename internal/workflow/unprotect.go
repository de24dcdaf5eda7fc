package workflow

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/text"
	"ftagent/internal/wire"
)

// Unprotect removes the secondary of a pair, and makes its primary an ordinary guest. s is the present status.
func (r *Runner) Unprotect(ctx context.Context, s ft.Status, pair string) error {
	noPair := func(detail string) error {
		return r.Report.Result(map[string]string{"unprotected": pair}, pair+" is not a pair"+detail)
	}
	p := PairOf(s, pair)
	if p == nil {
		if meant := text.Nearest(pair, PairNames(s)); meant != "" {
			return noPair(": did you mean " + meant + "?")
		}
		return noPair(" (already)")
	}
	plan, err := r.PlanUnprotect(ctx, *p)
	if err != nil {
		return err
	}
	if _, err := r.awaitJob(ctx, *p); err != nil { // its disks cannot leave the quorums under a job
		return err
	}
	if len(plan.Moves) > 0 {
		r.Report.ShowPlan(plan, s.Hosts, nil)
		return r.Execute(ctx, plan)
	}
	r.NoteRemoval(*p, ft.Move{})
	if err := r.Cluster.UnsetPair(ctx, pair); err != nil { // there is no secondary, only metadata
		return err
	}
	return noPair(" any more; its guest keeps running")
}

// PlanUnprotect returns the plan that removes the secondary of a pair.
func (r *Runner) PlanUnprotect(ctx context.Context, p ft.PairLine) (ft.Plan, error) {
	plan, err := r.proposeSettled(ctx, wire.PlanRequest{Unprotect: p.Name})
	if err == nil {
		r.NoteRestarts(p)
	}
	return plan, err
}

// NoteRestarts names the guests that must be restarted after their pairs have ended.
func (r *Runner) NoteRestarts(pairs ...ft.PairLine) {
	var names []string
	for _, p := range pairs {
		if p.Protection != nil && p.Protection.RestartAfter {
			names = append(names, p.Name)
		}
	}
	if len(names) > 0 {
		r.Report.Say("Afterwards, shut down and start %s: until then libvirt does not know the disk, because an earlier version of ftagent made the pair.", strings.Join(names, ", "))
	}
}

// UnprotectAll ends pairs one after the other, and returns those that are left because of an error or an interrupt.
func (r *Runner) UnprotectAll(ctx context.Context, pairs []ft.PairLine) []ft.PairLine {
	left := []ft.PairLine{}
	for i, p := range pairs {
		switch err := r.unprotectSilently(ctx, p); {
		case ctx.Err() != nil:
			return append(left, pairs[i:]...)
		case err != nil:
			left = append(left, p)
			r.Report.Say("%s is still a pair: %v", p.Name, err)
		default:
			r.Report.Say("%s is an ordinary guest again (%d of %d)", p.Name, i+1, len(pairs))
		}
	}
	return left
}

// unprotectSilently ends a pair. It waits for a backup, for hosts that have just come or gone, and for a plan that is about
// to end.
func (r *Runner) unprotectSilently(ctx context.Context, p ft.PairLine) error {
	if _, err := r.awaitJob(ctx, p); err != nil {
		return err
	}
	plan, err := retry(ctx, pollFast, settlesWithin, refused, func() (ft.Plan, error) {
		plan, err := r.Propose(ctx, wire.PlanRequest{Unprotect: p.Name})
		if err == nil && len(plan.Moves) > 0 {
			err = r.Cluster.Apply(ctx, plan.ID, wire.ApplyRequest{By: r.By})
		}
		return plan, err
	})
	if err != nil {
		return err
	}
	if len(plan.Moves) == 0 { // there is no secondary, only metadata
		return r.Cluster.UnsetPair(ctx, p.Name)
	}
	v, err := r.Follow(ctx, plan.ID, silent{})
	if err != nil {
		return err
	}
	for _, m := range v.Run.Moves {
		if m.Phase != ft.MoveDone {
			return errors.New(cmp.Or(m.Detail, m.Code, "plan "+plan.ID+" was cancelled"))
		}
	}
	return nil
}
