package ctl

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
)

// This file has the requests of ftctl suspend-mirror. While the mirroring of a guest is suspended, the guest is unprotected. A suspension
// expires unless it is renewed, so that the replica is resynced even if ftctl is killed.

const (
	// suspensionDuration is how long mirroring stays suspended if ftctl dies. While the backup program runs, ftctl renews the
	// suspension every suspensionRenewInterval.
	suspensionDuration      = 15 * time.Minute
	suspensionRenewInterval = 5 * time.Minute
	// busyGuestTimeout limits the wait for a replica that is being created or moved, or for the previous backup to finish.
	busyGuestTimeout = 30 * time.Minute
	// resumeTimeout is how long ftctl keeps trying to end a suspension, for example during a leader election.
	resumeTimeout = time.Minute
)

// errStillRuns means that a program has not exited after an interrupt. A backup program may still be using the guest's disks.
var errStillRuns = errors.New("it is still running")

// mirroring is the mirroring of one guest.
type mirroring struct {
	app     *app
	cluster Cluster
	pair    overview.PairStatus
}

// suspend suspends the mirroring for the duration d from now. A duration of 0 ends the suspension. If the request fails but may have
// taken effect, suspend resumes the mirroring.
func (m mirroring) suspend(ctx context.Context, d time.Duration) (ft.Suspension, error) {
	s, err := m.request(ctx, d)
	if err == nil || d <= 0 {
		return s, err
	}
	if !operation.IsPermanent(err) && !ft.NotApplied(err) {
		m.resume(ctx, d)
	}
	return s, err
}

// suspendDuring suspends the mirroring, runs a command, and resumes the mirroring. If the command is still running after an interrupt, the
// suspension is left to expire.
func (m mirroring) suspendDuring(ctx context.Context, command []string) error {
	err := m.runSuspended(ctx, command)
	if name := m.pair.Called(); errors.Is(err, errStillRuns) {
		return exit.New(exit.Interrupted, fmt.Sprintf("interrupted: %s is not protected; its resync starts within %v", name, suspensionDuration),
			fmt.Sprintf("when %s has exited, run %s to start the resync immediately", command[0], text.Command("ftctl suspend-mirror {} --end", name)))
	}
	if !ft.NotApplied(err) { // After any other error, the mirroring may have been suspended.
		m.resume(ctx, suspensionDuration)
	}
	return err
}

// runSuspended suspends the mirroring as soon as the guest is not busy. It then runs a command, and renews the suspension meanwhile.
func (m mirroring) runSuspended(ctx context.Context, command []string) error {
	program, until := command[0], time.Now().Add(busyGuestTimeout)
	hasWarned := false
	err := repeatWhile(ctx, operation.IsBusy, busyGuestTimeout, func() error {
		_, err := m.request(ctx, suspensionDuration)
		if operation.IsBusy(err) && !hasWarned {
			hasWarned = true
			m.app.Warn("%s is waiting, until %s at the latest: %v", program, ft.ZonedDate(until.Local()), err)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s was not run: %w", program, err)
	}
	var renewer sync.WaitGroup
	defer renewer.Wait()
	renewCtx, stop := context.WithCancel(ctx)
	defer stop()
	renewer.Go(func() {
		for clock.Sleep(renewCtx, suspensionRenewInterval) == nil {
			if _, err := m.request(renewCtx, suspensionDuration); err != nil && renewCtx.Err() == nil {
				m.app.Warn("the mirroring of %s may resume before %s has finished: %v", m.pair.Called(), program, err)
			}
		}
	})
	return m.app.runCommand(ctx, command)
}

func (m mirroring) request(ctx context.Context, d time.Duration) (ft.Suspension, error) {
	return m.cluster.Suspend(ctx, wire.SuspendRequest{Pair: m.pair.Name, ForS: int64(d / time.Second), By: m.app.o.By})
}

// resume ends a suspension, even if ctx has been cancelled. If it cannot, it warns that the suspension will expire within expiresIn.
func (m mirroring) resume(ctx context.Context, expiresIn time.Duration) {
	ctx, done := client.CleanupContext(ctx)
	defer done()
	var err error
	_, _ = pollUntil(ctx, resumeTimeout, func() bool { // The request's error says more than that of the wait.
		_, err = m.request(ctx, 0)
		return err == nil
	})
	if name := m.pair.Called(); err != nil {
		const message = "the resync of %s will start within %v, not immediately: %v; to try again, run %s"
		m.app.Warn(message, name, expiresIn, err, text.Command("ftctl suspend-mirror {} --end", name))
	}
}
