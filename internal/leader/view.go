package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/text"
)

// Inputs is what a leader has received. All times are by its own clock.
type Inputs struct {
	Now        time.Time
	Leadership ft.Leadership
	Policy     ft.Policy
	Members    []ft.Member
	// MembersSince is when the set of alive members last changed.
	MembersSince time.Time
	// Settle is how long that set must stay the same before a plan may be made.
	Settle time.Duration
	// MaxAge is the age from which a report of an alive host counts as missing.
	MaxAge         time.Duration
	Availabilities []ft.Availability // received by gossip, in any order
	Reports        []Received        // received directly from the hosts, in any order
	Quorum         bool
	Controls       ft.Controls // from the ledger
	Rules          []ft.Rule   // from the configuration; members that are not pairs at present are left out
	Run            *ft.Run     // from the ledger: its open moves explain guests in transit
	Record         ft.Record   // from the ledger: it knows pairs that no host reports any more
	Alarms         []ft.Alarm  // from the membership
	// Records are the ledger's records of pairs. COLOStrict is the mode of COLO pairs whose metadata do not
	// set it.
	Records    []ft.ServeRecord
	COLOStrict bool
}

// Received is a report with its time of arrival.
type Received struct {
	Report ft.Report
	At     time.Time
}

// BuildView builds the view from what was received. The result is sorted by name, and does not depend
// on the order of the inputs.
func BuildView(in Inputs) ft.View {
	v := ft.View{
		Leadership: in.Leadership,
		Snapshot:   ft.Snapshot{Version: ft.SnapshotVersion, Policy: in.Policy},
		Alarms:     slices.Clone(in.Alarms),
		Quorum:     in.Quorum,
	}
	reports := make(map[ft.HostID]Received, len(in.Reports))
	for _, r := range in.Reports {
		reports[r.Report.Availability.Host] = r
	}
	avail := make(map[ft.HostID]ft.Availability, len(in.Availabilities))
	for _, a := range in.Availabilities {
		avail[a.Host] = a
	}
	members := slices.DeleteFunc(slices.Clone(in.Members), func(m ft.Member) bool { return in.forgotten(m, reports[m.Host]) })
	slices.SortFunc(members, func(a, b ft.Member) int { return cmp.Compare(a.Host, b.Host) })

	var silent []string
	for _, m := range members {
		h, hv := hostOf(m, avail[m.Host], reports[m.Host], in.Now)
		if f := in.Controls.Fence(m.Host); f != nil && hv.State != ft.StateAlive && !seenSince(*f, hv, avail[m.Host]) {
			h.State, hv.State, hv.Left, hv.Off = ft.StateDead, ft.StateDead, false, true
		}
		h.Cordoned = h.Cordoned || in.Controls.Cordoned(h.Name)
		h.Draining = in.Controls.Draining(h.Name, h.Labels)
		v.Alarms = append(v.Alarms, keptImages(h.Name, reports[m.Host].Report.KeptImages)...)
		if full := reports[m.Host].Report.Full; full != "" && hv.State == ft.StateAlive {
			v.Alarms = append(v.Alarms, ft.Alarm{Code: ft.AlarmDisk, Host: h.Name, Text: full})
		}
		fresh := hv.Known && hv.Age <= in.MaxAge
		hv.Fresh = fresh
		if hv.State == ft.StateAlive {
			v.Age = max(v.Age, hv.Age)
			// If a host's libvirt does not answer, the host itself is still heard. It is of no more use than a
			// dead one, and must not delay the others.
			broken := hv.Detail != "" && hv.Age <= in.MaxAge && !reports[m.Host].At.IsZero()
			if !fresh && !broken {
				silent = append(silent, string(h.Name))
				v.Alarms = append(v.Alarms, silentAlarm(hv))
			}
			if hv.Detail != "" {
				text := fmt.Sprintf("%s: %s", h.Name, hv.Detail)
				if broken && !hv.Known {
					text += "; which guests it has is not known, and nothing is moved to it or from it"
				}
				v.Alarms = append(v.Alarms, ft.Alarm{Code: ft.AlarmHypervisor, Host: h.Name, Text: text})
			}
		} else if !hv.Known {
			v.Alarms = append(v.Alarms, ft.Alarm{
				Code: ft.AlarmSilent, Host: h.Name,
				Text: fmt.Sprintf("%s is %v and has never reported its guests to this leader: it may run halves of pairs that are missing", h.Name, h.State),
			})
		}
		v.Snapshot.Hosts = append(v.Snapshot.Hosts, h)
		v.Hosts = append(v.Hosts, hv)
	}
	slices.SortFunc(silent, text.CompareNatural)
	v.Unsettled = unsettled(in, silent)
	v.Alarms = append(v.Alarms, unlabelled(v.Snapshot.Hosts, in.Policy)...)
	pairs, colo, alarms := pairsOf(in, v.Hosts)
	if len(silent) == 0 {
		pairs = withLost(in, pairs, v.Hosts)
	}
	v.Snapshot.Pairs, v.Protected = pairs, colo
	v.Alarms = append(v.Alarms, alarms...)
	if slices.ContainsFunc(in.Reports, func(r Received) bool { return !r.Report.HugeApart }) {
		countAsBefore(&v.Snapshot)
	}
	v.Snapshot.Groups, alarms = groupsOf(v.Hosts)
	v.Alarms = append(v.Alarms, alarms...)
	v.Snapshot.Rules, alarms = rulesOf(in.Rules, pairs)
	v.Alarms = append(v.Alarms, alarms...)
	slices.SortStableFunc(v.Alarms, func(a, b ft.Alarm) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Pair, b.Pair))
	})
	return v
}

