package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/roster"
)

const notAnyMore = " is not protected any more; it keeps running"

// Unprotect carries out the plan of PlanUnprotect, which has been confirmed: the primary becomes an ordinary guest.
func (r *Runner) Unprotect(ctx context.Context, p ft.PairLine, plan ft.Plan) error {
	if _, err := r.awaitJob(ctx, p); err != nil { // its disks cannot leave the quorums under a job
		return err
	}
	if len(plan.Moves) > 0 {
		return r.start(ctx, plan)
	}
	if err := r.Cluster.UnsetPair(ctx, p.Name); err != nil {
		return err
	}
	if p.Primary == nil {
		return r.Report.Result(Unprotected(p.Name), p.Called()+" is not protected any more")
	}
	return r.Report.Result(Unprotected(p.Name), p.Called()+notAnyMore)
}

// EndsBesidePlan reports whether a pair is ended by UnsetPair, after this answer to its own plan: another plan runs, and may copy for hours.
func EndsBesidePlan(p ft.PairLine, answer error) bool {
	return ft.CauseOf(answer) == ft.CauseInPlan && p.Mechanism.Has(ft.DiskReplica)
}

// Unprotected is what programs get if a guest is in no pair, and no plan was needed for that.
func Unprotected(name string) any { return map[string]string{"unprotected": name} }

// Deleted says what the end of a pair deletes.
func Deleted(p ft.PairLine) string {
	switch {
	case p.Secondary == nil:
		return fmt.Sprintf("the protection of %s, and any outdated replica with its disks", p.Called())
	case len(p.Others) > 0 && sharesDisks(p):
		return fmt.Sprintf("the definitions of %s on %s, which have no disks of their own", p.Called(), phrase.SomeHosts(roster.SetOf(&p).Hosts()))
	case len(p.Others) > 0:
		return fmt.Sprintf("the replicas of %s on %s, with their disks", p.Called(), phrase.SomeHosts(roster.SetOf(&p).Hosts()))
	case sharesDisks(p):
		return fmt.Sprintf("the second definition of %s on %s, which has no disks of its own", p.Called(), p.Secondary.Host)
	}
	return fmt.Sprintf("the replica of %s on %s, with its disks", p.Called(), p.Secondary.Host)
}

// NoteUnprotect says what the end of a pair leaves behind.
func (r *Runner) NoteUnprotect(ctx context.Context, s ft.Status, p ft.PairLine) {
	r.NoteRemoval(p, ft.Move{})
	r.NoteUnreachable(ctx, s, p)
}

// NoteUnreachable names the replicas that cannot be deleted with their pairs, because their hosts do not answer.
func (r *Runner) NoteUnreachable(ctx context.Context, s ft.Status, pairs ...ft.PairLine) {
	now, _ := r.Cluster.Snapshot(ctx) // without it, outdated replicas are not named
	at, alive := map[string][]ft.HostID{}, map[ft.HostID]bool{}
	for i := range now.Pairs {
		at[now.Pairs[i].Name] = now.Pairs[i].Formers()
	}
	for i := range s.Hosts {
		alive[s.Hosts[i].Name] = s.Hosts[i].State == ft.StateAlive
	}
	for _, p := range pairs {
		for _, host := range slices.Compact(phrase.InOrder(slices.Concat(at[p.Name], roster.SetOf(&p).Hosts()))) {
			if is, known := alive[host]; known && !is {
				r.Note(p.Called(), fmt.Sprintf("%s does not answer, so the replica there is not deleted. It has the guest's data, so delete it when the host is back", host))
			}
		}
	}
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
			names = append(names, p.Called())
		}
	}
	if len(names) > 0 {
		r.Report.Say("Afterwards, shut down and start %s: until then libvirt does not know the disk, because an earlier version of ftagent protected it.", strings.Join(names, ", "))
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
			r.Report.Say("%s is still protected: %v", p.Called(), err)
		default:
			r.Report.Say("%s is an ordinary guest again (%d of %d)", p.Called(), i+1, len(pairs))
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
		if EndsBesidePlan(p, err) {
			return ft.Plan{}, nil
		}
		return plan, err
	})
	if err != nil {
		return err
	}
	if len(plan.Moves) == 0 {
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
