package protect

import (
	"context"
	"errors"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// DiskChange changes the block graph of a paused guest.
type DiskChange func(ctx context.Context, p *Primary, disks []ft.DiskSpec) error

// InsertQuorums is Primary.InsertQuorums as a DiskChange.
func InsertQuorums(ctx context.Context, p *Primary, disks []ft.DiskSpec) error {
	return p.InsertQuorums(ctx, disks)
}

// QuorumSteps are how a driver puts a guest's disks onto quorums, and takes them off.
type QuorumSteps struct {
	Insert, Remove DiskChange
	NoUndo         bool // neither step undoes what the other has left when it failed
}

// CheckRearrange returns QEMU's state, or an error if the guest's disks cannot be rearranged now.
func (t *Job) CheckRearrange(ctx context.Context) (State, error) {
	if err := t.p.CheckNoJob(ctx); err != nil {
		return State{}, err
	}
	return Ask(ctx, t.Session)
}

// Rearrange moves the guest's disks onto quorums, or back to where libvirt expects them. The guest is paused for the
// few milliseconds that this takes. It is resumed whatever happens, even if the agent is told to stop or libvirt
// restarts.
func (t *Job) Rearrange(ctx context.Context, insert bool, steps QuorumSteps) error {
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), CleanupWithin)
	defer cancel()
	before, err := t.CheckRearrange(ctx)
	if err != nil {
		return err
	}
	if insert {
		if err := t.p.PrepareQuorums(ctx, t.Definition.Guest().Disks); err != nil {
			t.Log.Warn().Err(err).Msg("the guest will be paused for longer while its disks are rearranged")
		}
	}
	var why error // if set, we are rolling back
	for {
		put := steps.Remove
		if insert == (why == nil) {
			put = steps.Insert
		}
		err := t.WhilePaused(ctx, before.Running, put)
		switch {
		case err == nil:
			return why
		case qmp.Answered(err) && steps.NoUndo:
			return errors.Join(err, t.p.QEMU.Resume(ctx))
		case qmp.Answered(err) && why != nil:
			return errors.Join(why, err, t.p.QEMU.Resume(ctx))
		case qmp.Answered(err):
			why = err
			continue
		}
		t.Log.Warn().Err(err).Msg("QEMU does not answer while the guest's disks are rearranged: trying again")
		if clock.Sleep(ctx, LookAgain) != nil {
			return errors.Join(why, err)
		}
		if err := t.Reconnect(ctx); err != nil {
			t.Log.Warn().Err(err).Msg("no session with QEMU")
		}
	}
}

// WhilePaused changes the guest's disks while the guest is paused.
func (t *Job) WhilePaused(ctx context.Context, runs bool, do DiskChange) error {
	p := t.p
	if runs {
		p = p.Prefetched(ctx)
		if err := p.QEMU.Stop(ctx); err != nil {
			return err
		}
	}
	began := clock.Now(ctx)
	err := do(ctx, p, t.Definition.Guest().Disks)
	if err == nil && runs {
		err = p.QEMU.Continue(ctx)
		t.Log.Info().Err(err).Dur("stood_ms", clock.Now(ctx).Sub(began)).Msg("the guest's disks were rearranged in QEMU")
	}
	return err
}
