package view

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/reported"
)

// This file builds the view: the leader's picture of the cluster, on which all its decisions are based. It has three sources.
// Membership (gossip) says which hosts are alive, each host's report lists its guests, and the ledger is the cluster state that
// Raft replicates. View.Snapshot is the part that the planner uses, so each host appears twice: as an ft.Host in the snapshot,
// and as an ft.HostView with its report. A pair is a protected guest together with its secondaries.

// Inputs is everything from which Build builds the view. All times are by the leader's own clock.
type Inputs struct {
	Now        time.Time
	Leadership ft.Leadership
	Leads      time.Time // since when this host has been the leader
	Policy     ft.Policy
	Members    []ft.Member
	// MembersSince is when the set of alive members last changed.
	MembersSince time.Time
	// Settle is how long the set of alive members must stay unchanged before a plan may be made.
	Settle time.Duration
	// MaxAge is the age from which a report of an alive host counts as missing.
	MaxAge         time.Duration
	Availabilities []ft.Availability // received by gossip, in any order
	Reports        []Received        // received directly from the hosts, in any order
	Majority       bool
	Voters         []ft.HostID
	Controls       ft.Controls          // from the ledger
	Rules          []ft.Rule            // from the configuration; members that are not pairs at present are left out
	Run            *ft.Run              // from the ledger: its open moves explain guests in transit
	Record         ft.ComplianceHistory // from the ledger: it knows pairs that no host reports any more
	Alarms         []ft.Alarm           // from the membership
	// Records are the ledger's records of pairs. COLOStrict is the mode of COLO pairs whose metadata do not
	// set it.
	Records    []ft.FailoverRecord
	COLOStrict bool
	Ended      []ledger.EndedPair     // from the ledger
	PassedOver []ledger.PassedOver    // from the ledger
	Ownership  []ownership.Guest      // from the ledger
	Requests   []ft.ReplicaRequest    // from the ledger
	Unset      ledger.UnsetGroups     // from the ledger
	Archives   map[string]*ft.Archive // from the ledger
	// LeftClean, LeftLossless and LeftUnconfirmed are from the ledger.
	LeftClean, LeftLossless, LeftUnconfirmed []ledger.LeftClean
	// KeepDeleted is how long the replicas of a deleted guest are kept.
	KeepDeleted time.Duration
}

// ledger returns a partial ledger with the fields that are needed to read ownership records.
func (in Inputs) ledger() *ledger.Ledger {
	return &ledger.Ledger{
		FailoverRecords: in.Records, Ended: in.Ended, Ownership: in.Ownership,
		PassedOver: in.PassedOver, LeftClean: in.LeftClean, LeftLossless: in.LeftLossless, LeftUnconfirmed: in.LeftUnconfirmed,
	}
}

// Received is a report with its time of arrival.
type Received struct {
	Report ft.Report
	At     time.Time
}

// Build combines membership, the hosts' reports and the ledger into the view on which the leader decides. An unreachable
// host keeps the guests of its last report, because a missing report does not mean that the host is empty. The result is sorted
// by name, and does not depend on the order of the inputs.
func Build(in Inputs) ft.View {
	v, reports, overdueHosts := in.viewOfHosts()
	in.addGuests(&v, reports, overdueHosts)
	return v
}

// addGuests completes the result of viewOfHosts.
func (in Inputs) addGuests(v *ft.View, reports map[ft.HostID]Received, overdueHosts []string) {
	v.Alarms = append(v.Alarms, missingLabelAlarms(v.Snapshot.Hosts, in.Policy)...)
	index := reported.NewIndex(in.ledger(), v.Hosts)
	v.Index = index
	v.UniqueCopies = index.UniqueCopies(v)
	pairs, protected, alarms := buildPairs(in, index)
	if len(overdueHosts) == 0 {
		pairs = withUnreportedPairs(in, pairs, v.Hosts)
	}
	pinSets(pairs, in.Controls.Maintenance)
	v.Snapshot.Pairs, v.Protected = pairs, protected
	v.Alarms = append(v.Alarms, alarms...)
	in.setDeletedApart(v)
	recordNamesakes(v)
	allowedhosts.Apply(v, index)
	countImages(v)
	in.recordUse(v, reports)
	v.Snapshot.Groups, alarms = groupsOf(v.Hosts, in.Unset)
	v.Alarms = append(v.Alarms, alarms...)
	v.Snapshot.Rules, alarms = rulesOf(in.Rules, v.Snapshot.Pairs)
	v.Alarms = append(v.Alarms, alarms...)
	slices.SortStableFunc(v.Alarms, func(a, b ft.Alarm) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Pair, b.Pair))
	})
}

