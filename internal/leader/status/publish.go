package status

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/restores"
	"ftagent/internal/leader/stale"
	"ftagent/internal/monitor/summary"
)

// Publish completes the status that operators see. The caller has built the status from the view, the leader's picture of the
// cluster. Publish adds the state of each guest, based on its Assessment, and makes the status's pairs and alarms agree with
// it. Data that the view does not have are taken from the status, so an empty view yields whatever can be said without reports.
func Publish(status *overview.Status, now time.Time, s leader.State, v *ft.View) {
	b := newPublisher(status, &assess.Cluster{Now: now, State: s, View: v})
	guests := make([]overview.GuestStatus, len(status.Pairs))
	for i := range status.Pairs {
		guests[i] = b.statusOfPair(&status.Pairs[i])
	}
	guests = append(guests, b.groupMemberStatuses()...)
	guests = b.withRememberedGuests(append(guests, b.unprotectedStatuses()...))
	for i := range guests {
		if guest := &guests[i]; guest.State.Rests() && guest.Protection != overview.ProtectionLevelNone { // the guest is off or paused
			guest.Protection = overview.ProtectionLevelInactive
		}
	}
	b.recordRules(guests)
	b.recordLocalNetworks()
	status.Deleted, status.StaleCopies = stale.KeptReplicas(v), stale.NewSurvey(b.cluster).List()
	status.Rehearsal = restores.RehearsedGuests(v)
	status.Rebuilding = b.rebuilding()
	summary.Fill(status, guests, b.unreportedHosts())
	b.adviseOnLostLinks()
	status.Alarms = append(status.Alarms, b.relayAlarms()...)
	status.Alarms = append(status.Alarms, b.breakdownAlarms...)
	status.Alarms = append(status.Alarms, b.startAlarms(guests)...)
	status.Alarms = append(status.Alarms, revivedAlarms(b.cluster)...)
}

// publisher holds the state of one call of Publish. Its indexes keep the time for a status linear in the number of guests.
type publisher struct {
	cluster  *assess.Cluster
	status   *overview.Status
	hosts    map[ft.HostID]*overview.HostStatus
	domains  map[ft.HostID]ft.Domain
	views    map[string]*ft.PairView        // by pair
	byUUID   map[string][]reported.Instance // all reported domains
	orders   map[string]*ft.OrderStatus     // by pair, the orders of the moves in progress
	moves    map[string]int                 // by pair, the index of its last move that has begun in the newest run
	isListed map[string]bool                // the UUIDs of the guests that are already listed through a pair or a group
	// by host, the guests whose writes are blocked because the relay, which forwards them to the replicas, does not respond
	blockedByRelay  map[ft.HostID][]string
	breakdownAlarms []ft.Alarm       // about the guests that have broken down and need an operator
	reserves        *reserve.Cluster // of the view; built on first use
	// by lost host, the time of the event that reports its loss; built on first use
	lossEventAt map[ft.HostID]time.Time
}

func newPublisher(s *overview.Status, c *assess.Cluster) *publisher {
	size := len(s.Pairs)
	b := &publisher{
		cluster: c, status: s, hosts: s.HostsByName(), domains: s.DomainsByHost(),
		views: make(map[string]*ft.PairView, size), byUUID: make(map[string][]reported.Instance, size), isListed: make(map[string]bool, size),
		orders: map[string]*ft.OrderStatus{}, moves: map[string]int{}, blockedByRelay: map[ft.HostID][]string{},
	}
	for i := range c.View.Protected {
		b.views[c.View.Protected[i].Pair] = &c.View.Protected[i]
	}
	for instance := range reported.AllDomains(c.View) {
		b.byUUID[instance.Guest.UUID] = append(b.byUUID[instance.Guest.UUID], instance)
	}
	if run := c.State.Ledger.Run; run != nil {
		for i, m := range run.Plan.Moves {
			if run.Moves[i].Attempt > 0 {
				b.moves[m.Pair] = i
			}
			if run.Moves[i].Phase != ft.MoveIntent {
				continue
			}
			if h := c.View.Host(run.ExecutingHost(m)); h != nil {
				b.orders[m.Pair] = h.Order(ft.OrderID(run, m.ID, run.Moves[i].Attempt))
			}
		}
	}
	return b
}

// stateOf returns the state of a host.
func (b *publisher) stateOf(h ft.HostID) ft.HostState {
	return cmp.Or(b.hosts[h], &overview.HostStatus{}).State
}

// markIfHostUnreachable marks a guest whose host is not alive as down or unknown, and reports whether it has.
func (b *publisher) markIfHostUnreachable(guest *overview.GuestStatus) bool {
	switch b.stateOf(guest.Host) {
	case ft.StateDead:
		guest.State = overview.ServiceDown
		guest.Cause = guest.Host
		guest.SetReason(reasons.HostDead.With(guest.Host))
	case ft.StateSuspect:
		guest.State = overview.ServiceUnknown
		guest.SetReason(reasons.HostSuspect.With(guest.Host))
	case ft.StateAlive:
		return false
	}
	return true
}

// relayAlarms returns one alarm for each host whose relay keeps guests waiting.
func (b *publisher) relayAlarms() (all []ft.Alarm) {
	for _, h := range slices.Sorted(maps.Keys(b.blockedByRelay)) {
		alarm := reasons.RelaySilent.With(h, phrase.SomeOf(b.blockedByRelay[h]))
		all = append(all, ft.Alarm{Code: ft.AlarmRelay, Host: h, Text: alarm.String()})
	}
	return all
}
