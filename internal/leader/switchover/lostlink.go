package switchover

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// A guest whose host has lost the link of the guest's network runs, but no client reaches it. The leader moves such a guest to a
// replica whose host has working links. It uses only an ordinary switchover: the guest is otherwise healthy, so a boot would lose
// its memory for a fault that may end at any moment.

const (
	// LinkLostAfter is how long a guest must be without a link before it is moved. A switch that restarts a port is faster.
	LinkLostAfter = 30 * time.Second
	// linkProvenAfter is how long a replica's links must have been up before the guest is moved there.
	linkProvenAfter = time.Minute
	// linkProvenAgainAfter replaces linkProvenAfter for linkMoveMemory after the leader has moved the guest. Otherwise links that
	// fail in turn would move the guest back and forth.
	linkProvenAgainAfter = 10 * time.Minute
	linkMoveMemory       = time.Hour
	// linkMoveRetryDelay is the delay after a switchover that has failed or was cancelled. Each attempt may pause the guest.
	linkMoveRetryDelay = 5 * time.Minute
)

// Checker finds the switchover that the leader could begin for a guest, or the reason why there is none.
type Checker struct {
	*assess.Cluster
}

// NewChecker returns a Checker for one moment of the cluster.
func NewChecker(c *assess.Cluster) *Checker {
	return &Checker{Cluster: c}
}

// Starter begins the switchovers of guests that have lost their disk or their link.
type Starter struct {
	*round.Round
	switchovers *Checker
}

// NewStarter returns a Starter for one Step.
func NewStarter(r *round.Round) *Starter {
	return &Starter{Round: r, switchovers: NewChecker(r.Cluster)}
}

// trackLinks updates State.Links. A period ends if the host's reports stop, because the links may have changed meanwhile.
func (st *Starter) trackLinks() {
	before := st.State.Links
	st.State.Links = make(map[leader.LinkPlace]leader.LinkPeriod, len(before))
	for s := range reported.AllDomains(st.View) {
		if !reported.IsMirroredOrCOLO(s.Guest) || !reported.IsReporting(s.Host) {
			continue
		}
		place, isUp := leader.LinkPlace{Host: s.Host.Host, Uuid: s.Guest.UUID}, len(s.Guest.NoLink) == 0
		period, isKnown := before[place]
		if !isKnown || period.IsUp != isUp {
			period = leader.LinkPeriod{IsUp: isUp, Since: st.Now.Add(-s.Host.Age)}
		}
		st.State.Links[place] = period
	}
}

// linksUnchangedFor returns for how long reports have shown the links of an instance as they are now.
func (c *Checker) linksUnchangedFor(s reported.Instance) time.Duration {
	period, isKnown := c.State.Links[leader.LinkPlace{Host: s.Host.Host, Uuid: s.Guest.UUID}]
	if !isKnown || period.IsUp != (len(s.Guest.NoLink) == 0) {
		return 0
	}
	return c.Ago(period.Since) - s.Host.Age
}

// MoveGuestsWithoutLink begins the switchover of the first guest, in start order, that has lost a link and can be moved. One Step
// begins at most one, so that the checks of the next one see it in the ledger.
func (st *Starter) MoveGuestsWithoutLink() {
	st.trackLinks()
	if !st.View.Majority || st.MissesHost() {
		return
	}
	var due []string
	for i := range st.View.Protected {
		if a := st.Assess(st.View.Protected[i].Pair); a.HasLostLink() && st.switchovers.linksUnchangedFor(a.Primary()) >= LinkLostAfter {
			due = append(due, a.PairName())
		}
	}
	if len(due) == 0 || st.BeginsFailover() {
		return
	}
	slices.SortFunc(due, assess.StartOrders(st.State.Ledger.FailoverRecords).Compare)
	for _, pair := range due {
		a := st.Assess(pair)
		if a.Record().FailoverInProgress() {
			continue
		}
		f, err := st.switchovers.ToLink(a)
		if err != nil || !st.FitsBeside(st.switchovers.PlannedFailoversUnderWay(), ft.Move{From: f.From, To: f.To}) {
			continue
		}
		reason := reasons.LeavesLostLink.With(f.From, strings.Join(a.Primary().Guest.NoLink, ", "))
		st.Propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f, AuditInfo: ft.AuditInfo{Reason: reason.String()}})
		return
	}
}

// PlannedFailoversUnderWay returns the open switchovers and drills, as moves that count against policy.limits.
func (c *Checker) PlannedFailoversUnderWay() (all []ft.Move) {
	for i := range c.State.Ledger.FailoverRecords {
		if f := c.State.Ledger.FailoverRecords[i].Failover; f != nil && f.Phase == ft.FailoverIntent && f.Kind().Planned() {
			all = append(all, ft.Move{From: f.From, To: f.To})
		}
	}
	return all
}

