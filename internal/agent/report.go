package agent

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/checkup"
	"ftagent/internal/host/lease"
	"ftagent/internal/leader"
	"ftagent/internal/leader/contact"
	"ftagent/internal/leader/control"
	"ftagent/internal/livemigrate"
)

// reporter observes this host. It publishes the host's availability (its capacity and health) to all hosts through gossip. It
// also sends the leader a report of the host's guests, and of the orders (tasks from the leader) that the host is executing.
// The leader builds its view of the cluster from these reports. A report that the leader accepts also renews this host's
// leases, which are time-limited permissions to run protected guests.
type reporter struct {
	*membership.Cluster
	interval       time.Duration // the time between two reports if nothing changes
	version        string
	epoch          uint64
	metricsAddr    string // the address of this host's metrics; empty if other machines cannot read them
	libvirtAddr    string // ft.HostFacts.Libvirt
	settings       *config.Live
	notify         *notifyAPI
	hypervisor     Hypervisor
	info           *hostInfo
	hook           *checkup.Hook
	guests         *guestAPI
	place          *currentPlace
	executor       *livemigrate.Executor
	terms          *livemigrate.TermGate
	watchdog       *lease.Watchdog // nil if no watchdog is configured
	faults         *hostFaults
	health         *health
	life           *life
	peers          *peers
	lead           *control.Controller
	reportSoon     signal
	log            zerolog.Logger
	seq            uint64     // the sequence number of the last report
	acceptedGuests []ft.Guest // the guests in the last report that a leader accepted
	// unsupportedLeader is the last leader about whose version this agent has warned.
	unsupportedLeader ft.Leadership
}

func newReporter(a *Agent) *reporter {
	return &reporter{
		Cluster: a.Cluster, interval: a.cfg.Cluster.Interval, version: a.o.Version, epoch: a.o.Epoch, metricsAddr: metricsAddress(a.cfg.Metrics.Bind, a.reach.API),
		hypervisor: a.o.Hypervisor, info: a.info, guests: a.guests, place: &a.place, executor: a.executor, terms: a.terms, watchdog: a.watchdog, faults: newHostFaults(a),
		life:        newLife(statefile.Dir(a.cfg.Cluster.DataDir), a.o.BootID, a.log),
		libvirtAddr: libvirtURI(a.cfg), settings: a.live, hook: a.hook, notify: a.notify, health: a.health, peers: a.peers, lead: a.lead, reportSoon: a.reportSoon, log: a.component("report"),
	}
}