// unlabelled returns alarms for the hosts that lack a label, with the name of the label.
func unlabelled(hosts []ft.Host, policy ft.Policy) []ft.Alarm {
	level := policy.Separation
	labels := make([]ft.Labels, len(hosts))
	for i := range hosts {
		labels[i] = hosts[i].Labels
	}
	var out []ft.Alarm
	for i, lacks := range ft.Lacking(labels, level) {
		h := &hosts[i]
		switch {
		case lacks == ft.LevelUnset:
			continue
		case h.Domain(level) == "":
			out = append(out, ft.Alarm{Code: ft.AlarmUnlabelled, Host: h.Name,
				Text: fmt.Sprintf("%s has no label of level %v or above: it is never a destination; set host.labels in its ftagent.toml", h.Name, level)})
		default:
			out = append(out, ft.Alarm{Code: ft.AlarmUnlabelled, Host: h.Name,
				Text: fmt.Sprintf("%s has no %v label, so the status of its pairs with hosts that may be in the same %v is unknown: set host.labels.%v in its ftagent.toml", h.Name, lacks, level, lacks)})
		}
	}
	for i := range hosts {
		for _, key := range policy.Keys {
			if len(hosts[i].Labels.More.Values(key)) == 0 {
				out = append(out, ft.Alarm{Code: ft.AlarmUnlabelled, Host: hosts[i].Name, Text: fmt.Sprintf(
					"%s has no %s label: it is never a destination, and its pairs are unknown; set host.labels.%s in its ftagent.toml", hosts[i].Name, key, key)})
			}
		}
	}
	return out
}

// withLost adds the pairs that are in the ledger but not reported by any host, as long as some host
// has not reported its guests. Pairs that were lost as a whole must not vanish from the count.
func withLost(in Inputs, pairs []ft.Pair, hosts []ft.HostView) []ft.Pair {
	if !someUnreported(hosts) {
		return pairs
	}
	seen := make(map[string]bool, len(pairs))
	for i := range pairs {
		seen[pairs[i].Name] = true
	}
	n := len(pairs)
	for _, x := range in.Record.Pairs {
		if seen[x.Pair] {
			continue
		}
		p := ft.Pair{Name: x.Pair, Unseen: "no host that this leader has heard has it"}
		if i, ok := ft.ServeRecordIndex(in.Records, x.Pair); ok && !in.Records[i].Replicated {
			p.Mechanism = cmp.Or(in.Records[i].Guest.Settings.Mechanism, ft.MechanismCOLO) // without a note, the older kind
		}
		pairs = append(pairs, p)
	}
	if len(pairs) > n {
		slices.SortFunc(pairs, func(a, b ft.Pair) int { return cmp.Compare(a.Name, b.Name) })
	}
	return pairs
}

// someUnreported reports whether some host has never reported its guests to this leader. A half that is not
// seen may then be there.
func someUnreported(hosts []ft.HostView) bool {
	return slices.ContainsFunc(hosts, func(h ft.HostView) bool { return !h.Known })
}

// goodbye is how long the guests of a host whose agent has left the cluster count as running. If the
// agent is being upgraded, it is back by then. After that, the host counts as dead like any other
// silent host, because it may have been switched off.
const goodbye = 2 * time.Minute

