// Package control carries out what the leader decides, and answers the requests that only the leader can answer. See DESIGN.md.
package control

import (
	"cmp"
	"context"
	"crypto/x509"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"ftagent/internal/api"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/lease"
	"ftagent/internal/ledger"
	"ftagent/internal/membership"
	"ftagent/internal/metrics"
	"ftagent/internal/wire"
)

// Hosts sends the leader's requests to the agents, including its own.
type Hosts interface {
	Order(ctx context.Context, o ft.Order) (ft.OrderStatus, error)
	Abort(ctx context.Context, source ft.HostID, o wire.OrderAbort) (ft.OrderStatus, error)
	Promote(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	Pause(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	SetPair(ctx context.Context, at ft.HostID, domain string, m *ft.PairMark) error
	SetGroup(ctx context.Context, at ft.HostID, uuid string, m *ft.GroupMark) error
	Preflight(ctx context.Context, o ft.Order) ([]ft.Check, error)
	ReadGuest(ctx context.Context, at ft.HostID, r wire.SecondaryRef) (ft.GuestSpec, error)
	Suspend(ctx context.Context, at ft.HostID, r wire.SuspendReplication) error
	// To returns a client of another host.
	To(ft.HostID) *api.Client
}

// Terms is the highest term that this host has seen.
type Terms interface {
	Highest() ft.Term
	// Admit refuses a lower term, and stores a higher one.
	Admit(ft.Term) error
}

// Keys are this host's certificate and the cluster's gossip keys.
type Keys interface {
	Certificate() *x509.Certificate // nil without TLS
	KeyAlarms() []ft.Alarm
}

// Options configure a Controller.
type Options struct {
	Cluster *membership.Cluster
	Config  *config.Config
	Hosts   Hosts
	Terms   Terms
	Keys    Keys
	Metrics *metrics.Metrics
	// Report makes this host report soon. It does not block.
	Report func()
	// DiskFull returns why this host cannot write to its disk; empty: it can.
	DiskFull func() string
	Log      zerolog.Logger
}

// Controller is what this host does while it leads, and for the leader while it votes.
type Controller struct {
	*membership.Cluster
	FenceDevices
	cfg        *config.Config
	peers      Hosts
	seats      *seats
	voter      VoterAPI
	notifier   *notifier
	metrics    *metrics.Metrics
	reportSoon func()        // requests a report of this host
	full       func() string // why this host cannot write to its disk
	keys       Keys
	log        zerolog.Logger
	wake       signal

	mu           sync.Mutex
	term         ft.Term // the term in which we lead and have settled; 0: we do not lead
	reports      map[ft.HostID]leader.Received
	alive        map[ft.HostID]bool
	membersSince time.Time
	held         string // why no move may start, according to the newest Step
	auto         ft.AutoStatus
	brake        string                 // the lost hosts that make the leader stop, while it is stopped
	confirmed    bool                   // an operator has confirmed that the hosts are lost
	urgent       bool                   // a report has news that cannot wait for the next look
	watchers     map[chan struct{}]bool // each has room for one element
	newest       leader.State           // of the newest Step
	replies      leader.Replies
	fences       map[ft.HostID]*fencing
	shown        map[ft.HostID]*x509.Certificate // the certificates that hosts have used for their reports
	ending       []ft.Alarm                      // for the certificates that expire soon
	looked       time.Time                       // when that was last checked

	reigns  time.Time // since when this host leads; used by Run only
	aligned time.Time // when this host last aligned all ledgers; used by Run only
}

// New returns a controller that does not lead yet.
func New(o Options) *Controller {
	log := func(component string) zerolog.Logger { return o.Log.With().Str("component", component).Logger() }
	l := &Controller{
		Cluster: o.Cluster, FenceDevices: FenceDevices{o.Config}, cfg: o.Config, peers: o.Hosts, metrics: o.Metrics, reportSoon: o.Report,
		full: o.DiskFull, keys: o.Keys, log: log("leader"), wake: newSignal(),
		watchers: map[chan struct{}]bool{}, fences: map[ft.HostID]*fencing{}, shown: map[ft.HostID]*x509.Certificate{},
	}
	l.seats = &seats{
		Cluster: o.Cluster, others: o.Config.TLS.On(), cfg: o.Config, peers: o.Hosts, lead: l,
		log: log("voters"), kicks: newSignal(), doing: make(chan string, 1), given: map[string]time.Time{},
		refused: map[ft.HostID]refusedSeat{},
	}
	l.seats.doing <- ""
	l.voter = VoterAPI{
		Cluster: o.Cluster, FenceDevices: l.FenceDevices, terms: o.Terms, others: l.seats.others, help: newFenceHelp(l.FenceDevices),
		peers: o.Hosts, reportSoon: o.Report, recovering: new(sync.Mutex), log: o.Log,
	}
	l.notifier = newNotifier(o.Config.Notify, l, o.Log)
	return l
}

// API returns what answers the requests to the leader.
func (l *Controller) API() API { return API{l} }

// VoterAPI returns what answers the requests to a voter.
func (l *Controller) VoterAPI() VoterAPI { return l.voter }

// Run runs the controller until ctx ends.
func (l *Controller) Run(ctx context.Context) error {
	var all errgroup.Group
	for _, run := range []func(context.Context) error{l.lead, l.seats.Run, l.voter.help.Run, l.notifier.Run} {
		all.Go(func() error { return run(ctx) })
	}
	return all.Wait()
}

// Wake makes the leader look at the cluster soon.
func (l *Controller) Wake() { l.wake.kick() }

// lead leads whenever raft says so, until ctx ends.
func (l *Controller) lead(ctx context.Context) error {
	var orders sync.WaitGroup
	defer orders.Wait()
	tick := time.NewTicker(leader.StepEvery)
	defer tick.Stop()
	var state leader.State
	var looked time.Time
	for {
		counted, look := true, false
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
			counted = false // a report does not change the membership
		case <-l.Voter.Changed():
			look = true // an operator may have changed something
		case <-l.Gossip.Changed():
		case <-tick.C:
		}
		if term, ok := l.reign(ctx); ok {
			if counted {
				l.countMembers()
			}
			l.align(ctx, term)
			l.beginFences(ctx, &orders)
			ledger := l.Voter.Ledger()
			// Building a view costs O(hosts and pairs), and reports arrive all the time.
			confirmed := l.takeConfirmation()
			if l.takeUrgent() || look || confirmed || running(ledger) || time.Since(looked) >= leader.LookEvery {
				looked = time.Now()
				if confirmed {
					state = state.Confirmed()
				}
				state.Ledger, state.Settings = ledger, l.settings()
				state = l.step(ctx, &orders, state, term)
			}
		} else {
			state, looked = leader.State{}, time.Time{}
		}
		l.tell()
	}
}

// running reports whether something waits for the next report: a plan, a failover, during which the guest is paused, or
// a host that is being switched off and may be heard again.
func running(l ledger.Ledger) bool {
	return slices.ContainsFunc(l.Controls.SwitchOffs, func(o ft.SwitchOff) bool { return o.Running }) || l.Run != nil && l.Run.Outcome == ft.RunRunning || slices.ContainsFunc(l.Records, ft.ServeRecord.Failing)
}

// settings returns the configuration for Step.
func (l *Controller) settings() leader.Settings {
	p, a, f := l.cfg.Policy, l.cfg.Auto, l.cfg.Failover
	modes := map[string]leader.FailoverMode{"off": leader.FailoverOff, "auto": leader.FailoverAuto}
	return leader.Settings{
		MaxUnprotected: l.cfg.COLO.MaxUnprotectedPairs,
		Failover:       leader.FailoverSettings{Mode: modes[f.Mode], FenceAfter: f.FenceAfter, PromoteAfter: f.PromoteAfter, HasFence: l.fencesItself(), ResetAfter: lease.ResetsAfter(f.FenceAfter, lease.WatchdogTimeout)},
		Attempts:       p.Attempts, Replan: p.Replan, Brake: leader.Brake{Share: a.BrakeShare, Within: a.BrakeWithin},
		Auto: leader.Auto{On: p.Mode == "auto", After: a.After, MovesPerHour: a.MovesPerHour, Windows: a.Windows, Cooldown: a.Cooldown, Even: a.Even},
	}
}

// confirm releases the brake, if it is on, because an operator has confirmed that the hosts are lost. It returns the
// hosts.
func (l *Controller) confirm() string {
	l.mu.Lock()
	was := l.brake
	l.brake, l.confirmed = "", was != ""
	l.mu.Unlock()
	l.Wake()
	return was
}

func (l *Controller) takeConfirmation() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.confirmed
	l.confirmed = false
	return was
}