// Run sends a report after each change, and at least once per interval, until ctx is cancelled. Reports are at least
// leader.ReportGap apart.
func (r *reporter) Run(ctx context.Context) error {
	defer r.life.HandOver()
	var notes sync.WaitGroup
	defer notes.Wait()
	notes.Go(func() { r.life.Run(ctx) })
	notes.Go(func() { r.faults.Run(ctx) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	var current, gossiped ft.Leadership
	poll := time.NewTicker(leader.ReportGap)
	defer poll.Stop()
	var dirty bool
	var lastReportAt time.Time
	for {
		r.health.heartbeat.Store(int64(time.Since(r.health.start)))
		select {
		case <-ctx.Done():
			return nil
		case <-r.reportSoon:
			dirty = true
		case <-r.hypervisor.Changes():
			dirty = true
		case <-timer.C:
			dirty = true
		case <-poll.C:
		}
		// Check the leadership in every round. A report to a dead leader blocks for its whole timeout, so the next report must
		// go to the new leader.
		if l := r.Leadership(); l != current {
			current = l
			dirty = true
			r.followTerm(l)
		}
		// Gossip may have preferred the leader of an earlier cluster to this host. After it discards that leader it knows none,
		// so this host must announce its leadership again.
		if current.Leader == r.Host && r.Gossip.Leadership().Leader == "" {
			gossiped = ft.Leadership{}
		}
		if current != gossiped && membership.ConfirmedLeader(r.Voter, current) { // hosts that do not vote learn the leader only from gossip
			gossiped = current
			r.Gossip.SetLeadership(current)
		}
		if !dirty || time.Since(lastReportAt) < leader.ReportGap {
			continue // the next tick tries again
		}
		dirty = false
		lastReportAt = time.Now()
		timer.Reset(min(r.interval, r.report(ctx, current)))
	}
}

// followTerm raises the highest term that this host has seen to the term of the new leadership, so that orders from earlier
// leaders are rejected.
func (r *reporter) followTerm(l ft.Leadership) {
	if l.Term == 0 {
		return
	}
	if l.Term > r.terms.Highest() {
		if err := r.terms.Admit(l.Term); err != nil {
			r.log.Error().Err(err).Msg("could not record the leader's term")
		}
	}
	r.log.Info().Str("leader", string(l.Leader)).Uint64("term", uint64(l.Term)).Msg("found the leader")
}

// report observes the host, publishes its availability and sends a report to the leader. It returns the longest time to wait
// before the next report.
func (r *reporter) report(ctx context.Context, l ft.Leadership) time.Duration {
	begunAt := time.Now()
	rep, err := r.observe(ctx)
	if err != nil {
		return leader.ReportAgain // ctx was cancelled
	}
	r.health.record(rep)
	r.LearnID()
	if err := r.Gossip.Publish(rep.Availability); err != nil {
		r.log.Warn().Err(err).Msg("could not publish this host's availability")
	}
	switch delivered := r.send(ctx, l, rep, begunAt); {
	case contact.MissesHeartbeats(rep):
		return leader.ReportMissing
	case !delivered:
		return leader.ReportAgain
	}
	return r.interval
}

// send delivers a report to the leader. begunAt is when building the report began. send returns false if the report should be
// repeated soon.
func (r *reporter) send(ctx context.Context, l ft.Leadership, rep ft.Report, begunAt time.Time) bool {
	switch {
	case l.Leader == "":
		r.notify.leaderless.Observe(errNoLeader)
		return false
	case l.Leader == r.Host:
		err := r.lead.AcceptReport(rep)
		r.notify.leaderless.Observe(err)
		if err == nil {
			r.onAccepted(rep, begunAt)
		}
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, leader.ReportTimeout)
	defer cancel()
	go r.cancelOnNewLeader(ctx, cancel, l)
	answer, err := r.peers.To(l.Leader).Report(ctx, rep)
	r.notify.leaderless.Observe(err)
	if err != nil {
		r.log.Debug().Err(err).Str("leader", string(l.Leader)).Msg("the leader did not receive the report")
		return false
	}
	r.onAccepted(rep, begunAt)
	if answer.IsFromUnsupported() {
		r.warnOfUnsupported(l)
	} else if !r.lead.Leading() { // A leader takes the settings from its own ledger.
		r.settings.Adopt(*answer.Settings)
	}
	return true
}

// warnOfUnsupported logs, once in each term, that this version does not support the leader's agent.
func (r *reporter) warnOfUnsupported(l ft.Leadership) {
	if r.unsupportedLeader == l {
		return
	}
	r.unsupportedLeader = l
	fault := wire.Unsupported(l.Leader)
	r.log.Error().Err(fault).Str("hint", fault.Hint).Msg("the leader's agent is not supported")
}

// onAccepted renews this host's leases after a leader has accepted a report. The leases run from the time at which the report
// was begun, not from the response, so they never last longer than the leader assumes.
func (r *reporter) onAccepted(rep ft.Report, begunAt time.Time) {
	r.acceptedGuests = rep.Guests
	r.life.heard.Store(true)
	if p := r.guests.protection; p.Protects() {
		p.Leases().Renew(begunAt)
	}
}

// cancelOnNewLeader cancels a report in flight as soon as the leadership changes, so that the reporter does not wait for a dead
// leader.
func (r *reporter) cancelOnNewLeader(ctx context.Context, cancel context.CancelFunc, l ft.Leadership) {
	poll := time.NewTicker(leader.ReportGap)
	defer poll.Stop()
	for r.Leadership() == l {
		select {
		case <-ctx.Done():
			return
		case <-poll.C:
		}
	}
	cancel()
}

// observe builds this host's next report.
func (r *reporter) observe(ctx context.Context) (ft.Report, error) {
	// The order of these reads matters. The highest term is read before the orders, so any order that is admitted later is
	// newer than those in the report. The orders are read before the guests, so the guests reflect the result of every order
	// that is reported as finished.
	highest := r.terms.Highest()
	orders := r.executor.Orders()
	observed, err := r.info.observe(ctx)
	if err != nil {
		return ft.Report{}, err
	}
	r.seq++
	place := r.place.get()
	resetAfter := r.watchdog.ResetAfter()
	guests := r.guests.withPromotions(r.guests.protection.WithVerification(r.guests.withHealth(observed.Guests)))
	guests = r.guests.withLocalNetworks(ctx, guests)
	guests = r.guests.addresses.Annotate(guests)
	for i := range guests {
		guests[i] = r.withoutUnprovenClaims(guests[i])
	}
	report := ft.Report{
		Availability: ft.Availability{
			Host: r.Host, ReportVersion: ft.ReportVersion{Epoch: r.epoch, Seq: r.seq},
			Capacity: observed.Capacity, Free: observed.Free, Hypervisor: observed.Detail, ResetAfter: resetAfter, Ordinary: ft.CountOrdinary(guests),
			Held:     r.guests.protection.Protects() && contact.HoldsWrites(guests, r.acceptedGuests, r.guests.protection.RequiredReplicas().HasPendingOutdates()),
			Stranded: r.guests.stranded(observed.Detail, guests, r.seq),
		},
		Labels: place.labels, Guests: guests, GuestsKnown: observed.GuestsKnown, Orders: orders,
		HighestTerm: highest, Cordoned: place.cordoned, ShutsDown: r.IsShuttingDown(), LeftBehind: r.leftBehind(), Version: r.version,
		HostFacts:  ft.HostFacts{Driver: r.hypervisor.Driver(), Metrics: r.metricsAddr, Libvirt: r.libvirtAddr, HypervisorVersion: observed.HypervisorVersion},
		Receivers:  r.notify.receivers.Public(),
		ResetAfter: resetAfter, Ledger: r.LedgerState(), Unable: observed.Unable, CPU: observed.CPU,
		KeptImages: r.guests.protection.KeptImages(), KeptPaths: r.guests.protection.KeptPaths(),
		Filling: observed.Filling(), Pools: observed.Pools, Deleted: r.deleted(),
		SetAside: r.guests.protection.SetAsideCopies(), SpareMiB: observed.SpareMiB, Boot: r.life.Boot(guests),
		Restores: r.guests.protection.Restores(), AddressFailures: r.guests.addresses.Failures(),
	}
	r.faults.addTo(&report)
	return report, nil
}

// leftBehind returns the value for ft.Report.LeftBehind.
func (r *reporter) leftBehind() []string {
	if !r.IsShuttingDown() || !r.settings.Get().Protect.MovesOnShutdown() || !r.guests.protection.Protects() {
		return nil
	}
	return r.guests.protection.Leases().StoppedByShutdown()
}

// deleted returns the value for ft.Report.Deleted, or nil if the hypervisor does not track deleted guests.
func (r *reporter) deleted() []string {
	if hv, ok := r.hypervisor.(interface{ Deleted() []string }); ok {
		return hv.Deleted()
	}
	return nil
}

// libvirtURI returns the value for ft.HostFacts.Libvirt, which is this host's libvirt URI without its query. It is empty if the
// URI is the default one.
func libvirtURI(c *config.Config) string {
	uri, _, _ := strings.Cut(c.MigrationURI(), "?")
	if uri == ft.UsualLibvirtURI(c.Host.Name) {
		return ""
	}
	return uri
}

// withoutUnprovenClaims returns g without the claims that it has not run on this host, unless libvirt's hook is known to work.
func (r *reporter) withoutUnprovenClaims(g ft.Guest) ft.Guest {
	claimsNoWrites := g.StartFailure != nil && g.StartFailure.OwnWrites == ft.OwnWritesNone
	if !g.NeverAlone && !claimsNoWrites || r.hook.Works() {
		return g
	}
	g.NeverAlone = false
	if claimsNoWrites {
		g.StartFailure = &ft.StartFailure{Reason: g.StartFailure.Reason}
	}
	return g
}