// forgotten reports whether a host is left out because an operator has declared it gone for good, as
// if the membership had forgotten it. A host that is not dead is never left out. Neither is one that
// may have a half of a COLO or mirrored pair, because its last report, and the time of it, keep two
// halves from serving.
func (in Inputs) forgotten(m ft.Member, r Received) bool {
	if m.State != ft.StateDead || !in.Controls.Forgot(m.Host) {
		return false
	}
	half := func(g ft.Guest) bool {
		return g.Pair != nil && g.Pair.Mechanism.OneGuest() && g.State.Active()
	}
	some := slices.ContainsFunc(in.Records, func(w ft.ServeRecord) bool { return !w.Replicated }) || slices.ContainsFunc(in.Reports, func(r Received) bool { return slices.ContainsFunc(r.Report.Guests, half) })
	return !some || r.Report.GuestsKnown && !slices.ContainsFunc(r.Report.Guests, half)
}

func hostOf(m ft.Member, gossiped ft.Availability, r Received, now time.Time) (ft.Host, ft.HostView) {
	a := r.Report.Availability
	if gossiped.Stamp.Newer(a.Stamp) {
		a = gossiped
	}
	h := ft.Host{
		Name: m.Host, Labels: m.Labels, State: m.State, Cordoned: r.Report.Cordoned, Unable: r.Report.Unable,
		Capacity: a.Capacity, Free: a.Free.Clamp(a.Capacity),
	}
	if m.Left && h.State == ft.StateAlive {
		h.State = ft.StateSuspect // its agent is gone, but its guests may still be running
	}
	hv := ft.HostView{Host: m.Host, State: h.State, Left: m.Left, Detail: a.Hypervisor, ResetAfter: gossiped.ResetAfter}
	switch {
	case a.Hypervisor != "" && h.State == ft.StateAlive:
		h.State = ft.StateSuspect // its agent reports, but no guest can be moved to or from it
	case m.Left && !r.At.IsZero() && now.Sub(r.At) <= goodbye:
		h.State = ft.StateSuspect
	}
	if !r.At.IsZero() {
		hv.Known = r.Report.GuestsKnown
		hv.Stamp = r.Report.Availability.Stamp
		hv.Age, hv.Driver, hv.Metrics, hv.ResetAfter = now.Sub(r.At), r.Report.Driver, r.Report.Metrics, r.Report.ResetAfter
		hv.HighestTerm = r.Report.HighestTerm
		hv.Guests, hv.Orders = r.Report.Guests, r.Report.Orders
	}
	return h, hv
}

// seenSince reports whether a host was heard after it was switched off. It is then on again, or was
// never off. Gossip may deliver old messages late, so only a new start of the agent counts there.
func seenSince(f ft.FencedHost, hv ft.HostView, gossiped ft.Availability) bool {
	return hv.Stamp.Newer(f.Seen) || gossiped.Stamp.Epoch > f.Seen.Epoch
}

// countAsBefore treats huge pages like other memory, and counts only the guest's own memory for a COLO
// secondary. This is needed if any host does the same, as agents of the first version do. Otherwise,
// no guest in huge pages would fit there, and the host would not understand its orders.
func countAsBefore(s *ft.Snapshot) {
	for i := range s.Hosts {
		s.Hosts[i].Capacity.HugeMiB, s.Hosts[i].Free.HugeMiB = 0, 0
	}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		p.Demand.HugeMiB, p.Demand.MemoryMiB, p.CacheMiB = 0, p.GuestMiB(), 0
	}
}

func silentAlarm(hv ft.HostView) ft.Alarm {
	text := fmt.Sprintf("%s is alive but has not reported its guests to the leader", hv.Host)
	if hv.Known {
		text = fmt.Sprintf("%s is alive but its last report is %v old", hv.Host, hv.Age.Round(time.Second))
	}
	return ft.Alarm{Code: ft.AlarmSilent, Host: hv.Host, Text: text}
}

func unsettled(in Inputs, silent []string) string {
	switch {
	case !in.Quorum:
		return "the leader has no quorum"
	case len(silent) > 0:
		return "no fresh report from " + strings.Join(silent, ", ")
	case in.Now.Sub(in.MembersSince) < in.Settle:
		return fmt.Sprintf("hosts came or went less than %v ago", in.Settle)
	}
	return ""
}

const ownDiskText = "the disk of %s on %s accepts no writes (%s): the guest is paused, or sees errors. Make room there and type virsh resume %s, or continue from its copy: ftctl switch %s"