// BuildHosts returns a view that has the hosts with their reports, but no pairs. Its cost does not depend on the number of guests.
func BuildHosts(in Inputs) ft.View {
	v, _, _ := in.viewOfHosts()
	return v
}

// viewOfHosts returns the result of BuildHosts, the reports by host, and the hosts whose reports are overdue.
func (in Inputs) viewOfHosts() (v ft.View, reports map[ft.HostID]Received, overdueHosts []string) {
	v = ft.View{
		Leadership: in.Leadership,
		Snapshot:   ft.Snapshot{Version: ft.SnapshotVersion, Policy: in.Policy},
		Alarms:     slices.Clone(in.Alarms),
		Majority:   in.Majority,
	}
	reports = make(map[ft.HostID]Received, len(in.Reports))
	for _, r := range in.Reports {
		reports[r.Report.Availability.Host] = r
	}
	avail := make(map[ft.HostID]ft.Availability, len(in.Availabilities))
	for _, a := range in.Availabilities {
		avail[a.Host] = a
	}
	members := slices.DeleteFunc(slices.Clone(in.Members), func(m ft.Member) bool { return in.omitsForgottenHost(m, reports[m.Host]) })
	slices.SortFunc(members, func(a, b ft.Member) int { return cmp.Compare(a.Host, b.Host) })

	v.Snapshot.Hosts = slices.Grow(v.Snapshot.Hosts, len(members))
	v.Hosts = slices.Grow(v.Hosts, len(members))
	for _, m := range members {
		h, hv := hostOf(m, avail[m.Host], reports[m.Host], in.Now)
		// A host that was fenced (powered off) counts as dead at once.
		if f := in.Controls.Fence(m.Host); f != nil && hv.State != ft.StateAlive && !seenSince(*f, hv, avail[m.Host]) {
			h.State = ft.StateDead
			hv.State = ft.StateDead
			hv.Left = false
			hv.Off = true
		}
		h.Cordoned = h.Cordoned || in.Controls.Cordoned(h.Name)
		h.Draining = in.Controls.Draining(h.Name, h.Labels)
		hv.Fresh = hv.Known && hv.Age <= in.MaxAge
		hv.Votes = slices.Contains(in.Voters, m.Host)
		if hv.State == ft.StateAlive {
			v.Age = max(v.Age, hv.Age)
		}
		if h.State == ft.StateAlive && !hv.Fresh && in.unheardFor(reports[m.Host]) > in.MaxAge {
			h.State = ft.StateSuspect // the host's last report is too old to be shown as current
		}
		alarms, overdue := in.hostAlarms(h, hv, reports[m.Host])
		v.Alarms = append(v.Alarms, alarms...)
		if overdue {
			overdueHosts = append(overdueHosts, string(h.Name))
		}
		v.Snapshot.Hosts = append(v.Snapshot.Hosts, h)
		v.Hosts = append(v.Hosts, hv)
	}
	slices.SortFunc(overdueHosts, text.CompareNatural)
	v.Unsettled = whyUnsettled(in, overdueHosts)
	v.StepDownReason = in.whyStepDown(v.Hosts, reports)
	return v, reports, overdueHosts
}

// hostAlarms returns the alarms about one host, and whether its report is overdue, so that plans must wait for it.
func (in Inputs) hostAlarms(h ft.Host, hv ft.HostView, r Received) (alarms []ft.Alarm, overdue bool) {
	alarms = keptImagesAlarms(h.Name, r.Report.KeptImages)
	add := func(code string, why ft.Reason) {
		alarms = append(alarms, ft.Alarm{Code: code, Host: h.Name, Text: why.String()})
	}
	if hv.State != ft.StateAlive {
		if !hv.Known {
			add(ft.AlarmSilent, reasons.HostNeverReported.With(h.Name, h.State))
		}
		return alarms, false
	}
	alarms = append(alarms, addressAlarms(h.Name, r.Report.AddressFailures)...)
	alarms = append(alarms, faultAlarms(&hv)...)
	// A host whose libvirt does not respond still reports. It is of no more use than a dead host, so plans must not wait for
	// it.
	libvirtIsDown := hv.Detail != "" && hv.Age <= in.MaxAge && !r.At.IsZero()
	if !hv.Fresh && !libvirtIsDown {
		add(ft.AlarmSilent, whySilent(hv))
		hasAnnounced := hv.Held || hv.Stranded != ""
		overdue = !hasAnnounced || in.unheardFor(r) <= in.MaxAge // plans do not wait for a host that has announced that it cannot reach a leader
	}
	if libvirtIsDown && !hv.Known {
		add(ft.AlarmHypervisor, reasons.HypervisorNeverAnswered.With(h.Name, hv.Detail))
	} else if hv.Detail != "" {
		add(ft.AlarmHypervisor, reasons.HypervisorFails.With(h.Name, hv.Detail))
	}
	return alarms, overdue
}

