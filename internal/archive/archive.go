package archive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/clock"
	"ftagent/internal/base/pace"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// reportInterval is how often the archive reports to the cluster, checks for new guests and retries a failed backup, unless a
// backup schedule has a shorter interval.
const reportInterval = 30 * time.Second

// Archive is the backup service. It runs a guestWorker for each guest, which takes and maintains that guest's restore points.
// Its main loop sends a report to the cluster's leader, and gets the catalog in return: the list of guests that the cluster
// offers for backup.
type Archive struct {
	// Platform returns what this machine's libvirt can run. Set it before Run. If it is nil, the archive does not check whether
	// it could boot its guests.
	Platform func(context.Context) (definition.Platform, error)

	site    Site
	store   store.Store
	cluster *Cluster
	puller  Puller
	limits  limits
	planner planner
	log     zerolog.Logger

	clusterTime  atomic.Pointer[time.Time] // the leader's time in the last catalog, or nil before the first
	wakeReports  wakeup
	workersMu    sync.Mutex              // guards guestWorkers; Run is the only writer, and reads without the lock
	guestWorkers map[string]*guestWorker // by UUID

	// Only Run uses these fields.
	guestsOverLimit int // number of guests in the last catalog that exceeded max_guests
	status          Status
	// notified holds the text of the last notification that each receiver has got about each localAlarm.
	notified map[notification]string
}

// New returns an Archive, which does nothing until Run is called.
func New(site Site, cluster *Cluster, log zerolog.Logger) *Archive {
	directory := site.Store()
	directory.Log = log
	return &Archive{
		site: site, store: directory, cluster: cluster, limits: newLimits(), log: log,
		guestWorkers: map[string]*guestWorker{}, wakeReports: make(wakeup, 1), notified: map[notification]string{},
		planner: planner{applications: map[string]*application{}, appointments: map[*guestWorker][]*appointment{}},
		puller:  Puller{Hosts: cluster, Settings: site.Archive, Limit: &pace.Limit{BytesPerS: site.BytesPerS}, Now: time.Now},
	}
}

// Run takes, merges, expires, checks and test-boots restore points until ctx is done.
func (a *Archive) Run(ctx context.Context) error {
	release, err := a.store.Own()
	if err != nil {
		return err
	}
	defer release()
	guests, err := a.store.Guests()
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	startWorker := func(g store.Guest) {
		worker := newGuestWorker(a, g)
		a.workersMu.Lock()
		defer a.workersMu.Unlock()
		a.guestWorkers[g.UUID] = worker
		running.Go(func() { worker.run(ctx) })
	}
	for _, g := range guests {
		startWorker(g)
	}
	a.log.Info().Str("directory", a.site.Directory).Int("guests", len(guests)).Msg("archive is running")
	if err := a.site.CheckRetention(); err != nil {
		a.log.Warn().Err(err).Msg("restore points will not be expired")
	}
	for _, warning := range slices.Concat(a.site.UnreachableTables(), a.site.SuspiciousPatterns()) {
		a.log.Warn().Str("problem", warning).Msg("a table in the settings may not apply to the intended guests")
	}
	a.status.Samples = ReadStatus(a.store).Samples
	outageNotifier := a.newOutageNotifier()
	running.Go(func() { _ = outageNotifier.Run(ctx) }) // Run always returns nil
	running.Go(func() { a.keepReverseConns(ctx) })
	running.Go(func() { a.runBootChecks(ctx) })
	for ; ctx.Err() == nil; _, _ = clock.Receive(ctx, a.retryInterval(), a.wakeReports) {
		report := a.report()
		catalog, err := a.cluster.Catalog(ctx, report)
		outageNotifier.Observe(err)
		if err == nil {
			a.holdBeforeDifferences(catalog) // After an outage, the catalog starts backups that make restore points expire.
			a.applyCatalog(catalog, startWorker)
			a.recordDeletions(catalog)
			a.acknowledgeSuspicions(catalog)
			a.clusterTime.Store(&catalog.Now)
			a.recordTwice(ctx, a.runningTwice(ctx, catalog))
		}
		a.writeStatus(report, err)
		a.notifyOf(ctx, damagedBootAlarm(), a.bootedProblems())
		a.notifyOf(ctx, suspicionAlarm(), a.suspicions())
		a.notifyOf(ctx, deletionAlarm(), a.pendingDeletions())
		a.noticeChanges()
	}
	return nil
}