// pairsOf builds the pairs from the halves that the hosts report. A guest reported only by a host that
// is not alive counts, unless an alive host reports it too.
func pairsOf(in Inputs, hosts []ft.HostView) ([]ft.Pair, []ft.PairView, []ft.Alarm) {
	var names []string
	var alarms []ft.Alarm
	missing := "" // why a secondary that is not seen may still exist
	if someUnreported(hosts) {
		missing = "its secondary is seen on no host that this leader has heard"
	}
	seats := map[string][]reportedHalf{}
	for i := range hosts {
		for _, g := range hosts[i].Guests {
			odd := cmp.Or(g.PairError, g.PairNote)
			doubt := g.Pair != nil && (g.Pair.Role == ft.RoleUnset || g.Pair.Mechanism == ft.MechanismUnknown)
			if doubt {
				odd = fmt.Sprintf("it is in pair %s in a way that only a newer version knows, so this leader leaves it alone", g.Pair.Name)
			}
			if odd != "" {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmMetadata, Host: hosts[i].Host, Text: fmt.Sprintf("guest %s on %s: %s", g.Name, hosts[i].Host, odd)})
			}
			if g.Pair == nil || doubt {
				continue
			}
			if g.PromotionError != "" {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmFailover, Host: hosts[i].Host, Pair: g.Pair.Name, Text: fmt.Sprintf("%s cannot be promoted on %s: %s", g.Pair.Name, hosts[i].Host, g.PromotionError)})
			}
			if g.Health != nil && g.Health.OwnDisk != "" {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmDisk, Host: hosts[i].Host, Pair: g.Pair.Name, Text: fmt.Sprintf(ownDiskText, g.Name, hosts[i].Host, g.Health.OwnDisk, g.Name, g.Pair.Name)})
			}
			n := g.Pair.Name
			if _, ok := seats[n]; !ok {
				names = append(names, n)
			}
			seats[n] = append(seats[n], reportedHalf{&hosts[i], g})
		}
	}
	for _, w := range in.Records {
		if seats[w.Pair] == nil && w.Guest.Protected() && withoutMetadata(hosts, w, nil) != nil {
			names = append(names, w.Pair)
		}
	}
	slices.Sort(names)
	var pairs []ft.Pair
	var colo []ft.PairView
	for _, n := range names {
		var p ft.Pair
		if allOneGuest(seats[n]) {
			maker := pairMaker{in, hosts, n, ft.ServeRecordOf(in.Records, n), openMove(in.Run, n)}
			if maker.ended(seats[n]) {
				continue
			}
			made, of, left := maker.pair(seats[n])
			p, colo, alarms = made, append(colo, of), append(alarms, left...)
		} else {
			own, old := withoutOld(n, seats[n], ft.ServeRecordOf(in.Records, n))
			alarms = append(alarms, old...)
			p = pairOf(n, own, in.Run)
			if p.Secondary == nil {
				p.Unseen = missing
				if openMove(in.Run, n) != nil {
					p.Unseen = "its secondary is on its way" // for an instant, neither host has it
				}
			}
		}
		if p.Conflict != "" {
			code := ft.AlarmRoles
			if p.SplitBrain {
				code = ft.AlarmSplitBrain
			}
			alarms = append(alarms, ft.Alarm{Code: code, Pair: n, Text: fmt.Sprintf("pair %s is frozen: %s", n, p.Conflict)})
		}
		pairs = append(pairs, p)
	}
	return pairs, colo, alarms
}

func pairOf(name string, all []reportedHalf, run *ft.Run) ft.Pair {
	p := ft.Pair{Name: name}
	primaries := choose(all, ft.RolePrimary, openLeave(run, name))
	secondaries := choose(all, ft.RoleSecondary, openMove(run, name))
	p.Conflict, p.SplitBrain = conflict(primaries, secondaries)
	for _, s := range slices.Concat(primaries, secondaries) {
		p.Mechanism = s.guest.Pair.Mechanism
		p.Separation = max(p.Separation, s.guest.Pair.Separation)
		if len(p.SeparateBy) == 0 { // the primary's mark comes first
			p.SeparateBy = s.guest.Pair.SeparateBy
		}
		p.Pinned = p.Pinned || s.guest.Pair.Pinned
	}
	if len(primaries) > 0 {
		p.Primary = halfOf(primaries[0])
		p.Demand, p.CopyGiB = primaries[0].guest.Demand, primaries[0].guest.CopyGiB
	}
	if len(secondaries) > 0 {
		p.Secondary = halfOf(secondaries[0])
		p.Demand, p.CopyGiB = secondaries[0].guest.Demand, secondaries[0].guest.CopyGiB
	}
	return p
}