// missingLabelAlarms returns an alarm for each label that a host is missing.
func missingLabelAlarms(hosts []ft.Host, policy ft.Policy) []ft.Alarm {
	level := policy.Separation
	labels := make([]ft.Labels, len(hosts))
	for i := range hosts {
		labels[i] = hosts[i].Labels
	}
	var out []ft.Alarm
	add := func(host ft.HostID, why ft.Reason) {
		out = append(out, ft.Alarm{Code: ft.AlarmUnlabelled, Host: host, Text: why.String()})
	}
	for i, missingLevel := range ft.MissingLabels(labels, level) {
		h := &hosts[i]
		switch {
		case missingLevel == ft.LevelUnset:
			continue
		case h.Domain(level) == "":
			add(h.Name, reasons.NoDomainLabel.With(h.Name, level))
		default:
			add(h.Name, reasons.NoLevelLabel.With(h.Name, missingLevel, level))
		}
	}
	for i := range hosts {
		for _, key := range policy.Keys {
			if len(hosts[i].Labels.More.Values(key)) == 0 {
				add(hosts[i].Name, reasons.NoCustomLabel.With(hosts[i].Name, key))
			}
		}
	}
	return out
}

// withUnreportedPairs adds the pairs that the ledger knows but no host reports, as long as an unreported host may have them. Otherwise a
// pair that lost all its hosts would silently vanish from the status.
func withUnreportedPairs(in Inputs, pairs []ft.Pair, hosts []ft.HostView) []ft.Pair {
	unreported := reported.SomeUnreported(hosts)
	seen := make(map[string]bool, len(pairs))
	for i := range pairs {
		seen[pairs[i].Name] = true
	}
	reportedCount := len(pairs)
	for _, x := range in.Record.Pairs {
		if seen[x.Pair] || !unreported && !in.onUnknownHost(x.Pair, hosts) {
			continue
		}
		if x.Primary == "" && in.ledger().HasEnded(x.Pair) { // the ledger stores the primary's host only for replicated pairs
			continue
		}
		p := ft.Pair{Name: x.Pair, Unseen: reasons.GuestOnNoReportingHost.With().String()}
		if i, ok := ft.FailoverRecordIndex(in.Records, x.Pair); ok && !in.Records[i].Replicated {
			p.Mechanism = cmp.Or(in.Records[i].LastKnown.Settings.Mechanism, ft.MechanismCOLO) // without a last known state, assume the older mechanism
		}
		pairs = append(pairs, p)
	}
	if len(pairs) > reportedCount {
		slices.SortFunc(pairs, func(a, b ft.Pair) int { return cmp.Compare(a.Name, b.Name) })
	}
	return pairs
}

// onUnknownHost reports whether a protected guest is on a host that membership does not know. After all hosts have restarted, a
// leader may be elected before it has discovered the others. If the pair then counted as gone, its protection would end.
func (in Inputs) onUnknownHost(pair string, hosts []ft.HostView) bool {
	record := ft.FailoverRecordOf(in.Records, pair)
	return record.LastKnown.Protected() && !in.Controls.Forgot(record.Host) && !slices.ContainsFunc(hosts, func(h ft.HostView) bool { return h.Host == record.Host })
}

// omitsForgottenHost reports whether a host is omitted from the view because an operator has declared it gone for good. A host that is
// not dead is never omitted. Neither is a host that may run an instance of a mirrored guest or COLO pair, because failovers
// need its last report, and the time of that report, to prevent split brain.
func (in Inputs) omitsForgottenHost(m ft.Member, r Received) bool {
	if m.State != ft.StateDead || !in.Controls.Forgot(m.Host) {
		return false
	}
	isActiveInstance := func(g ft.Guest) bool {
		return g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO() && g.State.Active()
	}
	hasRecords := slices.ContainsFunc(in.Records, func(w ft.FailoverRecord) bool { return !w.Replicated })
	hasInstances := func(r Received) bool { return slices.ContainsFunc(r.Report.Guests, isActiveInstance) }
	if !hasRecords && !slices.ContainsFunc(in.Reports, hasInstances) {
		return true // the cluster has no mirrored guests or COLO pairs
	}
	return r.Report.GuestsKnown && !hasInstances(r)
}

