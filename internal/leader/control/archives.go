package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// An archive is a backup server outside the cluster. It regularly asks the leader for the catalog, which lists the guests that
// it may back up, and sends a report of its restore points with that request. This file answers the request, and adds the
// reports to the cluster's status. The ledger is the replicated cluster state.

// archiveReports holds the newest report of each archive (backup server) in the leader's memory. To limit writes, the ledger
// gets only one report per interval between the archive's restore points.
type archiveReports struct {
	writing *semaphore.Weighted // writing is held from reading an archive's record in the ledger until it has been written back.
	newest  sync.Map            // newest maps the name of an archive to its ft.Archive.
}

// addresses returns the API address of every host.
func (l *Controller) addresses() wire.Addresses {
	all := wire.Addresses{}
	for _, m := range l.Gossip.Members() {
		all[m.Host] = m.API
	}
	return all
}

// Catalog returns the guests that the named archive may back up, and stores the archive's report unless that is nil. The
// argument opened selects the guests to which the archive has been given access. A host that is not the leader returns only the
// hosts' addresses and the leader's name.
func (l *Controller) Catalog(ctx context.Context, name string, opened ft.OpenedGuests, report *wire.ArchiveReport) (wire.Catalog, error) {
	if !l.Leading() {
		c := wire.Catalog{Hosts: l.addresses()}
		if other := l.Leadership().Leader; other != l.Host {
			c.Leader = other
		}
		return c, nil
	}
	if err := l.archives.writing.Acquire(ctx, 1); err != nil {
		return wire.Catalog{}, err
	}
	defer l.archives.writing.Release(1)
	v := l.View()
	committed := l.Voter.Ledger()
	stored := committed.ArchiveReports.Archives[name]
	if stored == nil {
		return wire.Catalog{}, fmt.Errorf("the cluster has no archive %s; add it with ftctl archive invite", name)
	}
	status := l.status(v, committed)
	c := leader.Catalog(&status, &v, &committed, opened)
	c.Leader = l.Host
	c.Now = time.Now()
	c.Hosts = l.addresses()
	if report == nil {
		return c, nil
	}
	record := leader.WithReport(*stored, time.Now(), *report, c.Guests)
	record.Ended = leader.GuestsWithEndedBackups(&status, &v, opened, *report)
	c.AcknowledgedSuspicions = record.AcknowledgedSuspicions
	l.archives.newest.Store(name, record)
	if leader.IsReportDue(*stored, record) {
		if err := l.Write(ctx, reportEntry(committed.ArchiveReports, record, c.Guests)); err != nil {
			l.log.Warn().Err(err).Str("archive", name).Msg("could not store the report of an archive in the cluster state")
		}
	}
	return c, nil
}

// publishArchiveReports adds the archives, the restores and the results of scheduled test boots to a status.
func (l *Controller) publishArchiveReports(s *ft.Status, v *ft.View, reports ledger.ArchiveReports) {
	if l.cfg().Verify.BootEvery > 0 {
		leader.PublishTestBoots(s, reports.TestBoots)
	}
	l.publishRestores(s, v)
	var archives []ft.Archive
	for _, name := range slices.Sorted(maps.Keys(reports.Archives)) {
		record := l.archives.newestRecord(*reports.Archives[name])
		leader.PublishArchive(s, v, time.Now(), record)
		archives = append(archives, record)
	}
	leader.PublishNoPoints(s, v, archives)
	leader.PublishRemovedArchives(s, reports.Removed)
}

// stateWithRestorePoints returns the leader's state like stateWith, but with each archive's record replaced by its newest report. The
// records in the ledger can lack the latest restore points.
func (l *Controller) stateWithRestorePoints(committed ledger.Ledger) leader.State {
	state := l.stateWith(committed)
	state.Ledger.ArchiveReports.Archives = map[string]*ft.Archive{}
	for name, stored := range committed.ArchiveReports.Archives {
		state.Ledger.ArchiveReports.Archives[name] = new(l.archives.newestRecord(*stored))
	}
	return state
}

// newestRecord returns the archive's newest report if this leader has received one since the ledger's record was stored, and
// otherwise the stored record. The recovery instances always come from the stored record.
func (r *archiveReports) newestRecord(stored ft.Archive) ft.Archive {
	value, _ := r.newest.Load(stored.Name)
	newest, _ := value.(ft.Archive)
	if newest.Invited.Equal(stored.Invited) && newest.Heard.After(stored.Heard) {
		newest.RecoveryInstances = stored.RecoveryInstances
		return newest
	}
	return stored
}