func (l *Controller) takeUrgent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.urgent
	l.urgent = false
	return was
}

// autoStatus returns what the automatic mode waits for, according to the newest Step.
func (l *Controller) autoStatus() *ft.AutoStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &ft.AutoStatus{Mode: l.cfg.Policy.Mode, Held: l.auto.Held}
}

// reign reports whether we lead. It settles a new term first: everything that earlier leaders committed must be in our
// ledger before we act on it.
func (l *Controller) reign(ctx context.Context) (ft.Term, bool) {
	leads, term := l.Voter.IsLeader()
	l.mu.Lock()
	known := l.term
	if !leads {
		l.term = 0
		l.dropFences()
	}
	l.mu.Unlock()
	if !leads {
		if known != 0 {
			l.log.Info().Uint64("term", uint64(known)).Msg("no longer leading")
		}
		return 0, false
	}
	if term == known {
		return term, true
	}
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	if err := l.Voter.Settle(ctx); err != nil {
		l.log.Warn().Err(err).Msg("leadership not settled yet")
		return 0, false
	}
	l.mu.Lock()
	l.term, l.reports, l.alive = term, map[ft.HostID]leader.Received{}, nil
	l.held, l.brake, l.auto, l.confirmed = "", "", ft.AutoStatus{}, false
	l.newest, l.replies = leader.State{}, nil
	l.dropFences()
	l.mu.Unlock()
	l.log.Info().Uint64("term", uint64(term)).Msg("leading")
	l.reigns = time.Now()
	l.Gossip.SetLeadership(ft.Leadership{Leader: l.Host, Term: term})
	l.reportSoon()
	return term, true
}

