package ctl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// What commands say beforehand about a guest's snapshots and backups. Each note is a sentence about one guest.

// jobWithin limits the wait for a backup or another job of libvirt: a blockcopy that nobody pivots never ends.
const jobWithin = 12 * time.Hour

// note tells people something about a guest, also if the command is otherwise quiet.
func (a *app) note(guest string, notes ...string) error {
	for _, n := range notes {
		if a.noted != nil {
			a.noted("%s: %s", guest, n)
		} else if err := tellf(a.people(), "%s: %s\n", guest, n); err != nil {
			return fmt.Errorf("write what changes: %w", err)
		}
	}
	return nil
}

// staysBehind says what the guest of a pair leaves on its host when it moves or is failed over, as last reported.
func staysBehind(p ft.PairLine) []string {
	switch {
	case p.Protection == nil:
		return nil
	case p.Primary == nil: // it is shut off
		return p.Protection.LeftOn("its old host")
	}
	return p.Protection.LeftOn(p.Primary.Host)
}

// noteSwitch says what a guest leaves behind if it is switched now.
func (a *app) noteSwitch(ctx context.Context, cl Cluster, p ft.PairLine, dry bool) error {
	v := ownedNow(ctx, cl, p)
	if v.Protection != nil {
		p.Protection = v.Protection
	}
	notes := staysBehind(p)
	if dry && v.Job != "" {
		notes = append(notes, "the switch would wait for the end of "+v.Job)
	}
	return a.note(p.Name, notes...)
}

// ownedNow asks for the job, snapshots and checkpoints of a mirrored guest. Without an answer it returns none: the guest's host
// refuses what would break a job.
func ownedNow(ctx context.Context, cl Cluster, p ft.PairLine) wire.FailoverView {
	if p.Mechanism != ft.MechanismMirror {
		return wire.FailoverView{}
	}
	v, err := cl.FailoverStatus(ctx, p.Name)
	if err != nil {
		return wire.FailoverView{}
	}
	return v
}

// pastJob waits until libvirt has no job for a guest, such as a backup, and reports whether it had one.
func (a *app) pastJob(ctx context.Context, cl Cluster, p ft.PairLine) (waited bool, err error) {
	for began, told := time.Now(), ""; ; {
		job := ownedNow(ctx, cl, p).Job
		switch {
		case job == "":
			return told != "", ctx.Err()
		case time.Since(began) > jobWithin:
			return true, ft.BusyWith(p.Name, job)
		case job != told:
			told = job
			if err := a.note(p.Name, "waiting for the end of "+job); err != nil {
				return true, err
			}
		}
		if err := sleep(ctx, lookAgain); err != nil {
			return true, err
		}
	}
}

// jobsMax is how often a switch is tried again because a job began in the last moment.
const jobsMax = 5

// tradeWhenIdle switches a guest when it has no job. If one begins meanwhile, the leader or the guest's host refuses.
func (a *app) tradeWhenIdle(ctx context.Context, cl Cluster, p ft.PairLine) (v wire.FailoverView, err error) {
	if _, err := a.pastJob(ctx, cl, p); err != nil {
		return v, err
	}
	afterJob := false // the host may answer the next attempt with the refusal that the job has caused
	for range jobsMax {
		if v, err = a.tradeOne(ctx, cl, p); err == nil || ctx.Err() != nil {
			break
		}
		no := new(ft.Refusal)
		busy := errors.As(err, &no) && no.Code == ft.RefusedBusy
		if f := v.Record.Failover; !busy && (f == nil || f.Phase != ft.FailoverFailed) {
			break // it may have moved
		}
		waited, err := a.pastJob(ctx, cl, p)
		if err != nil {
			return v, err
		}
		if !waited && !busy && !afterJob {
			break
		}
		afterJob = waited
		pastResync(ctx, cl, p)
	}
	return v, err
}

// resyncWithin limits the wait in pastResync. It covers the leader's longest delay before it repeats an order.
const resyncWithin = 3 * time.Minute

// pastResync waits until a guest is protected again. A switch that is cancelled while it sends the memory ends the replica's QEMU.
func pastResync(ctx context.Context, cl Cluster, p ft.PairLine) {
	for began := time.Now(); time.Since(began) < resyncWithin; {
		if is := ownedNow(ctx, cl, p).Protection; is == nil || is.State == ft.ProtectionProtected || sleep(ctx, lookAgain) != nil {
			return
		}
	}
}