// retryInterval is the delay between two reports, and before a failed backup is retried.
func (a *Archive) retryInterval() time.Duration { return min(a.site.ShortestEvery(), reportInterval) }

// applyCatalog starts workers for the new guests in the catalog, and informs each worker whether the cluster still offers its
// guest. The restore points of a guest that is not offered are kept.
func (a *Archive) applyCatalog(catalog wire.Catalog, startWorker func(store.Guest)) {
	a.guestsOverLimit = 0
	a.status.Offered = map[string]string{}
	for _, listed := range catalog.Guests {
		g, err := a.store.Guest(listed.UUID)
		switch {
		case err != nil: // The UUID is invalid.
			continue
		case a.guestWorkers[g.UUID] != nil: // The guest already has a worker.
		case len(a.guestWorkers) >= a.site.MaxGuests:
			a.guestsOverLimit++
			continue
		default:
			startWorker(g)
		}
		a.status.Offered[g.UUID] = fmt.Sprintf("%.*s", nameMax, listed.Name)
	}
	a.offer(a.status.Offered)
}

// writeStatus stores the status for ftctl. reportErr is the error from sending the report to the cluster, or nil.
func (a *Archive) writeStatus(report *wire.ArchiveReport, reportErr error) {
	status := &a.status
	if reportErr != nil && status.Unanswered == "" {
		a.log.Warn().Err(reportErr).Msg("the cluster does not answer")
	}
	status.Written = time.Now()
	status.Problems = report.Problems
	status.Guests = report.Guests
	status.Unanswered = ""
	if reportErr != nil {
		status.Unanswered = reportErr.Error()
	}
	if report.Space != nil {
		status.recordSample(status.Written, report.Space.UsedBytes)
	}
	if err := statefile.Save(statefile.Dir(a.store.Dir), statusFile, status); err != nil {
		a.log.Debug().Err(err).Msg("cannot write the status")
	}
}

// report builds the archive's periodic report to the leader.
func (a *Archive) report() *wire.ArchiveReport {
	r := &wire.ArchiveReport{EveryS: int64(a.site.ShortestEvery().Seconds()), Guests: map[string]ft.Archived{}, WaitsS: map[string][]int64{}}
	if err := a.store.CheckSpace(); err != nil {
		r.Problems = append(r.Problems, err.Error())
	}
	if warning := a.site.RetentionWarning(); warning != "" {
		r.Problems = append(r.Problems, warning)
	}
	r.Problems = append(r.Problems, a.site.UnreachableTables()...)
	r.Problems = append(r.Problems, a.planner.problems()...)
	if a.guestsOverLimit > 0 {
		r.Problems = append(r.Problems, fmt.Sprintf("the max_guests limit is reached, which excludes %d of the guests from backups", a.guestsOverLimit))
	}
	if expires := a.cluster.expiresAt; time.Until(expires) < ft.CertificateEndsSoon {
		r.Problems = append(r.Problems, "the certificate expires on "+expires.Format(time.DateOnly)+"; renew it with ftctl archive invite")
	}
	usedBytes, needsPassphrase := uint64(0), a.site.Encrypt
	for _, uuid := range slices.Sorted(maps.Keys(a.guestWorkers)) {
		summary, waitsS, problems := a.guestWorkers[uuid].report()
		summary.Rehearsal = RehearsalLog(a.guestWorkers[uuid].guest).Last()
		r.Guests[uuid] = summary
		if len(waitsS) > 0 {
			r.WaitsS[uuid] = waitsS
		}
		r.Problems = append(r.Problems, problems...)
		usedBytes += summary.Bytes
		if summary.Points > 0 {
			r.Names = append(r.Names, a.guestWorkers[uuid].name())
		}
		needsPassphrase = needsPassphrase || summary.Encrypted > 0 || a.guestWorkers[uuid].currentState().hasTPM
	}
	if needsPassphrase {
		r.PassphraseID = a.store.PassphraseID()
	}
	r.Space = a.status.Space(a.store, usedBytes)
	return r
}