// hostOf combines membership, gossip and the last report of one host into the planner's host and the leader's view of it.
func hostOf(m ft.Member, gossiped ft.Availability, r Received, now time.Time) (ft.Host, ft.HostView) {
	a := r.Report.Availability
	if gossiped.ReportVersion.Newer(a.ReportVersion) {
		a = gossiped
	}
	h := ft.Host{
		Name: m.Host, Labels: m.Labels, State: m.State, Cordoned: r.Report.Cordoned, Witness: r.Report.IsWitness(), Unable: r.Report.Unable,
		Capacity: a.Capacity, Free: a.Free.Clamp(a.Capacity),
	}
	if m.Left && h.State == ft.StateAlive {
		h.State = ft.StateSuspect // the host's agent has stopped, but its guests may still be running
	}
	hv := ft.HostView{Host: m.Host, State: h.State, Left: m.Left, ShutsDown: r.Report.ShutsDown, Detail: a.Hypervisor, ResetAfter: gossiped.ResetAfter}
	h.CPU, hv.CPU = r.Report.CPU, r.Report.CPU
	hv.Unsupported = !r.At.IsZero() && wire.IsUnsupported(r.Report.Ledger)
	hv.Ordinary = a.Ordinary
	hv.RecentShutdown = hasRecentShutdown(m, r, now)
	if gossiped.ReportVersion.Newer(r.Report.Availability.ReportVersion) && !m.Left {
		hv.Held, hv.Stranded = gossiped.Held, gossiped.Stranded
	}
	h.Unable.Unsupported = hv.Unsupported
	switch {
	case a.Hypervisor != "" && h.State == ft.StateAlive:
		h.State = ft.StateSuspect // libvirt does not respond, so no guest can be moved to or from the host
	case m.Left && !r.At.IsZero() && now.Sub(r.At) <= leader.AgentRestartGrace:
		h.State = ft.StateSuspect
	}
	if !r.At.IsZero() {
		hv.Known = r.Report.GuestsKnown
		hv.ReportVersion = r.Report.Availability.ReportVersion
		hv.Age = now.Sub(r.At)
		hv.HostFacts = r.Report.HostFacts
		hv.AgentVersion = r.Report.Version
		hv.ResetAfter = r.Report.ResetAfter
		hv.HighestTerm = r.Report.HighestTerm
		hv.Guests = r.Report.Guests
		hv.Orders = r.Report.Orders
		hv.Restores = r.Report.Restores
		hv.Deleted = r.Report.Deleted
		hv.LeftBehind = r.Report.LeftBehind
		hv.SetAside = r.Report.SetAside
		hv.Boot = r.Report.Boot
		hv.Faults = r.Report.AllFaults()
		hv.CannotVote = r.Report.Ledger.NotVotingReason != ""
	}
	return h, hv
}

// seenSince reports whether a host has shown signs of life since it was fenced, which means that it is on again or was never
// off. Gossip may deliver old messages late, so in gossip only a new start of the agent counts.
func seenSince(f ft.FencedHost, hv ft.HostView, gossiped ft.Availability) bool {
	return hv.ReportVersion.Newer(f.Seen) || gossiped.ReportVersion.Epoch > f.Seen.Epoch
}

// whySilent describes a host that is alive, but has sent no recent report.
func whySilent(hv ft.HostView) ft.Reason {
	why := reasons.AliveButUnreported.With(hv.Host)
	if hv.Known {
		why = reasons.AliveButReportOld.With(hv.Host, hv.Age.Round(time.Second))
	}
	if hv.Held {
		return reasons.SilentWithBlockedWrites.With(why)
	}
	return why
}

// whyUnsettled returns why the view is too uncertain for planning, or no reason if it is settled.
func whyUnsettled(in Inputs, overdueHosts []string) ft.Reason {
	switch {
	case !in.Majority:
		return reasons.LeaderWithoutMajority.With()
	case len(overdueHosts) > 0:
		return reasons.ReportsOverdue.With(strings.Join(overdueHosts, ", "))
	case in.Now.Sub(in.MembersSince) < in.Settle:
		return reasons.MembersChanged.With(in.Settle)
	}
	return ft.Reason{}
}

// hasRecentShutdown returns the value of ft.HostView.RecentShutdown. A host that has left the cluster without a report to this
// leader counts too, because it may have been the previous leader.
func hasRecentShutdown(m ft.Member, r Received, now time.Time) bool {
	isAnnounced := r.Report.ShutsDown || m.Left && r.At.IsZero()
	return isAnnounced && (m.State == ft.StateAlive || now.Sub(m.LastSeen) < leader.RecentShutdownFor)
}