// Leading reports whether we lead a settled term.
func (l *Controller) Leading() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term != 0
}

// Take stores a host's report if it is the newest one. A nil error tells the host that a leader with quorum has just
// heard it: its COLO primaries need not halt, and none of them is failed over for a while.
func (l *Controller) Take(r ft.Report) error {
	if !l.Voter.HasQuorum() {
		return ErrNotLeading
	}
	l.mu.Lock()
	old, ok := l.reports[r.Availability.Host]
	again := ok && r.Availability.Stamp == old.Report.Availability.Stamp // it came twice
	taken := l.term != 0 && l.reports != nil && (!ok || again || r.Availability.Stamp.Newer(old.Report.Availability.Stamp))
	if taken && !again {
		l.reports[r.Availability.Host] = leader.Received{Report: r, At: time.Now()}
		l.urgent = l.urgent || leader.Urgent(old.Report, r)
	}
	l.mu.Unlock()
	l.Wake()
	if !taken {
		return &ft.Fault{Code: ft.FaultRefused, Text: "the report is not newer than the host's last one, or this host is not the leader"}
	}
	return nil
}

// view returns what this leader knows now.
func (l *Controller) view() ft.View {
	members := l.Gossip.Members()
	ledger := l.Voter.Ledger()
	in := leader.Inputs{
		Now: time.Now(), Policy: l.cfg.Policy.Policy, Members: members, Settle: leader.SettleFor, MaxAge: leader.MissedReports * l.cfg.Cluster.Interval,
		Quorum: l.Voter.HasQuorum(), Run: ledger.Run, Record: ledger.Record, Controls: ledger.Controls, Rules: l.cfg.Rules, Alarms: slices.Concat(l.Gossip.Conflicts(), l.certificates(members, time.Now()), l.keys.KeyAlarms()),
		Records: ledger.Records, COLOStrict: l.cfg.COLO.Mode == "strict",
	}
	in.Policy.COLOBandwidthMiB, in.Policy.BandwidthMiB = int64(l.cfg.COLO.Bandwidth), int64(l.cfg.Migration.Bandwidth)
	for _, h := range l.Gossip.Availabilities() {
		in.Availabilities = append(in.Availabilities, h.Availability)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	in.Leadership = ft.Leadership{Leader: l.Host, Term: l.term}
	in.MembersSince = l.noteMembers(members, in.Now)
	for _, r := range l.reports {
		in.Reports = append(in.Reports, r)
	}
	return leader.BuildView(in)
}

// holds returns the reason why no further move starts. The view may be newer than the newest Step.
func (l *Controller) holds(v *ft.View) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.held, v.Unsettled)
}

