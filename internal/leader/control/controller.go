// Package control runs the cluster's leader. Package decide determines what to do, as a pure function. This package feeds it with
// the hosts' reports, executes its decisions, and answers the API requests that only the leader or a voter can answer.
//
// The ledger, which appears throughout, is the cluster state that the voters replicate with Raft. A view is the leader's
// picture of the cluster, built from the hosts' latest reports. See DESIGN.md.
package control

import (
	"context"
	"crypto/x509"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/backups"
	"ftagent/internal/leader/control/certexpiry"
	"ftagent/internal/leader/control/fencing"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/control/notifier"
	"ftagent/internal/leader/control/preflight"
	"ftagent/internal/leader/control/voting"
	"ftagent/internal/leader/decide"
	"ftagent/internal/leader/view"
	"ftagent/internal/monitor/metrics"
	"ftagent/internal/monitor/notify"
)

// Hosts sends the leader's requests to the hosts' agents, including the leader's own.
type Hosts interface {
	loop.Agents
	VerificationHosts
	SetGroup(ctx context.Context, at ft.HostID, uuid string, m *ft.GroupMetadata) error
	Preflight(ctx context.Context, o ft.Order) ([]ft.Check, error)
	ReadGuest(ctx context.Context, at ft.HostID, r wire.SecondaryRef) (ft.GuestSpec, error)
	Suspend(ctx context.Context, at ft.HostID, r wire.SuspendReplication) error
	GrowDisk(ctx context.Context, at ft.HostID, r wire.GrowDisk) (wire.Resized, error)
	CancelSwitchover(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	SetSettings(ctx context.Context, at ft.HostID, uuid string, s ft.PairSettings) error
	Power(ctx context.Context, at ft.HostID, o wire.PowerOrder) error
	Restore(ctx context.Context, o wire.RestoreOrder) error
	// To returns an API client for another host.
	To(ft.HostID) *api.Client
}

// Keys gives access to this host's certificate, and to the alarms about the cluster's gossip keys.
type Keys interface {
	Certificate() *x509.Certificate // nil without TLS
	KeyAlarms() []ft.Alarm
}

// Operations accepts the operations that the leader submits itself.
type Operations interface {
	// Tasks returns the running and the recent tasks.
	Tasks() ([]ledger.Task, error)
	// ProtectByRule submits the protection of a guest. It returns the refusal, or nil.
	ProtectByRule(ctx context.Context, rule ft.StandingRule, guest ft.Guest) *ft.Fault
	// FailBackAutomatically submits the failback of those of the pairs that can return now.
	FailBackAutomatically(ctx context.Context, pairs []string) error
}

// Options configure a Controller.
type Options struct {
	Cluster *membership.Cluster
	Config  *config.Live
	Hosts   Hosts
	Terms   voting.Terms
	Keys    Keys
	Metrics *metrics.Metrics
	// Release is the version of this agent.
	Release string
	// Receivers are this host's receivers of notifications.
	Receivers *notify.Receivers
	// Guests returns the guests of this host, with their health.
	Guests func(context.Context) ([]ft.Guest, error)
	// Report makes this host send its report soon. It does not block.
	Report func()
	// DiskFull returns why this host cannot write to its disk, or an empty string if it can.
	DiskFull func() string
	// Silent reports whether a host's kernel fails to answer a connection attempt. See Options.Silent.
	Silent func(ctx context.Context, h ft.HostID) (bool, error)
	// RecoveryInstances asks an archive for the guests that were started on it from restore points. It gives up after a few
	// seconds.
	RecoveryInstances func(ctx context.Context, archive string) ([]ft.RecoveryInstance, error)
	Log               zerolog.Logger
}

// Controller runs the leader's work while this host leads, and a voter's work while it votes. It connects a Core to the real
// Raft, gossip and fence devices.
type Controller struct {
	*loop.Core
	*membership.Cluster
	fencing.Devices
	*backups.Archives
	// Operations must be set before Run is called.
	Operations Operations

	live         *config.Live
	cfg          func() *config.Config // cfg returns the configuration in effect, which changes with the cluster settings.
	peers        Hosts
	keys         Keys
	metrics      *metrics.Metrics
	reportSoon   func()
	changer      *voting.Changer
	voter        voting.VoterAPI
	aligner      *voting.Aligner
	checker      *preflight.Checker
	certificates *certexpiry.Watch
	log          zerolog.Logger
	partner      *voting.PartnerWatch
	notifier     *notifier.Notifier
	wake         loop.Signal
	// requests counts the requests to hosts that are running in the background.
	requests sync.WaitGroup
	starts   startsUnderWay

	// changingConfig is held from the validation of new cluster settings until they are committed, so that two requests that are
	// valid on their own cannot add up to invalid settings.
	changingConfig *semaphore.Weighted
	// adoptingSettings is held while the settings are read from the ledger and put into effect, so that older ones never win.
	adoptingSettings sync.Mutex
	// deciding is held by each step of the leader, and by a request whose entries a step must not see, or overwrite, before all of
	// them are committed. See betweenSteps.
	deciding *semaphore.Weighted

	verifications recentVerifications

	watchersMu sync.Mutex
	watchers   map[chan struct{}]bool // watchers are the channels that watch has returned. Each has a buffer of one.

	// leadingSince is used only by the goroutine that runs lead.
	leadingSince time.Time
	// release is the version of this agent.
	release string
}

// New returns a controller. It does nothing until Run is called.
func New(o Options) *Controller {
	l := &Controller{
		Cluster:        o.Cluster,
		Devices:        fencing.Devices{Config: o.Config.File()},
		live:           o.Config,
		cfg:            o.Config.Get,
		peers:          o.Hosts,
		keys:           o.Keys,
		metrics:        o.Metrics,
		reportSoon:     o.Report,
		wake:           loop.NewSignal(),
		deciding:       semaphore.NewWeighted(1),
		changingConfig: semaphore.NewWeighted(1),
		log:            o.Log.With().Str("component", "leader").Logger(),
		certificates:   certexpiry.New(o.Cluster.Host, o.Keys.Certificate),
		watchers:       map[chan struct{}]bool{},
	}
	l.release = o.Release
	l.Core = loop.New(loop.Options{
		Host: l.Host, Raft: l.Voter, Agents: o.Hosts, Settings: l.settings,
		Inputs: l.gossipInputs, Decide: decide.Step, Status: l.userStatus, Silent: o.Silent, Committed: l.countEntry, DiskFull: o.DiskFull, Now: time.Now, Wake: l.Wake,
		PowerOff: func(ctx context.Context, h ft.HostID) (string, error) { return l.voter.FenceHost(ctx, h) }, // l.voter needs the core.
		Go:       func(ctx context.Context, request func(context.Context)) { l.requests.Go(func() { request(ctx) }) },
		Log:      l.log, Verify: o.Hosts.Verify, SetGroup: o.Hosts.SetGroup, GiveWay: l.Voter.GiveWay,
	})
	forVoting := voting.Options{
		Cluster: o.Cluster, Core: l.Core, Config: o.Config, Peers: o.Hosts, Terms: o.Terms, Devices: l.Devices,
		Release: o.Release, Guests: o.Guests, Report: o.Report, Log: o.Log,
	}
	l.changer = voting.NewChanger(forVoting)
	l.aligner = voting.NewAligner(l.changer, forVoting)
	l.voter = voting.NewVoterAPI(forVoting)
	l.partner = voting.NewPartnerWatch(l.voter, forVoting)
	l.checker = preflight.NewChecker(o.Cluster, l.Core, o.Hosts)
	l.Archives = backups.New(backups.Options{Cluster: o.Cluster, Core: l.Core, Status: l.status, RecoveryInstances: o.RecoveryInstances, Log: l.log})
	l.notifier = notifier.New(notifier.Options{Cluster: o.Cluster, Core: l.Core, Receivers: o.Receivers, Status: l.API().Status, ClientOf: o.Hosts.To, Log: o.Log})
	return l
}

// API returns the handler of the requests that only the leader can answer.
func (l *Controller) API() API { return API{l} }

// VoterAPI returns the handler of the requests that this host answers as a voter.
func (l *Controller) VoterAPI() voting.VoterAPI { return l.voter }

// Run runs all of the controller's loops until ctx ends.
func (l *Controller) Run(ctx context.Context) error {
	var all errgroup.Group
	loops := []func(context.Context) error{
		l.lead, l.changer.Run, l.voter.ServeFences, l.partner.Run, l.notifier.Run,
		l.followRules, l.submitFailbacks, l.scheduleBoots, l.watchPresence, l.WatchRecoveryInstances, l.recordUptime,
	}
	for _, run := range loops {
		all.Go(func() error { return run(ctx) })
	}
	return all.Wait()
}

// Wake makes the leader's loop run soon. It does not block.
func (l *Controller) Wake() { l.wake.Kick() }

// lead is the leader's main loop. Until ctx ends, it follows Raft's changes of leadership and calls Step while this host leads.
func (l *Controller) lead(ctx context.Context) error {
	defer l.requests.Wait()
	tick := time.NewTicker(leader.StepEvery)
	defer tick.Stop()
	for {
		var woken, ledgerChanged bool
		var notBefore time.Time
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
			woken = true
		case <-l.Voter.Changed():
			ledgerChanged = true
		case <-l.Gossip.Changed():
		case <-tick.C:
		}
		// One step answers all the signals that have arrived.
		loop.Take(l.wake)
		ledgerChanged = loop.Take(l.Voter.Changed()) || ledgerChanged
		if l.followRaft(ctx) && !l.Recovering.Load() { // No step may run during a recovery. See recordRecovery.
			if !woken { // Wake is mostly called for a report, which does not change the membership.
				l.RecordMembers(l.Gossip.Members())
			}
			l.aligner.Align(ctx, l.Term(), l.leadingSince)
			l.adoptSettings()
			if err := l.deciding.Acquire(ctx, 1); err == nil { // It fails only if ctx has ended.
				notBefore = l.Step(ctx, ledgerChanged)
				l.deciding.Release(1)
			}
		} else if ledgerChanged {
			l.requestNewSettings()
		}
		l.signalWatchers()
		l.SignalGuestWatchers()
		_ = clock.Sleep(ctx, time.Until(notBefore)) // The next round checks ctx.
	}
}

