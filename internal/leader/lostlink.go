package leader

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// A guest whose host has lost the link of the guest's network runs, but no client reaches it. The leader moves such a guest to a
// replica whose host has working links. It uses only an ordinary switchover: the guest is otherwise healthy, so a boot would lose
// its memory for a fault that may end at any moment.

const (
	// linkLostAfter is how long a guest must be without a link before it is moved. A switch that restarts a port is faster.
	linkLostAfter = 30 * time.Second
	// linkProvenAfter is how long a replica's links must have been up before the guest is moved there.
	linkProvenAfter = time.Minute
	// linkProvenAgainAfter replaces linkProvenAfter for linkMoveMemory after the leader has moved the guest. Otherwise links that
	// fail in turn would move the guest back and forth.
	linkProvenAgainAfter = 10 * time.Minute
	linkMoveMemory       = time.Hour
	// linkMoveRetryDelay is the delay after a switchover that has failed or was cancelled. Each attempt may pause the guest.
	linkMoveRetryDelay = 5 * time.Minute
)

// linkPlace identifies a guest or one of its replicas.
type linkPlace struct {
	host ft.HostID
	uuid string
}

// linkPeriod is a period in which all reports of a host have said the same about the links of an instance.
type linkPeriod struct {
	isUp  bool
	since time.Time // when the first of these reports arrived
}

// trackLinks updates State.Links. A period ends if the host's reports stop, because the links may have changed meanwhile.
func (d *decision) trackLinks() {
	before := d.state.Links
	d.state.Links = make(map[linkPlace]linkPeriod, len(before))
	for s := range allDomains(d.view) {
		if !isMirroredOrCOLO(s.guest) || !isReporting(s.host) {
			continue
		}
		place, isUp := linkPlace{s.host.Host, s.guest.UUID}, len(s.guest.NoLink) == 0
		period, isKnown := before[place]
		if !isKnown || period.isUp != isUp {
			period = linkPeriod{isUp: isUp, since: d.now.Add(-s.host.Age)}
		}
		d.state.Links[place] = period
	}
}

// linksUnchangedFor returns for how long reports have shown the links of an instance as they are now.
func (d *decision) linksUnchangedFor(s reportedInstance) time.Duration {
	period, isKnown := d.state.Links[linkPlace{s.host.Host, s.guest.UUID}]
	if !isKnown || period.isUp != (len(s.guest.NoLink) == 0) {
		return 0
	}
	return d.ago(period.since) - s.host.Age
}

// moveGuestsWithoutLink begins the switchover of the first guest, in start order, that has lost a link and can be moved. One Step
// begins at most one, so that the checks of the next one see it in the ledger.
func (d *decision) moveGuestsWithoutLink() {
	d.trackLinks()
	if !d.view.Majority || d.missesHost() {
		return
	}
	var due []string
	for i := range d.view.Protected {
		if a := d.assess(d.view.Protected[i].Pair); a.hasLostLink() && d.linksUnchangedFor(*a.primary) >= linkLostAfter {
			due = append(due, a.pair)
		}
	}
	if len(due) == 0 || d.beginsFailover() {
		return
	}
	slices.SortFunc(due, StartOrders(d.state.Ledger.FailoverRecords).Compare)
	for _, pair := range due {
		a := d.assess(pair)
		if a.record.FailoverInProgress() {
			continue
		}
		f, err := d.switchoverToLink(a)
		if err != nil || !d.fitsBeside(d.plannedFailoversUnderWay(), ft.Move{From: f.From, To: f.To}) {
			continue
		}
		reason := fmt.Sprintf("%s has no link on %s", f.From, strings.Join(a.primary.guest.NoLink, ", "))
		d.propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f, AuditInfo: ft.AuditInfo{Reason: reason}})
		return
	}
}

// beginsFailover reports whether this Step has proposed a failover, whose memory the ledger does not account for yet.
func (d *decision) beginsFailover() bool {
	return slices.ContainsFunc(d.actions, func(a Action) bool { return a.Propose != nil && a.Propose.Kind == ledger.EntryFailover })
}

// plannedFailoversUnderWay returns the open switchovers and drills, as moves that count against policy.limits.
func (d *decision) plannedFailoversUnderWay() (all []ft.Move) {
	for i := range d.state.Ledger.FailoverRecords {
		if f := d.state.Ledger.FailoverRecords[i].Failover; f != nil && f.Phase == ft.FailoverIntent && f.Kind().Planned() {
			all = append(all, ft.Move{From: f.From, To: f.To})
		}
	}
	return all
}

// hasLostLink reports whether the guest has a process on a live host that has no link on one of the guest's networks.
func (a *Assessment) hasLostLink() bool {
	return a.activeOnLiveHost() && len(a.primary.guest.NoLink) > 0
}

// switchoverToLink returns the switchover that gives a guest with a lost link its clients back, or the reason why there is none.
func (d *decision) switchoverToLink(a *Assessment) (ft.Failover, error) {
	if err := d.checkMayLeaveLostLink(a); err != nil {
		return ft.Failover{}, err
	}
	replicas := slices.DeleteFunc(slices.Clone(a.Replicas), func(r Replica) bool { return !a.isCurrent(r) })
	slices.SortStableFunc(replicas, func(x, y Replica) int {
		return slices.Compare(a.targetRank(y.reportedInstance), a.targetRank(x.reportedInstance))
	})
	var obstacle error
	for _, r := range replicas {
		var f ft.Failover
		err := d.checkGivesLink(a, r.reportedInstance)
		if err == nil {
			f, err = d.switchoverTo(a.pair, r.host.Host)
		}
		if err == nil {
			return f, nil
		}
		obstacle = cmp.Or(obstacle, err)
	}
	return ft.Failover{}, cmp.Or(obstacle, errors.New("it has no replica in sync"))
}

