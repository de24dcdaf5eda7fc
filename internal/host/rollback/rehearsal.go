package rollback

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/stream"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/bootlog"
)

// Each guest of a rehearsal is restored as a new guest by its own job. The job is done only when the guest is up, so the
// operation, which restores one guest after another, starts them in their order.

// rehearse starts a guest of a rehearsal, waits until it is up, and has the archive record the result.
func (j *job) rehearse(ctx context.Context) error {
	guest, err := definition.Read(j.Plan.Restored)
	if err != nil {
		return err
	}
	if err := j.startSwitch(ctx, guest); err != nil {
		return fmt.Errorf("the rehearsal's network was not started (%w)", err)
	}
	if err := j.retry(ctx, downRetryTimeout, j.startGuest); err != nil {
		return err
	}
	hasAgent := guest.HasGuestAgent()
	j.Boot, err = bootlog.Await(ctx, j.Accepted.Rehearsal.Wait(hasAgent), hasAgent, func() (responds bool, err error) {
		g, err := j.guest(ctx)
		if err == nil && g.State != ft.GuestRunning {
			err = fmt.Errorf("the guest has stopped, and is %s", g.State)
		}
		if err == nil && hasAgent {
			responds, _ = j.o.Libvirt.PingGuestAgent(ctx, j.UUID) // If the guest has stopped, the next probe reports that.
		}
		return responds, err
	})
	if err == nil {
		j.recordRehearsal(ctx, "")
	}
	return err
}

// startSwitch starts the switch of the rehearsal, unless an earlier guest of the same rehearsal has done so.
func (j *job) startSwitch(ctx context.Context, guest definition.Original) error {
	member := j.Accepted.Rehearsal
	doc, err := guest.Switch(member.AllPorts)
	if err != nil {
		return err
	}
	if member.FirstPort == 0 { // A switch is left over if the guests of an earlier rehearsal were removed with virsh.
		if err := j.o.Libvirt.Destroy(ctx, ft.RehearsalSwitchUUID); err != nil {
			return err
		}
	}
	return j.o.Libvirt.StartTemporary(ctx, ft.RehearsalSwitchUUID, doc)
}

// recordingFailure returns work that also has the archive record a failed rehearsal if the job halts.
func (j *job) recordingFailure(work func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		work(ctx)
		if j.Accepted.Rehearsal != nil && j.Halted && ctx.Err() == nil {
			j.Boot = wire.TestBootFailed
			j.recordRehearsal(context.WithoutCancel(ctx), j.Error)
		}
	}
}

// recordRehearsal sends the guest's result to the archive, which keeps it with the original's restore points.
func (j *job) recordRehearsal(ctx context.Context, failure string) {
	ctx, cancel := context.WithTimeout(ctx, estimateTimeout)
	defer cancel()
	if err := j.askArchive(ctx, stream.HostRequest{Task: stream.Rehearsed, Result: j.Boot, Failure: failure}, new(any)); err != nil {
		j.Notes = append(slices.Clip(j.Notes), fmt.Sprintf("the archive has not recorded the rehearsal (%v)", err))
	}
}