// betweenSteps calls decide while no step of the leader is running. A step commits entries that it has derived from the ledger as
// it was when the step began, so it could otherwise undo what decide has written. decide delays every failover, and must
// therefore wait for nothing but its own commits.
func (l *Controller) betweenSteps(ctx context.Context, decide func() error) error {
	if err := l.deciding.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.deciding.Release(1)
	return decide()
}

// followRaft begins or ends a term when Raft's leadership has changed, and reports whether this host leads. It settles a new
// term first, which means waiting until everything that earlier leaders committed is in this host's ledger. Otherwise the new
// leader could contradict one of their decisions. The term begins only with a ledger of at least ft.LedgerMinimum.
func (l *Controller) followRaft(ctx context.Context) bool {
	leads, term := l.Voter.IsLeader()
	switch leadingTerm := l.Term(); {
	case !leads && leadingTerm != 0:
		l.StepDown()
		l.log.Info().Uint64("term", uint64(leadingTerm)).Msg("no longer leading")
		return false
	case !leads || term == leadingTerm:
		return leads
	}
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	if err := l.Voter.Settle(ctx); err != nil {
		l.log.Warn().Err(err).Msg("leadership not settled yet")
		return false
	}
	if err := l.aligner.RaiseToMinimum(ctx, term); err != nil {
		l.log.Warn().Err(err).Msg("the version of the cluster state is not raised yet")
		return false
	}
	l.adoptSettings()
	l.Begin(term)
	l.log.Info().Uint64("term", uint64(term)).Msg("leading")
	l.leadingSince = time.Now()
	l.Gossip.SetLeadership(ft.Leadership{Leader: l.Host, Term: term})
	l.reportSoon()
	return true
}

