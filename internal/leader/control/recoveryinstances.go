package control

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// A recovery instance is a guest that was started from a restore point on an archive, which is a backup server. The leader asks
// each archive for its recovery instances at recoveryPollInterval. It uses recoveryFastPollInterval while one of them is
// running, or keeps the original guest from starting.
const (
	recoveryPollInterval     = 15 * time.Second
	recoveryFastPollInterval = time.Second
)

// watchRecoveryInstances keeps the ledger's list of recovery instances up to date while this host leads, until ctx ends. The
// list keeps the cluster from starting a guest that an archive has run in its place.
func (l *Controller) watchRecoveryInstances(ctx context.Context) error {
	var lastAskedAt, leaderSeenAt time.Time
	for clock.Sleep(ctx, recoveryFastPollInterval) == nil {
		if l.Leadership().Leader != "" {
			leaderSeenAt = cmp.Or(leaderSeenAt, time.Now())
		}
		if !l.Leading() {
			// Once the cluster has had a leader for a full interval, that leader has asked the archives.
			leaderHasAsked := !leaderSeenAt.IsZero() && time.Since(leaderSeenAt) > recoveryPollInterval
			l.knowsRecoveryInstances.CompareAndSwap(false, leaderHasAsked)
			continue
		}
		isDue := time.Since(lastAskedAt) >= recoveryPollInterval
		var all sync.WaitGroup
		for name, archive := range l.Voter.Ledger().ArchiveReports.Archives {
			if isDue || slices.ContainsFunc(archive.RecoveryInstances, func(t ft.RecoveryInstance) bool { return t.Running || !t.Rivalled }) {
				all.Go(func() { l.recordRecoveryInstances(ctx, name) })
			}
		}
		all.Wait()
		if isDue {
			lastAskedAt = time.Now()
			l.knowsRecoveryInstances.Store(true)
		}
	}
	return nil
}

// recordRecoveryInstances asks one archive for its recovery instances, and writes any change to the ledger. If the archive does
// not answer, the instances that are already known stay listed.
func (l *Controller) recordRecoveryInstances(ctx context.Context, name string) {
	reported, err := l.queryRecoveryInstances(ctx, name)
	if err := l.archives.writing.Acquire(ctx, 1); err != nil {
		return
	}
	defer l.archives.writing.Release(1)
	stored := l.Voter.Ledger().ArchiveReports.Archives[name]
	if stored == nil {
		return
	}
	record := *stored
	if err == nil {
		record.RecoveryInstances = leader.RecoveryInstancesToKeep(new(l.Voter.Ledger()), reported, stored.Opened)
	}
	if len(record.RecoveryInstances) > 0 {
		record.RecoveryInstances = leader.WithRivals(record.RecoveryInstances, stored.RecoveryInstances, new(l.View()))
	}
	if slices.Equal(record.RecoveryInstances, stored.RecoveryInstances) {
		return
	}
	if err := l.Write(ctx, archiveEntry(name, &record)); err != nil {
		l.log.Warn().Err(err).Str("archive", name).Msg("could not store the recovery instances of an archive in the cluster state")
	}
}

// mustAskArchives reports whether this leader has yet to ask the archives for their recovery instances, which takes seconds if one
// is offline. That applies only to the first leader after the whole site has booted, so an ordinary change of leader delays no
// failover.
func (c *Core) mustAskArchives(committed *ledger.Ledger) bool {
	return len(committed.ArchiveReports.Archives) > 0 && !c.knowsRecoveryInstances.Load()
}

// awaitsRecoveryInstance returns why a guest must not be started automatically yet, because an archive may have run it instead.
// It returns an empty string if there is no such reason.
func (c *Core) awaitsRecoveryInstance(uuid string) string {
	committed := c.o.Raft.Ledger()
	if c.mustAskArchives(&committed) {
		return "the leader is checking whether it is running on an archive"
	}
	return leader.WhyNoAutomaticStart(&committed, uuid)
}