// countMembers notes who is alive even if nobody asks for a view. Otherwise the first view would show all hosts as new.
func (l *Controller) countMembers() {
	members := l.Gossip.Members()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteMembers(members, time.Now())
}

// noteMembers returns since when the set of live hosts has not changed.
func (l *Controller) noteMembers(members []ft.Member, at time.Time) time.Time {
	alive := map[ft.HostID]bool{}
	same := true
	for _, m := range members {
		if m.State == ft.StateAlive && !m.Left {
			alive[m.Host] = true
			same = same && l.alive[m.Host]
		}
	}
	if l.alive == nil || !same || len(alive) != len(l.alive) {
		l.alive, l.membersSince = alive, at
	}
	return l.membersSince
}

// step decides what to do, and does it.
func (l *Controller) step(ctx context.Context, orders *sync.WaitGroup, state leader.State, term ft.Term) leader.State {
	view := l.view()
	if view.Leadership.Term != term {
		return state
	}
	l.mu.Lock()
	state.Replies = l.replies
	l.mu.Unlock()
	next, actions := leader.Step(time.Now(), state, view)
	l.mu.Lock()
	l.newest = next
	l.held, l.auto, l.brake = next.Held, next.Auto, ""
	if next.Brake != nil {
		l.brake = next.Brake.Text
	}
	l.mu.Unlock()
	off := map[ft.HostID]int{}
	for _, act := range actions {
		switch {
		case act.SwitchOff != nil:
			off[act.SwitchOff.Host] = act.SwitchOff.Attempt
		case act.Order != nil:
			orders.Go(func() { l.send(ctx, *act.Order) })
		case act.Promote != nil:
			orders.Go(func() { l.promote(ctx, *act.Promote) })
		case act.Pause != nil:
			orders.Go(func() { l.halt(ctx, *act.Pause) })
		case act.Restore != nil:
			orders.Go(func() { l.restore(ctx, *act.Restore) })
		case act.Abort != nil:
			orders.Go(func() { l.abort(ctx, *act.Abort) })
		case act.Propose != nil:
			if why := l.mayWrite(*act.Propose); why != nil {
				l.log.Debug().Err(why).Stringer("entry", act.Propose.Kind).Msg("not written")
				continue // nothing else of a Step depends on it
			}
			if err := l.propose(ctx, *act.Propose); err != nil {
				l.log.Warn().Err(err).Stringer("entry", act.Propose.Kind).Int("move", act.Propose.Move).Msg("not committed")
				return state.Interrupted(next)
			}
			l.logEntry(*act.Propose)
			l.count(*act.Propose, state.Ledger.Run)
		}
	}
	l.fenceItself(off)
	return next
}

