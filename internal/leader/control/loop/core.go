package loop

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/view"
)

// Raft gives access to the replicated ledger.
type Raft interface {
	Ledger() ledger.Ledger
	Voters() []ft.HostID
	HasMajority() bool
	Propose(ctx context.Context, e ledger.Entry) error
}

// Agents sends the requests that decide.Step has decided on to the hosts' agents, including the leader's own.
type Agents interface {
	Order(ctx context.Context, o ft.Order) (ft.OrderStatus, error)
	Abort(ctx context.Context, source ft.HostID, o wire.OrderAbort) (ft.OrderStatus, error)
	Promote(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	Withdraw(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	Pause(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	Drop(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error
	SetPair(ctx context.Context, at ft.HostID, domain string, m *ft.PairMetadata) error
}

// Options configure a Core. All fields are required unless their comments say otherwise.
type Options struct {
	Host   ft.HostID
	Raft   Raft
	Agents Agents
	// Settings returns the settings that are currently in effect. It must not call the Core.
	Settings func() leader.Settings
	// Inputs returns what gossip and the configuration add to a view. The Core fills in the ledger and the reports.
	Inputs func() view.Inputs
	// Decide is decide.Step, or a test's replacement for it.
	Decide func(time.Time, leader.State, ft.View) (leader.State, []leader.Action)
	// Status builds the cluster's status from a view and the ledger, for SharedStatus.
	Status func(ft.View, ledger.Ledger) overview.Status
	// PowerOff fences a host, and returns the name of the device that powered it off.
	PowerOff func(ctx context.Context, h ft.HostID) (by string, err error)
	// Silent reports whether a host's kernel fails to answer a connection attempt. An error means that the probe was
	// inconclusive.
	Silent func(ctx context.Context, h ft.HostID) (bool, error)
	// GiveWay hands leadership to another voter, if one can take it. It does not block.
	GiveWay func(why string)
	// Verify asks a host to verify a replica. It is needed only if Settings has a schedule for verifications.
	Verify func(ctx context.Context, at ft.HostID, o wire.VerifyOrder) (ft.Verification, error)
	// SetGroup writes a group's metadata into a guest. It is needed only if groups can be unset.
	SetGroup func(ctx context.Context, at ft.HostID, uuid string, m *ft.GroupMetadata) error
	// Committed is called for each entry that a step has committed. It also gets the run (the progress of the latest plan) as
	// it was before the step.
	Committed func(ledger.Entry, *ft.Run)
	// DiskFull returns why this host cannot write to its disk, or an empty string if it can.
	DiskFull func() string
	Now      func() time.Time
	// Go runs a request in the background.
	Go func(ctx context.Context, request func(context.Context))
	// Wake asks for Step to be called soon. It does not block.
	Wake func()
	Log  zerolog.Logger
}

// Core is the part of the leader that both the agent and the simulator run. It collects the hosts' reports, executes what
// decide.Step decides, and grants leases (time-limited permissions to run a guest). Each step reads a view, which is the
// picture of the cluster built from the reports, and the ledger, which is the state that Raft replicates.
//
// So that the simulator can control time, Core waits only through package clock, and never while it holds mu.
type Core struct {
	// knowsRecoveryInstances is true once this agent has asked every archive for its recovery instances, or has followed
	// another leader long enough for that leader to have done so.
	knowsRecoveryInstances atomic.Bool

	o   Options
	log zerolog.Logger

	lastView   lastResult[view.Inputs, ft.View]
	lastStatus lastResult[statusInputs, *wholeStatus]
	// newestStatus is the result in lastStatus, which can be read while the next one is being built.
	newestStatus atomic.Pointer[wholeStatus]
	// reusingStatus is held by recentWhole, so that only one of many readers replaces a status that is too old.
	reusingStatus sync.Mutex
	guestWatchers guestWatchers

	mu          sync.Mutex
	term        ft.Term   // term is the Raft term in which this host leads, or 0 if it does not lead. It is set by Begin.
	termBeganAt time.Time // termBeganAt is when Begin was called.
	// reports holds the latest report of each host in this term.
	reports       map[ft.HostID]view.Received
	members       settling
	hasUrgentNews bool         // hasUrgentNews is true if a report or probe has news that must not wait for the next regular step.
	newest        leader.State // newest is the state after the latest step, even if that step's entries were not committed.
	hasStepped    bool         // hasStepped is true if there has been a step since the record of the guests was last compared with the status.
	// replies are the hosts' answers to the requests of earlier steps.
	replies leader.Replies
	probes  leader.Probes
	// brakeReason describes the lost hosts that have engaged the mass-failure brake, which holds back automatic plans when
	// many hosts are lost at once. It is empty otherwise.
	brakeReason   string
	lossConfirmed bool // lossConfirmed is true if an operator has confirmed that those hosts are lost, and no step has seen that yet.
	fences        map[ft.HostID]*fencing

	// Only Begin, StepDown and Step use the fields of this group, and a single goroutine calls them.
	state      leader.State
	lastStepAt time.Time
}

// New returns a core that does not lead yet.
func New(o Options) *Core { return &Core{o: o, log: o.Log, fences: map[ft.HostID]*fencing{}} }

// ErrNotLeading is returned for a request to a host that is not the leader, typically because it has just lost leadership.
var ErrNotLeading = reasons.NoLongerLeader.With().Fault(ft.FaultUnavailable).Unapplied()

// Begin starts a term, and forgets the reports and replies of any earlier one. The caller must ensure that everything that
// earlier leaders committed is already in the ledger.
func (c *Core) Begin(term ft.Term) {
	c.StepDown()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.term = term
	c.termBeganAt = c.o.Now()
	c.reports = map[ft.HostID]view.Received{}
	c.members = settling{}
	c.newest = leader.State{}
	c.replies = nil
	c.probes = nil
	c.brakeReason = ""
	c.lossConfirmed = false
}

// StepDown ends the current term, if there is one, and aborts its fences.
func (c *Core) StepDown() {
	c.state = leader.State{}
	c.lastStepAt = time.Time{}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.term = 0
	c.dropFences()
}

// Term returns the term in which this host leads, or 0 if it does not lead.
func (c *Core) Term() ft.Term {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.term
}

// Leading reports whether this host is the leader and Begin has been called for its term.
func (c *Core) Leading() bool { return c.Term() != 0 }

// Newest returns the state after the latest step.
func (c *Core) Newest() leader.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newest
}

// StateWith returns the state of the latest step, updated with the given ledger and the latest replies. Requests that arrive
// between two steps assess guests from it.
func (c *Core) StateWith(committed ledger.Ledger) leader.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.newest
	s.Ledger = committed
	s.Settings = c.o.Settings()
	s.Replies = c.replies
	return s
}

// AcceptReport stores a host's report, unless the leader already has a newer one. A nil error renews that host's leases: it is a
// promise not to fail over the host's primaries for a while. A leader without a majority cannot keep that promise, so it
// refuses the report.
func (c *Core) AcceptReport(r ft.Report) error {
	if !c.o.Raft.HasMajority() {
		return ErrNotLeading
	}
	defer c.o.Wake()
	c.mu.Lock()
	defer c.mu.Unlock()
	old, known := c.reports[r.Availability.Host]
	version := r.Availability.ReportVersion
	last := old.Report.Availability.ReportVersion
	isDuplicate := known && version == last
	isOlder := known && version != last && !version.Newer(last)
	switch {
	case c.term == 0, isOlder:
		return &ft.Fault{Code: ft.FaultRefused, Text: "the report is not newer than the host's last one, or this host is not the leader"}
	case !isDuplicate:
		c.reports[r.Availability.Host] = view.Received{Report: r, At: c.o.Now()}
		c.hasUrgentNews = c.hasUrgentNews || records.HasUrgentChanges(old.Report, r)
	}
	return nil
}

// Inputs returns everything that this leader currently knows, as the input for a view.
func (c *Core) Inputs() view.Inputs {
	in := c.o.Inputs()
	committed := c.o.Raft.Ledger()
	in.Now = c.o.Now()
	in.Settle = leader.SettleFor
	in.Majority = c.o.Raft.HasMajority()
	in.Voters = c.o.Raft.Voters()
	in.Run = committed.Run
	in.Record = committed.Compliance
	in.Records = committed.FailoverRecords
	in.Controls = committed.Controls
	in.Archives = committed.ArchiveReports.Archives
	in.Ended = committed.Ended
	in.Ownership = committed.Ownership
	in.PassedOver = committed.PassedOver
	in.LeftClean, in.LeftLossless = committed.LeftClean, committed.LeftLossless
	in.LeftUnconfirmed = committed.LeftUnconfirmed
	in.Unset = committed.Unset
	in.Requests = committed.Requests
	c.mu.Lock()
	defer c.mu.Unlock()
	in.Leadership = ft.Leadership{Leader: c.o.Host, Term: c.term}
	in.Leads = c.termBeganAt
	in.MembersSince = c.members.observe(in.Members, in.Now)
	in.Reports = slices.Grow(in.Reports, len(c.reports))
	for _, host := range slices.Sorted(maps.Keys(c.reports)) { // The order lets two inputs be compared.
		in.Reports = append(in.Reports, c.reports[host])
	}
	return in
}

// buildView builds a view as of this moment, for a decision that depends on the ages of the reports.
func (c *Core) buildView() ft.View { return view.Build(c.Inputs()) }

// RecordMembers records which hosts are alive, even while nothing asks for a view. Otherwise the next view would treat all
// hosts as having just appeared, and planning would wait for the membership to become stable.
func (c *Core) RecordMembers(members []ft.Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members.observe(members, c.o.Now())
}

// HoldReason returns why no further move may start, or no reason if moves may start. It also consults the view, which may
// be newer than the latest step.
func (c *Core) HoldReason(v *ft.View) ft.Reason {
	c.mu.Lock()
	defer c.mu.Unlock()
	return ft.FirstReason(c.newest.HoldReason, v.Unsettled)
}

// ReleaseBrake releases the mass-failure brake, because an operator has confirmed that the hosts are really lost. It returns
// the description of those hosts, or an empty string if it was not engaged. A dry run leaves it engaged.
func (c *Core) ReleaseBrake(ctx context.Context) string {
	defer c.o.Wake()
	c.mu.Lock()
	defer c.mu.Unlock()
	lostHosts := c.brakeReason
	if lostHosts != "" && !api.IsDryRun(ctx) {
		c.brakeReason = ""
		c.lossConfirmed = true
	}
	return lostHosts
}

// ReportOf returns the latest report of a host in this term, or the zero value.
func (c *Core) ReportOf(h ft.HostID) ft.Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reports[h].Report
}

// LiveHosts returns the hosts that were alive when the members were last recorded, sorted by name.
func (c *Core) LiveHosts() []ft.HostID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.members.alive))
}

// LiveReports yields the latest report of each live host, in no particular order. The core is locked meanwhile, so the body of the
// loop must not call it.
func (c *Core) LiveReports() iter.Seq2[ft.HostID, ft.Report] {
	return func(yield func(ft.HostID, ft.Report) bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		for h, r := range c.reports {
			if c.members.alive[h] && !yield(h, r.Report) {
				return
			}
		}
	}
}