// settings returns the configuration for decide.Step.
func (l *Controller) settings() leader.Settings {
	cfg := l.cfg()
	policy := cfg.Policy
	auto := cfg.Auto
	failover := cfg.Failover
	failoverModes := map[string]leader.FailoverMode{"off": leader.FailoverOff, "auto": leader.FailoverAuto}
	return leader.Settings{
		MaxUnprotected: cfg.Replication.MaxUnprotectedPairs,
		Ignore:         cfg.Protect.Ignore,
		KeepStale:      cfg.Protect.KeepStale,
		Release:        l.release,
		Reprotect:      leader.Reprotection{Always: cfg.Protect.Restore, RebuildAfter: cfg.Protect.RebuildAfter},
		Start:          leader.StartSettings{Delay: cfg.Protect.AfterDelay, Timeout: cfg.Protect.AfterTimeout},
		Failover: leader.FailoverSettings{
			Mode: failoverModes[failover.Mode], FenceAfter: failover.FenceAfter, PromoteAfter: failover.PromoteAfter, HasFence: l.AutoFenceCheck(),
			ResetAfter:      ft.ResetsAfter(failover.FenceAfter, ft.WatchdogTimeout),
			RequireWatchdog: failover.RequireWatchdog, Quiet: ft.QuietAfter,
		},
		Verify:   leader.Verify{Every: cfg.Verify.Every, Windows: cfg.Verify.Windows},
		Attempts: policy.Attempts, Replan: policy.Replan, Brake: leader.Brake{Share: auto.BrakeShare, Within: auto.BrakeWithin},
		Auto: leader.Auto{On: policy.Mode == "auto", After: auto.After, MovesPerHour: auto.MovesPerHour, Windows: auto.Windows, Cooldown: auto.Cooldown, Even: auto.Even, Failback: auto.Failback},
	}
}