func (l *Controller) propose(ctx context.Context, e ledger.Entry) error {
	ctx, cancel := context.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	return l.Voter.Propose(ctx, e)
}

func (l *Controller) logEntry(e ledger.Entry) {
	ev := l.log.Info().Str("run", e.Of).Uint64("term", uint64(e.Term))
	switch e.Kind {
	case ledger.EntryIntent:
		ev.Int("move", e.Move).Msg("move starts")
	case ledger.EntryResult:
		ev.Int("move", e.Move).Stringer("phase", e.Phase).Str("code", e.Code).Str("detail", e.Detail).Msg("move ended")
	case ledger.EntryEnd:
		ev.Stringer("outcome", e.Outcome).Msg("plan ended")
	case ledger.EntryRun:
		ev.Str("plan", e.Run.Plan.ID).Str("follows", e.Run.Follows).Int("round", e.Run.Round).Int("moves", len(e.Run.Plan.Moves)).Msg("plan starts")
	case ledger.EntryResume:
		ev.Msg("pause is over")
	case ledger.EntryObserved:
		l.log.Debug().Int("pairs", len(e.Pairs)).Msg("statuses noted")
	case ledger.EntryFailover, ledger.EntryFailoverResult, ledger.EntryOffer:
		l.log.Warn().Str("pair", e.Failover.Pair).Str("from", string(e.Failover.From)).Str("to", string(e.Failover.To)).
			Stringer("phase", e.Failover.Phase).Str("detail", e.Failover.Detail).Stringer("entry", e.Kind).Msg("failover")
	case ledger.EntryHostBack:
		ev.Str("host", e.Target).Str("detail", e.Detail).Msg("a host that was forgotten or switched off is back")
	case ledger.EntryFence, ledger.EntryFenceResult:
		l.log.Warn().Str("host", e.Target).Int("attempt", e.Attempt).Str("reason", e.Reason).Str("detail", e.Detail).Bool("given_up", e.Abort).Msg("the leader switches off a host automatically")
	case ledger.EntryServe, ledger.EntryStandalone, ledger.EntryForget, ledger.EntryForgetHost, ledger.EntryLedger, ledger.EntryMaintain, ledger.EntryNotified, ledger.EntryVoters:
	case ledger.EntryUnset, ledger.EntryCancel, ledger.EntryPlan, ledger.EntryPause, ledger.EntryCordon, ledger.EntryUncordon, ledger.EntryDrain, ledger.EntryUndrain:
	}
}

// send sends an order to its source host. The result arrives with a report, even if the answer is lost.
func (l *Controller) send(ctx context.Context, o ft.Order) {
	ctx, cancel := context.WithTimeout(ctx, leader.OrderTimeout)
	defer cancel()
	if _, err := l.peers.Order(ctx, o); err != nil {
		l.log.Warn().Err(err).Str("order", o.ID).Str("host", string(o.Carrier())).Msg("order not accepted")
	}
	l.Wake()
}

// abort tells a source host to abort an order. Whether it did arrives with a report.
func (l *Controller) abort(ctx context.Context, a leader.Abort) {
	ctx, cancel := context.WithTimeout(ctx, leader.OrderTimeout)
	defer cancel()
	if _, err := l.peers.Abort(ctx, a.Source, a.Order); err != nil {
		l.log.Warn().Err(err).Str("order", a.Order.ID).Str("source", string(a.Source)).Msg("abort not accepted")
	}
	l.Wake()
}

// watch returns a channel that receives an element after each change, until done is called.
func (l *Controller) watch() (changed <-chan struct{}, done func()) {
	c := make(chan struct{}, 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watchers[c] = true
	return c, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.watchers, c)
	}
}

func (l *Controller) tell() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.watchers {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// ErrNotLeading is returned to callers of a host that has just lost leadership.
var ErrNotLeading = &ft.Fault{Code: ft.FaultUnavailable, Text: "this host does not lead any more", Hint: "try again", Undone: true}
