package backups

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/control/loop"
)

// An archive is a backup server outside the cluster. It regularly asks the leader for the catalog, which lists the guests that
// it may back up, and sends a report of its restore points with that request. This file answers the request.
// The ledger is the replicated cluster state.

// Archives answers the archives (backup servers), and holds the newest report of each in the leader's memory. To limit writes,
// the ledger gets only one report per interval between the archive's restore points.
type Archives struct {
	*membership.Cluster
	core                   *loop.Core
	status                 func(ft.View, ledger.Ledger) overview.Status
	queryRecoveryInstances func(ctx context.Context, archive string) ([]ft.RecoveryInstance, error)
	log                    zerolog.Logger

	writing *semaphore.Weighted // writing is held from reading an archive's record in the ledger until it has been written back.
	newest  sync.Map            // newest maps the name of an archive to its ft.Archive.
}

// Options configure Archives.
type Options struct {
	Cluster *membership.Cluster
	Core    *loop.Core
	// Status returns the status of the cluster.
	Status func(ft.View, ledger.Ledger) overview.Status
	// RecoveryInstances asks an archive for the guests that were started on it from restore points.
	RecoveryInstances func(ctx context.Context, archive string) ([]ft.RecoveryInstance, error)
	Log               zerolog.Logger
}

// New returns Archives without any report.
func New(o Options) *Archives {
	return &Archives{
		Cluster: o.Cluster, core: o.Core, status: o.Status, queryRecoveryInstances: o.RecoveryInstances, log: o.Log,
		writing: semaphore.NewWeighted(1),
	}
}

// addresses returns the API address of every host.
func (a *Archives) addresses() wire.Addresses {
	all := wire.Addresses{}
	for _, m := range a.Gossip.Members() {
		all[m.Host] = m.API
	}
	return all
}

// Catalog returns the guests that the named archive may back up, and stores the archive's report unless that is nil. The
// argument opened selects the guests to which the archive has been given access. A host that is not the leader returns only the
// hosts' addresses and the leader's name.
func (a *Archives) Catalog(ctx context.Context, name string, opened ft.OpenedGuests, report *wire.ArchiveReport) (wire.Catalog, error) {
	if !a.core.Leading() {
		c := wire.Catalog{Hosts: a.addresses()}
		if other := a.Leadership().Leader; other != a.Host {
			c.Leader = other
		}
		return c, nil
	}
	if err := a.writing.Acquire(ctx, 1); err != nil {
		return wire.Catalog{}, err
	}
	defer a.writing.Release(1)
	v := a.core.View()
	committed := a.Voter.Ledger()
	stored := committed.ArchiveReports.Archives[name]
	if stored == nil {
		return wire.Catalog{}, fmt.Errorf("the cluster has no archive %s; add it with ftctl archive invite", name)
	}
	status := a.status(v, committed)
	c := archives.Catalog(&status, &v, &committed, opened)
	c.Leader = a.Host
	c.Now = time.Now()
	c.Hosts = a.addresses()
	if report == nil {
		return c, nil
	}
	record := archives.WithReport(*stored, time.Now(), *report, c.Guests)
	record.Ended = archives.GuestsWithEndedBackups(&status, &v, opened, *report)
	c.AcknowledgedSuspicions = record.AcknowledgedSuspicions
	a.newest.Store(name, record)
	if archives.IsReportDue(*stored, record) {
		if err := a.core.Write(ctx, reportEntry(committed.ArchiveReports, record, c.Guests)); err != nil {
			a.log.Warn().Err(err).Str("archive", name).Msg("could not store the report of an archive in the cluster state")
		}
	}
	return c, nil
}

// StateWithRestorePoints returns the leader's state like StateWith, but with each archive's record replaced by its newest report. The
// records in the ledger can lack the latest restore points.
func (a *Archives) StateWithRestorePoints(committed ledger.Ledger) leader.State {
	state := a.core.StateWith(committed)
	state.Ledger.ArchiveReports.Archives = map[string]*ft.Archive{}
	for name, stored := range committed.ArchiveReports.Archives {
		state.Ledger.ArchiveReports.Archives[name] = new(a.NewestRecord(*stored))
	}
	return state
}

// NewestRecord returns the archive's newest report if this leader has received one since the ledger's record was stored, and
// otherwise the stored record. The recovery instances always come from the stored record.
func (a *Archives) NewestRecord(stored ft.Archive) ft.Archive {
	value, _ := a.newest.Load(stored.Name)
	newest, _ := value.(ft.Archive)
	if !newest.Invited.Equal(stored.Invited) {
		return stored
	}
	if newest.Heard.After(stored.Heard) {
		newest.RecoveryInstances = stored.RecoveryInstances
		return newest
	}
	stored.Recent = newest.Recent // The ledger does not store them.
	return stored
}