func halfOf(s reportedHalf) *ft.Half {
	return &ft.Half{Domain: s.guest.Name, Host: s.host.Host, UUID: s.guest.UUID}
}

// choose returns the active guests of a role. A guest on an alive host hides the last known one with
// the same UUID elsewhere. A guest that is being moved by our own order appears once: at its source,
// until the source reports that the move is done.
func choose(all []reportedHalf, role ft.Role, open *transit) []reportedHalf {
	var out []reportedHalf
	for _, s := range all {
		if s.guest.Pair.Role != role || !s.guest.State.Active() || s.guest.State == ft.GuestIncoming {
			continue
		}
		hidden := func(o reportedHalf) bool {
			if o.guest.UUID != s.guest.UUID || o.host == s.host || o.guest.Pair.Role != role || !o.guest.State.Active() || o.guest.State == ft.GuestIncoming {
				return false
			}
			if s.host.State != ft.StateAlive && o.host.State == ft.StateAlive {
				return true
			}
			return open != nil && s.host.Host == open.move.To && o.host.Host == open.move.From && open.lasts(o.host, s.host)
		}
		if !slices.ContainsFunc(all, hidden) {
			out = append(out, s)
		}
	}
	return out
}

// transit is a move whose intent is open.
type transit struct {
	move  ft.Move
	order string
}

// openMove returns the move that is under way for a pair's secondary, or nil.
func openMove(run *ft.Run, pair string) *transit {
	return openWhere(run, func(m *ft.Move) bool { return m.Pair == pair })
}

// openLeave returns the move that is under way for the primary of a replicated pair, or nil.
func openLeave(run *ft.Run, pair string) *transit {
	return openWhere(run, func(m *ft.Move) bool { return m.Primary == pair })
}

func openWhere(run *ft.Run, is func(*ft.Move) bool) *transit {
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	for i := range run.Plan.Moves {
		if m := &run.Plan.Moves[i]; run.Moves[i].Phase == ft.MoveIntent && is(m) {
			return &transit{*m, ft.OrderID(run, m.ID, run.Moves[i].Attempt)}
		}
	}
	return nil
}

// lasts reports whether the source's list of guests may be from before the switch-over. That is so if
// the source is still working on the order or, if it does not know the order, has not reported since
// the destination did. If it is no longer working on the order and does not know where the guest runs,
// its list explains nothing.
func (t transit) lasts(source, dest *ft.HostView) bool {
	if st := source.Order(t.order); st != nil {
		return st.Phase == ft.OrderChecking || st.Phase == ft.OrderMigrating
	}
	return source.Age > dest.Age
}

// conflict says why the halves do not make one pair, or "", and whether that is because one guest runs on two hosts.
func conflict(primaries, secondaries []reportedHalf) (why string, splitBrain bool) {
	for _, role := range []struct {
		name  string
		seats []reportedHalf
	}{{"primary", primaries}, {"secondary", secondaries}} {
		if len(role.seats) < 2 {
			continue
		}
		a, b := role.seats[0], role.seats[1]
		if a.guest.UUID == b.guest.UUID {
			return fmt.Sprintf("%s runs on both %s and %s; nothing is done to it until a person has looked", a.guest.Name, a.host.Host, b.host.Host), true
		}
		return fmt.Sprintf("two guests say they are its %s: %s on %s and %s on %s; correct one with ftctl pair set", role.name, a.guest.Name, a.host.Host, b.guest.Name, b.host.Host), false
	}
	if len(primaries) > 0 && len(secondaries) > 0 {
		a, b := primaries[0].guest, secondaries[0].guest
		if a.Pair.Mechanism != b.Pair.Mechanism {
			return fmt.Sprintf("its halves name two mechanisms: %v on %s, %v on %s", a.Pair.Mechanism, primaries[0].host.Host, b.Pair.Mechanism, secondaries[0].host.Host), false
		}
		if a.UUID == b.UUID && !a.Pair.Mechanism.OneGuest() {
			return fmt.Sprintf("%s runs on both %s and %s, as primary and as secondary", a.Name, primaries[0].host.Host, secondaries[0].host.Host), true
		}
	}
	return "", false
}
