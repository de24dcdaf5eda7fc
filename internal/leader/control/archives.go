package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// archivesMax limits the archives of a cluster. Each has a record of all its guests in the ledger, and a bitmap at each replica.
const archivesMax = 4

// archiveReports has the newest report of each archive. The ledger gets only one for each interval of the archive's points.
type archiveReports struct {
	writing sync.Mutex // held from reading a record in the ledger to writing it
	newest  sync.Map   // ft.Archive by name
}

// ChangeArchive notes that an archive is invited or removed, and returns the addresses for its invitation.
func (b API) ChangeArchive(ctx context.Context, r wire.ArchiveChange) (noted wire.ArchiveNoted, err error) {
	l, err := b.leading()
	if err != nil {
		return noted, err
	}
	if err := ft.CheckName(r.Name); err != nil {
		return noted, input("archive: %v", err)
	}
	l.archives.writing.Lock()
	defer l.archives.writing.Unlock()
	all := l.Voter.Ledger().Proofs.Archives
	var record *ft.Archive
	switch old := all[r.Name]; {
	case r.Remove && old == nil:
		hint := text.Suggest(r.Name, slices.Sorted(maps.Keys(all)), "")
		return noted, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("there is no archive %q", r.Name), Hint: hint}
	case r.Remove:
	case old != nil:
		record = new(*old)
		record.Opened, record.Invited = r.Opened, time.Now()
	case len(all) >= archivesMax:
		return noted, input("the cluster has %d archives, which is the most; ftctl archive remove ends one", len(all))
	default:
		record = &ft.Archive{Name: r.Name, Opened: r.Opened, Invited: time.Now()}
	}
	if err := l.writeArchive(ctx, r.Name, record); err != nil {
		return noted, unwritten(err, "the archive is noted")
	}
	return wire.ArchiveNoted{Hosts: l.addresses()}, nil
}

func (l *Controller) writeArchive(ctx context.Context, name string, record *ft.Archive) error {
	return l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Proofs: ledger.Proofs{Archives: map[string]*ft.Archive{name: record}}})
}

func (l *Controller) addresses() wire.Addresses {
	all := wire.Addresses{}
	for _, m := range l.Gossip.Members() {
		all[m.Host] = m.API
	}
	return all
}

// Catalog answers an archive, and takes its report unless that is nil. A host that does not lead only says who does.
func (l *Controller) Catalog(ctx context.Context, name string, opened ft.OpenedGuests, report *wire.ArchiveReport) (wire.Catalog, error) {
	if !l.Leading() {
		c := wire.Catalog{Hosts: l.addresses()}
		if other := l.Leadership().Leader; other != l.Host {
			c.Leader = other
		}
		return c, nil
	}
	l.archives.writing.Lock()
	defer l.archives.writing.Unlock()
	v, book := l.View(), l.Voter.Ledger()
	stored := book.Proofs.Archives[name]
	if stored == nil {
		return wire.Catalog{}, fmt.Errorf("the cluster has no archive %s; ftctl archive invite adds one", name)
	}
	status := l.status(v, book)
	c := leader.Catalog(&status, &v, &book, opened)
	c.Leader, c.Hosts = l.Host, l.addresses()
	if report == nil {
		return c, nil
	}
	record := leader.WithReport(*stored, time.Now(), *report, c.Guests)
	record.Ended = leader.EndedAt(&status, &v, opened, *report)
	l.archives.newest.Store(name, record)
	if record.Heard.Sub(stored.Heard).Abs() >= time.Duration(record.EveryS)*time.Second {
		if err := l.writeArchive(ctx, name, &record); err != nil {
			l.log.Warn().Err(err).Str("archive", name).Msg("the report of an archive is not in the ledger")
		}
	}
	return c, nil
}

// publishProofs adds archives and scheduled test boots to a status.
func (l *Controller) publishProofs(s *ft.Status, v *ft.View, proofs ledger.Proofs) {
	if l.cfg.Verify.BootEvery > 0 {
		leader.PublishTestBoots(s, proofs.TestBoots)
	}
	leader.PublishRestores(s, l.restores(v))
	var archives []ft.Archive
	for _, name := range slices.Sorted(maps.Keys(proofs.Archives)) {
		record := l.archives.updated(*proofs.Archives[name])
		leader.PublishArchive(s, v, time.Now(), record)
		archives = append(archives, record)
	}
	leader.PublishNoPoints(s, v, archives)
}

// stateWithPoints is stateWith with the archives' newest reports, which the ledger gets only once in each interval of restore points.
func (l *Controller) stateWithPoints(committed ledger.Ledger) leader.State {
	state := l.stateWith(committed)
	state.Ledger.Proofs.Archives = map[string]*ft.Archive{}
	for name, stored := range committed.Proofs.Archives {
		state.Ledger.Proofs.Archives[name] = new(l.archives.updated(*stored))
	}
	return state
}

// updated returns a record of the ledger, or the report that this leader has got since.
func (r *archiveReports) updated(stored ft.Archive) ft.Archive {
	value, _ := r.newest.Load(stored.Name)
	newest, _ := value.(ft.Archive)
	if newest.Invited.Equal(stored.Invited) && newest.Heard.After(stored.Heard) {
		newest.Twins = stored.Twins
		return newest
	}
	return stored
}