// ToLink returns the switchover that gives a guest with a lost link its clients back, or the reason why there is none.
func (c *Checker) ToLink(a *assess.Assessment) (ft.Failover, error) {
	if err := c.checkMayLeaveLostLink(a); err != nil {
		return ft.Failover{}, err
	}
	var obstacle error
	for _, r := range a.RankedTargets() {
		var f ft.Failover
		err := c.checkGivesLink(a, r.Instance)
		if err == nil {
			f, err = c.To(a.PairName(), r.Host.Host)
		}
		if err == nil {
			return f, nil
		}
		obstacle = cmp.Or(obstacle, err)
	}
	return ft.Failover{}, cmp.Or[error](obstacle, reasons.NoReplicaInSync.With())
}

// checkMayLeaveLostLink returns an error if the leader must leave a guest with a lost link where it is, whatever its replicas' hosts
// could offer.
func (c *Checker) checkMayLeaveLostLink(a *assess.Assessment) error {
	guest, last := a.Primary().Guest, lastUnrequestedSwitchover(*a.Record().FailoverRecord)
	switch {
	case !c.PauseText().IsZero():
		return reasons.ClusterIsPaused.With()
	case !c.State.Automatic(c.Now):
		return reasons.LinkMoveNotAutomatic.With()
	case assess.HasNoClients(a.Record().Hosts, *guest), guest.NoLinkUnneeded:
		return reasons.LinkUnneeded.With()
	case !a.Kind().Has(ft.Switchover), c.View.ProtectedPair(a.PairName()).Protection.Shared:
		return reasons.LinkMoveNeedsMirror.With()
	case guest.Breakdown != ft.BreakdownNone:
		return ft.Verbatim(guest.Breakdown.Text(a.PrimaryHost()))
	case last != nil && last.Phase == ft.FailoverFailed && c.Ago(last.Ended) < linkMoveRetryDelay:
		return reasons.LinkMoveFailed.With(last.To, linkMoveRetryDelay)
	}
	if task := ledger.TaskHolding(c.State.Ledger.Tasks, guest.UUID); task != nil && task.By != ft.AutoBy {
		return reasons.AwaitsOperation.With(task.ID, task.Text)
	}
	return c.CheckMovable(*a.Record().FailoverRecord)
}

// checkGivesLink returns nil if a replica's host accepts the guest, and the guest's clients would reach it there on all networks.
func (c *Checker) checkGivesLink(a *assess.Assessment, replica reported.Instance) error {
	to, address := replica.Host.Host, c.AddressOf(a.PairName())
	deadEnds := replica.Guest.DeadEnds
	if why := ft.FirstReason(reported.WhyClosed(reported.HostByName(c.View, to), to), replica.WhyUnready(), ft.Verbatim(address.WhyItStaysBehind(to))); !why.IsZero() {
		return why
	}
	switch {
	case len(deadEnds) > 0:
		return reasons.TargetHasNoUplink.With(to, text.List(deadEnds))
	case address.IsUnchecked(to):
		return reasons.TargetHookUnchecked.With(to)
	}
	last := lastUnrequestedSwitchover(*a.Record().FailoverRecord)
	if last != nil && last.Phase == ft.FailoverDone && c.Ago(last.Ended) < linkMoveMemory {
		return c.checkLinksUpFor(replica, linkProvenAgainAfter)
	}
	return c.checkLinksUpFor(replica, linkProvenAfter)
}

// checkLinksUpFor returns nil if all links of a replica have been up for the given time.
func (c *Checker) checkLinksUpFor(replica reported.Instance, atLeast time.Duration) error {
	if len(replica.Guest.NoLink) > 0 || c.linksUnchangedFor(replica) < atLeast {
		return reasons.TargetLinksUnproven.With(replica.Host.Host, atLeast)
	}
	return nil
}

// lastUnrequestedSwitchover returns a guest's latest failover if it is a switchover that the leader began because of a fault, and
// otherwise nil.
func lastUnrequestedSwitchover(record ft.FailoverRecord) *ft.Failover {
	if f := record.Failover; f != nil && f.Switch && f.By == "" {
		return f
	}
	return nil
}

// CheckLinksForFailback returns an error if an automatic failback would take a guest to links that are down, or that have driven it
// away and have not been up for linkMoveMemory since. The guest works where it is, so it can wait that long.
func (c *Checker) CheckLinksForFailback(record ft.FailoverRecord, to ft.HostID) error {
	replica := c.Assess(record.Pair).Instance(ft.Instance{Host: to, UUID: record.UUID})
	if !replica.IsReported() {
		return nil
	}
	if last := lastUnrequestedSwitchover(record); last != nil && last.Phase == ft.FailoverDone {
		return c.checkLinksUpFor(replica, linkMoveMemory)
	}
	if len(replica.Guest.NoLink) > 0 {
		return replica.WhyUnready()
	}
	return nil
}