// leftOn says what becomes of the snapshots and checkpoints that a guest has left on a host when its replica there is removed.
func leftOn(p ft.PairLine, host ft.HostID) (notes []string) {
	if p.Protection == nil || p.Protection.Left[host] == nil {
		return nil
	}
	left := p.Protection.Left[host]
	if left.Snapshots.Count > 0 {
		notes = append(notes, fmt.Sprintf("its images on %s are kept, because they have its snapshots (%v), which libvirt forgets: their descriptions are saved beside them; "+
			"rename or delete them before it gets a replica there again", host, left.Snapshots))
	}
	if left.Checkpoints.Count > 0 {
		notes = append(notes, fmt.Sprintf("its backup checkpoints on %s (%v) are deleted: that chain of backups cannot be continued", host, left.Checkpoints))
	}
	return notes
}

// noteRemovals says what a plan does to the snapshots and checkpoints in the replicas that it removes. cl is nil for a plan from a
// snapshot of the cluster.
func (a *app) noteRemovals(ctx context.Context, cl Cluster, plan ft.Plan) error {
	if cl == nil || len(plan.Moves) == 0 {
		return nil
	}
	s, err := cl.Status(ctx)
	if err != nil {
		return nil //nolint:nilerr // the hosts keep the images all the same, and starting the plan reports the error
	}
	for _, p := range s.Pairs {
		i := slices.IndexFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == p.Name && !m.Unpaired })
		if i >= 0 {
			if err := a.noteRemoval(p, plan.Moves[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// noteRemoval is noteRemovals for one move. A move from no host removes the outdated replica; the zero Move ends the pair.
func (a *app) noteRemoval(p ft.PairLine, m ft.Move) error {
	return a.note(p.Name, removalNotes(p, m)...)
}

func removalNotes(p ft.PairLine, m ft.Move) (notes []string) {
	if p.Protection == nil {
		return nil
	}
	for _, h := range inOrder(slices.Collect(maps.Keys(p.Protection.Left))) {
		if h == m.To {
			notes = append(notes, unlessReused(p, h)...)
		} else if h == m.From || m.From == "" {
			notes = append(notes, leftOn(p, h)...)
		}
	}
	return notes
}

// unlessReused is leftOn for a host that may get the guest's next replica. Only that host can tell whether its images fit.
func unlessReused(p ft.PairLine, host ft.HostID) []string {
	notes := leftOn(p, host)
	for i := range notes {
		notes[i] = fmt.Sprintf("unless its old replica on %s can be resynced, %s", host, notes[i])
	}
	return notes
}

// newReplicaNotes says what a new replica does to the snapshots and checkpoints in a pair's old ones, before there is a plan. to
// is the host that it is wanted on; empty: any.
func newReplicaNotes(s ft.Status, pair string, to ft.HostID) (notes []string) {
	i := slices.IndexFunc(s.Pairs, func(p ft.PairLine) bool { return p.Name == pair })
	if i < 0 || s.Pairs[i].Protection == nil || s.Pairs[i].Secondary != nil {
		return nil
	}
	if to != "" {
		return removalNotes(s.Pairs[i], ft.Move{To: to})
	}
	for _, h := range inOrder(slices.Collect(maps.Keys(s.Pairs[i].Protection.Left))) {
		notes = append(notes, unlessReused(s.Pairs[i], h)...)
	}
	return notes
}

// noteEmptying says what becomes of a guest's snapshots and checkpoints when these hosts are emptied: a guest leaves them behind, and
// the replica that has them is removed.
func (a *app) noteEmptying(p ft.PairLine, hosts []ft.HostID) error {
	if p.Protection == nil || p.Primary == nil || p.Secondary == nil {
		return nil
	}
	var notes []string
	if at := p.Primary.Host; slices.Contains(hosts, at) {
		then := ft.PairLine{Protection: &ft.PairProtection{Left: map[ft.HostID]*ft.RestorePoints{at: p.Protection.RestorePoints}}}
		notes = leftOn(then, at)
	}
	if slices.Contains(hosts, p.Secondary.Host) {
		notes = append(notes, leftOn(p, p.Secondary.Host)...)
	}
	return a.note(p.Name, notes...)
}
