package control

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/archives"
	"ftagent/internal/monitor/bootlog"
)

// A test boot starts a guest from one of its replicas, without disturbing the running guest, to prove that the replica can
// boot. This file runs test boots on the schedule that verify.boot_every sets, and stores each guest's latest outcome in the
// ledger, the replicated cluster state.

const (
	// bootCheckInterval is how often the leader checks whether a test boot is due.
	bootCheckInterval = 5 * time.Second
	// bootGrace is how much longer than verify.boot_wait a test boot may take in total.
	bootGrace = 5 * time.Minute
)

// scheduleBoots runs the scheduled test boots of replicas while this host leads, one at a time in the whole cluster. It returns
// when ctx ends.
func (l *Controller) scheduleBoots(ctx context.Context) error {
	for clock.Sleep(ctx, bootCheckInterval) == nil {
		settings := l.cfg().Verify
		if settings.BootEvery == 0 {
			continue
		}
		schedule := leader.Verify{Every: settings.BootEvery, Windows: settings.Windows}
		committed := l.Voter.Ledger()
		// Held is the reason why the leader is starting no new work, if there is one.
		if !l.Leading() || !l.Newest().HoldReason.IsZero() {
			continue
		}
		v := l.View()
		for _, due := range archives.BootsDue(time.Now(), schedule, &v, committed.ArchiveReports.TestBoots) {
			err := l.bootAndRecord(ctx, due)
			if err == nil {
				break
			}
			l.log.Debug().Err(err).Str("pair", due.Pair).Msg("a scheduled test boot is postponed")
		}
	}
	return nil
}

// bootAndRecord runs one test boot, saves its log on this host, and commits its outcome to the ledger. The same entry drops the
// outcomes of guests that are no longer protected. It returns an error if the test says nothing about the replica, or its
// outcome is not committed. A refusal for lack of capacity counts as a failed boot.
func (l *Controller) bootAndRecord(ctx context.Context, due archives.DueBoot) error {
	began := time.Now()
	result, err := l.runTestBoot(ctx, due)
	if refusal, ok := errors.AsType[*ft.Refusal](err); ok && refusal.Code == ft.RefusedCapacity {
		result = wire.TestBoot{Result: wire.TestBootFailed, Error: refusal.Detail}
		err = nil
	}
	if err != nil {
		return err
	}
	record, err := bootlog.Dir(filepath.Join(l.cfg().Cluster.DataDir, "test-boots", filepath.Base(due.UUID))).Add(began, due.Of(), result)
	if err != nil {
		l.log.Error().Err(err).Str("pair", due.Pair).Msg("the record of a test boot was not saved")
	} else {
		record.File = string(l.Host) + ":" + record.File
	}
	changes := map[string]*ft.TestBootOutcome{due.UUID: &record}
	protected := l.View().Protected
	for uuid := range l.Voter.Ledger().ArchiveReports.TestBoots {
		if !slices.ContainsFunc(protected, func(p ft.PairView) bool { return p.UUID == uuid }) {
			// A nil value deletes the outcome.
			changes[uuid] = nil
		}
	}
	return l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, ArchiveReports: ledger.ArchiveReports{TestBoots: changes}})
}

// runTestBoot starts a test boot, and polls its host until the test has ended.
func (l *Controller) runTestBoot(ctx context.Context, due archives.DueBoot) (wire.TestBoot, error) {
	wait := l.cfg().Verify.BootWait
	ctx, cancel := context.WithTimeout(ctx, wait+bootGrace)
	defer cancel()
	result, err := l.API().StartTestBoot(ctx, wire.TestBootRequest{Pair: due.Pair, Replica: due.Host, WaitS: int64(wait.Seconds()), Reason: "verify.boot_every"})
	for err == nil && result.Result == wire.TestBootRunning {
		if err = clock.Sleep(ctx, time.Second); err == nil {
			result, err = l.API().TestBootOn(ctx, due.Host)
		}
	}
	if err == nil && result.Pair != due.Pair {
		err = errors.New("another test boot has replaced its result")
	}
	return result, err
}