// checkMayLeaveLostLink returns an error if the leader must leave a guest with a lost link where it is, whatever its replicas' hosts
// could offer.
func (d *decision) checkMayLeaveLostLink(a *Assessment) error {
	guest, last := a.primary.guest, lastUnrequestedSwitchover(*a.record.FailoverRecord)
	switch {
	case d.pauseText() != "":
		return errors.New("the cluster is paused")
	case !d.state.Automatic(d.now):
		return errors.New("failover.mode is not auto")
	case hasNoClients(a.record.Hosts, *guest), guest.NoLinkUnneeded:
		return errors.New("its owner has stated that it has no clients there")
	case !a.kind().Has(ft.Switchover), d.view.ProtectedPair(a.pair).Protection.Shared:
		return errors.New("it is not a mirrored guest with local disks")
	case guest.Breakdown != ft.BreakdownNone:
		return errors.New(guest.Breakdown.Text(a.primaryHost))
	case last != nil && last.Phase == ft.FailoverFailed && d.ago(last.Ended) < linkMoveRetryDelay:
		return fmt.Errorf("its switchover to %s has failed, and is repeated only after %v", last.To, linkMoveRetryDelay)
	}
	if task := ledger.TaskHolding(d.state.Ledger.Tasks, guest.UUID); task != nil && task.By != ft.AutoBy {
		return fmt.Errorf("operation %s (%s) is running", task.ID, task.Text)
	}
	return d.checkFailbackGuest(*a.record.FailoverRecord)
}

// checkGivesLink returns nil if a replica's host accepts the guest, and the guest's clients would reach it there on all networks.
func (d *decision) checkGivesLink(a *Assessment, replica reportedInstance) error {
	to, address := replica.host.Host, d.addressOf(a.pair)
	deadEnds := replica.guest.DeadEnds
	if why := cmp.Or(whyClosed(hostByName(d.view, to), to), replica.whyUnready(), address.WhyItStaysBehind(to)); why != "" {
		return errors.New(why)
	}
	switch {
	case len(deadEnds) > 0:
		return fmt.Errorf("%s has no uplink for %s", to, text.List(deadEnds))
	case address.IsUnchecked(to):
		return fmt.Errorf("its address hook has not passed its check on %s", to)
	}
	last := lastUnrequestedSwitchover(*a.record.FailoverRecord)
	if last != nil && last.Phase == ft.FailoverDone && d.ago(last.Ended) < linkMoveMemory {
		return d.checkLinksUpFor(replica, linkProvenAgainAfter)
	}
	return d.checkLinksUpFor(replica, linkProvenAfter)
}

// checkLinksUpFor returns nil if all links of a replica have been up for the given time.
func (d *decision) checkLinksUpFor(replica reportedInstance, atLeast time.Duration) error {
	if len(replica.guest.NoLink) > 0 || d.linksUnchangedFor(replica) < atLeast {
		return fmt.Errorf("its links on %s must first stay up for %v", replica.host.Host, atLeast)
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

// checkLinksForFailback returns an error if an automatic failback would take a guest to links that are down, or that have driven it
// away and have not been up for linkMoveMemory since. The guest works where it is, so it can wait that long.
func (d *decision) checkLinksForFailback(record ft.FailoverRecord, to ft.HostID) error {
	replica := findInstance(d.assess(record.Pair).instances, ft.Instance{Host: to, UUID: record.UUID})
	if !replica.isReported() {
		return nil
	}
	if last := lastUnrequestedSwitchover(record); last != nil && last.Phase == ft.FailoverDone {
		return d.checkLinksUpFor(replica, linkMoveMemory)
	}
	if len(replica.guest.NoLink) > 0 {
		return errors.New(replica.whyUnready())
	}
	return nil
}

// adviseOnLostLinks adds to each alarm about a lost link what the leader does about it, and what an operator can do.
func (b *publisher) adviseOnLostLinks() {
	b.status.Alarms = slices.Clone(b.status.Alarms)
	for i := range b.status.Alarms {
		if alarm := &b.status.Alarms[i]; alarm.Code == ft.AlarmLink {
			alarm.Text += ". " + b.decision.lostLinkAdvice(alarm.Pair)
		}
	}
}

// lostLinkAdvice returns the sentences that follow the alarm about a guest's lost link.
func (d *decision) lostLinkAdvice(pair string) string {
	const repair = "Check the cable and the switch"
	a := d.assess(pair)
	if !a.hasLostLink() || d.view.ProtectedPair(pair) == nil {
		return repair
	}
	if a.record.FailoverInProgress() {
		return fmt.Sprintf("It is moving to %s. %s", a.record.Failover.To, repair)
	}
	f, err := d.switchoverToLink(a)
	if err == nil {
		return fmt.Sprintf("It moves to %s if the link stays down for %v. %s", f.To, linkLostAfter, repair)
	}
	advice := fmt.Sprintf("It is not moved automatically, because %s. %s", refusalText(err), repair)
	if a.target != nil && a.target.isReady() && len(a.target.guest.DeadEnds) == 0 {
		advice += fmt.Sprintf(", or move the guest to %s: ftctl switch %s", a.target.host.Host, text.Shell(a.primary.guest.Name))
	}
	return advice
}
