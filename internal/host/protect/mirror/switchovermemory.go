package mirror

import (
	"cmp"
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/switching"
	"ftagent/internal/machine/qmp"
)

// This file copies a guest's memory into its replica's QEMU in a switchover, with QEMU's live migration. If the copy is
// aborted, the replica's QEMU exits, and the replica needs a resync. So the copy is never aborted for a guest whose own disk
// has failed, because the replica has its only current data.

// pollMemoryEvery is how often the migration is polled, in addition to QEMU's events.
const pollMemoryEvery = 50 * time.Millisecond

// cancelledSwitchover is the ID of the most recent switchover of the guest that an operator has cancelled.
type cancelledSwitchover string

// CancelSwitch makes a switchover end with a refusal, unless all of the guest's memory has already been sent. It does not wait
// for that.
func (d *Driver) CancelSwitch(ref wire.SecondaryRef) {
	memoryOf(d.Workers, ref.UUID).cancelledSwitchover.Set(cancelledSwitchover(ref.Order))
}

// SwitchProgress returns how much of a guest's memory has been sent, or nil if none is being sent.
func (d *Driver) SwitchProgress(uuid string) *ft.SwitchoverProgress {
	return memoryOf(d.Workers, uuid).switchover.Get()
}

// MayBeSendingMemory reports whether a guest's QEMU may be sending the last of its memory, within the pause that the switchover has
// allowed. QEMU does not answer during that pause, which can last for minutes if the guest's own disk has failed.
func (d *Driver) MayBeSendingMemory(now time.Time, uuid string) bool {
	return now.Before(memoryOf(d.Workers, uuid).lastCopyEndsBy.Get())
}

// mayGiveUp reports whether the memory copy may be aborted, which it may not if the guest's own disk has failed. It queries
// QEMU as well as the metadata, because nothing records a disk failure during a switchover. If QEMU does not answer, it is
// sending no memory either, so the copy may be aborted.
func (s *switchover) mayGiveUp(ctx context.Context) bool {
	if s.Metadata.Replication.LocalDiskFailure != "" {
		return false
	}
	if run, err := s.primary.QEMU.QueryStatus(ctx); err == nil && run.State == qmp.RunIOError {
		return false
	}
	if s.request.OldDisksOutdated { // The failed writes in QEMU's counters happened before the switchover, so they show no new failure.
		return true
	}
	failed, err := s.primary.writesFailed(ctx, s.disks)
	return err != nil || !failed
}

// checkNotCancelled returns a refusal if an operator has cancelled this switchover and it may still be aborted.
func (s *switchover) checkNotCancelled(ctx context.Context) error {
	id := memoryOf(s.Workers, s.request.UUID).cancelledSwitchover.Get()
	if id == "" || string(id) != s.leaderRequest.Order || !s.mayGiveUp(ctx) {
		return nil
	}
	return protect.Refuse(ft.RefusedAborted, "its switchover was cancelled")
}

// copyMemory starts the migration and returns when QEMU has sent all of the guest's memory. It adjusts the allowed pause as the
// migration proceeds, and fails if the migration does not converge.
func (s *switchover) copyMemory(ctx context.Context, link protect.Link) error {
	if err := s.checkNotCancelled(ctx); err != nil {
		return err
	}
	convergence := switching.NewConvergence(clock.Now(ctx), s.Settings, s.Workers.Guest(s.request.UUID), s.Metadata.Migration)
	if err := s.primary.startSending(ctx, s.Order.Move.To, link, convergence); err != nil {
		return err
	}
	defer memoryOf(s.Workers, s.request.UUID).switchover.Forget()
	for stall, allowedPause := (protect.Stall{After: convergence.Timeout.Stall}), convergence.PauseIn(1); ; {
		migration, err := s.primary.QEMU.QueryMigrate(ctx)
		if err != nil || migration.Status == qmp.MigrationCompleted {
			return err
		}
		memoryOf(s.Workers, s.request.UUID).switchover.Set(convergence.Progress(clock.Now(ctx), migration))
		if err := s.checkSending(ctx, migration, &stall); err != nil {
			return err
		}
		pause := convergence.PauseIn(migration.RAM.Passes)
		if err := convergence.Check(clock.Now(ctx), migration); err != nil {
			if s.mayGiveUp(ctx) {
				return err
			}
			pause = switching.AnyPause
		}
		memoryOf(s.Workers, s.request.UUID).lastCopyEndsBy.Set(clock.Now(ctx).Add(pause))
		if pause != allowedPause {
			allowedPause = pause
			if err := qmp.IgnoreRefusal(s.primary.QEMU.MigrateSetParameters(ctx, qmp.Parameters{DowntimeLimit: &pause})); err != nil {
				return err
			}
		}
		if err := s.AwaitEvent(ctx, pollMemoryEvery, qmp.EventMigration); err != nil {
			return err
		}
	}
}

// checkSending returns why an incomplete memory copy must not continue, or nil.
func (s *switchover) checkSending(ctx context.Context, migration qmp.Migration, stall *protect.Stall) error {
	// QEMU cannot hand over a disk that has a block job, and gives no reason when a migration fails because of one.
	if err := s.primary.CheckNoJob(ctx); err != nil {
		return err
	}
	if err := s.checkRequired(ctx); err != nil {
		return err
	}
	if !qmp.Sending(migration.Status) {
		return protect.Refuse(ft.RefusedMigration, "its memory transfer ended with the status %s (%s)", migration.Status, cmp.Or(migration.Error, "see QEMU's log"))
	}
	if stall.Stalled(clock.Now(ctx), float64(migration.RAM.Transferred)) {
		return protect.Refuse(ft.RefusedStalled, "its memory transfer has made no progress for %v", stall.After)
	}
	return s.checkNotCancelled(ctx)
}
