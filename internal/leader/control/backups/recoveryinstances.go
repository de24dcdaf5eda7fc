package backups

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/leader/archives"
)

// A recovery instance is a guest that was started from a restore point on an archive, which is a backup server. The leader asks
// each archive for its recovery instances at recoveryPollInterval. It uses recoveryFastPollInterval while one of them is
// running, or keeps the original guest from starting.
const (
	recoveryPollInterval     = 15 * time.Second
	recoveryFastPollInterval = time.Second
)

// WatchRecoveryInstances keeps the ledger's list of recovery instances up to date while this host leads, until ctx ends. The
// list keeps the cluster from starting a guest that an archive has run in its place.
func (a *Archives) WatchRecoveryInstances(ctx context.Context) error {
	var lastAskedAt, leaderSeenAt time.Time
	for clock.Sleep(ctx, recoveryFastPollInterval) == nil {
		if a.Leadership().Leader != "" {
			leaderSeenAt = cmp.Or(leaderSeenAt, time.Now())
		}
		if !a.core.Leading() {
			// Once the cluster has had a leader for a full interval, that leader has asked the archives.
			leaderHasAsked := !leaderSeenAt.IsZero() && time.Since(leaderSeenAt) > recoveryPollInterval
			if leaderHasAsked {
				a.core.RecordArchivesAsked()
			}
			continue
		}
		isDue := time.Since(lastAskedAt) >= recoveryPollInterval
		var all sync.WaitGroup
		for name, archive := range a.Voter.Ledger().ArchiveReports.Archives {
			if isDue || slices.ContainsFunc(archive.RecoveryInstances, func(t ft.RecoveryInstance) bool { return t.Running || !t.Rivalled }) {
				all.Go(func() { a.RecordRecoveryInstances(ctx, name) })
			}
		}
		all.Wait()
		if isDue {
			lastAskedAt = time.Now()
			a.core.RecordArchivesAsked()
		}
	}
	return nil
}

// RecordRecoveryInstances asks one archive for its recovery instances, and writes any change to the ledger. If the archive does
// not answer, the instances that are already known stay listed.
func (a *Archives) RecordRecoveryInstances(ctx context.Context, name string) {
	reported, err := a.queryRecoveryInstances(ctx, name)
	if err := a.writing.Acquire(ctx, 1); err != nil {
		return
	}
	defer a.writing.Release(1)
	stored := a.Voter.Ledger().ArchiveReports.Archives[name]
	if stored == nil {
		return
	}
	record := *stored
	if err == nil {
		record.RecoveryInstances = archives.RecoveryInstancesToKeep(new(a.Voter.Ledger()), reported, stored.Opened)
	}
	if len(record.RecoveryInstances) > 0 {
		record.RecoveryInstances = archives.WithRivals(record.RecoveryInstances, stored.RecoveryInstances, new(a.core.View()))
	}
	if slices.Equal(record.RecoveryInstances, stored.RecoveryInstances) {
		return
	}
	if err := a.core.Write(ctx, archiveEntry(name, &record)); err != nil {
		a.log.Warn().Err(err).Str("archive", name).Msg("could not store the recovery instances of an archive in the cluster state")
	}
}
