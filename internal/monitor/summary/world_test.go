package summary_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/view"
)

var now = time.Date(2026, 1, 5, 14, 30, 0, 0, time.Local)

// world is what a leader has heard of six hosts, a to f, two in each rack. The leader's own code makes the view of it.
type world struct {
	guests  map[ft.HostID][]*ft.Guest
	members map[ft.HostID]ft.Member // those that are not simply alive
	silent  time.Duration           // for how long they have been
	state   leader.State
	voters  []ft.HostID
	unheard []ft.HostID // the leader has only what they have told all hosts
	warn    bool
}

func newWorld() *world {
	w := &world{guests: map[ft.HostID][]*ft.Guest{}, members: map[ft.HostID]ft.Member{}, silent: time.Minute, voters: []ft.HostID{"a", "c", "e"}}
	w.state.MajoritySince = now.Add(-time.Hour)
	return w
}

func (w *world) plain(name string, at ft.HostID) *ft.Guest {
	g := &ft.Guest{Name: name, UUID: "uuid-" + name, State: ft.GuestRunning}
	w.guests[at] = append(w.guests[at], g)
	return g
}

// mirror adds a protected guest, as a released version has left it: time alone shows that it has stopped.
func (w *world) mirror(name string, at, to ft.HostID) (own, replica *ft.Guest) {
	instance := func(role ft.Role, at, peer ft.HostID) *ft.Guest {
		g := w.plain(name, at)
		g.Pair = &ft.PairMetadata{Name: ft.PairName(name), Role: role, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{
			Generation: 1, State: ft.ProtectionProtected, Peer: ft.Peer{Host: peer},
		}}
		g.Health = &ft.ReplicationHealth{Mode: role.String(), Protection: ft.ProtectionProtected, For: time.Minute}
		return g
	}
	w.state.Ledger.FailoverRecords = append(w.state.Ledger.FailoverRecords, ft.FailoverRecord{Pair: ft.PairName(name), UUID: "uuid-" + name, Host: at, Revision: 1})
	slices.SortFunc(w.state.Ledger.FailoverRecords, func(a, b ft.FailoverRecord) int { return strings.Compare(a.Pair, b.Pair) })
	return instance(ft.RolePrimary, at, to), instance(ft.RoleSecondary, to, at)
}

// kill makes hosts dead, and lets the replicas of their guests notice it.
func (w *world) kill(hosts ...ft.HostID) {
	for _, h := range hosts {
		w.members[h] = ft.Member{State: ft.StateDead}
	}
	for _, all := range w.guests {
		for _, g := range all {
			if g.IsReplica() && g.Health != nil && slices.Contains(hosts, g.Pair.Replication.Peer.Host) {
				g.Health.Protection, g.Health.DisconnectedFor = ft.ProtectionDegraded, w.silent
			}
		}
	}
}

// vanish makes a host die some time before the last reports of the other hosts. No replica has missed a heartbeat.
func (w *world) vanish(h ft.HostID, ago time.Duration) {
	w.members[h], w.state.LostSince = ft.Member{State: ft.StateDead}, map[ft.HostID]time.Time{h: now.Add(-ago)}
}

// bare returns the status without its list of guests.
func (w *world) bare() (overview.Status, ft.View) {
	in := view.Inputs{Now: now, Policy: ft.DefaultPolicy(), MaxAge: 10 * time.Second, Majority: true, Records: w.state.Ledger.FailoverRecords}
	for i, h := range []ft.HostID{"a", "b", "c", "d", "e", "f"} {
		m, away := w.members[h]
		m.Host, m.Labels = h, ft.Labels{Rack: fmt.Sprintf("r%d", i/2+1)}
		r := view.Received{At: now, Report: ft.Report{Availability: ft.Availability{Host: h, ReportVersion: ft.ReportVersion{Epoch: 1}}, GuestsKnown: true, Ledger: ft.LedgerOf{Applies: ft.LedgerNewest}}}
		if away {
			r.At = now.Add(-w.silent)
		}
		for _, g := range w.guests[h] {
			r.Report.Guests = append(r.Report.Guests, *g)
		}
		r.Report.Availability.Ordinary = ft.CountOrdinary(r.Report.Guests)
		in.Members, in.Availabilities = append(in.Members, m), append(in.Availabilities, r.Report.Availability)
		if !slices.Contains(w.unheard, h) {
			in.Reports = append(in.Reports, r)
		}
	}
	v := assess.JoinSwaps(now, w.state, view.Build(in))
	s := fdmatrix.Status(v.Snapshot)
	s.Leader, s.Alarms = new(ft.HostID("e")), v.Alarms
	s.Failover = &overview.FailoverTerms{Mode: "confirm", LostAfterS: 9, PromoteAfterS: 20, Voters: w.voters}
	s.CountOthers(&v)
	for i := range s.Pairs {
		if p := &s.Pairs[i]; p.Mechanism.IsMirroredOrCOLO() {
			p.Protection = &v.ProtectedPair(p.Name).Protection
		}
	}
	return s, v
}

func (w *world) status() *overview.Status {
	s, v := w.bare()
	status.Publish(&s, now, w.state, &v)
	s.GuestCount.Warn = w.warn
	return &s
}

func stopped(g *ft.Guest, why ft.Stop) { g.State, g.Stopped, g.Health = ft.GuestShutOff, why, nil }

// forgotten makes libvirt show a guest as shut off without a reason, while the ledger has a record of how it stopped.
func (w *world) forgotten(g *ft.Guest, noted ft.Stop) {
	stopped(g, ft.StopShutOff)
	g.StopUnknown, w.state.Ledger.FailoverRecords[0].LastKnown = true, ft.LastKnownGuest{Host: "b", Generation: 1, Stopped: noted}
}

func standalone(own, replica *ft.Guest) {
	own.Pair.Replication.State, own.Health = ft.ProtectionUnprotected, &ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionUnprotected, Reason: "no replica"}
	replica.Pair.Replication.Outdated, replica.State, replica.Health = true, ft.GuestShutOff, nil
}

func require(instances ...*ft.Guest) {
	for _, g := range instances {
		g.Pair.Replication.ReplicaRequired = true
	}
}