// gossipInputs implements Options.Inputs.
func (l *Controller) gossipInputs() view.Inputs {
	cfg := l.cfg()
	members := l.Gossip.Members()
	in := view.Inputs{
		Policy: cfg.Policy.Policy, Rules: cfg.Rules, COLOStrict: cfg.Replication.Mode == "strict", MaxAge: l.reportMaxAge(),
		KeepDeleted: cfg.Protect.KeepDeleted, Members: members, Alarms: slices.Concat(l.Gossip.Conflicts(), l.certificates.Alarms(members, time.Now()), l.keys.KeyAlarms()),
	}
	in.Policy.SyncBandwidthMiB = int64(cfg.Replication.Bandwidth)
	in.Policy.BandwidthMiB = int64(cfg.Migration.Bandwidth)
	in.Availabilities = slices.Grow(in.Availabilities, len(members))
	for _, h := range l.Gossip.Availabilities() {
		in.Availabilities = append(in.Availabilities, h.Availability)
	}
	return in
}

// watch returns a channel that is signalled after each pass of the leader's loop, when the view or the ledger may have changed.
// The caller must call done when it stops reading.
func (l *Controller) watch() (changed <-chan struct{}, done func()) {
	c := make(chan struct{}, 1)
	l.watchersMu.Lock()
	defer l.watchersMu.Unlock()
	l.watchers[c] = true
	return c, func() {
		l.watchersMu.Lock()
		defer l.watchersMu.Unlock()
		delete(l.watchers, c)
	}
}

// signalWatchers signals every channel that watch has returned, without blocking.
func (l *Controller) signalWatchers() {
	l.watchersMu.Lock()
	defer l.watchersMu.Unlock()
	for c := range l.watchers {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}
