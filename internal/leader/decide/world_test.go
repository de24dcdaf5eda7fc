package decide

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/view"
)

// world is the six hosts and pairs of the patent's Fig. 1, as seen by a leader.
type world struct {
	t        *testing.T
	now      time.Time
	term     ft.Term
	majority bool
	hosts    map[ft.HostID]*worldHost
	ledger   ledger.Ledger
	state    leader.State
	with     leader.Settings
	since    time.Time // since when the set of hosts has not changed
	rules    []ft.Rule
	orders   []ft.Order // as they were sent
	detail   string     // of the last failed failover
	policy   ft.Policy
	restored []ft.PairMetadata // as they were sent
	probes   int               // how many were asked for
	quiet    time.Duration     // of the last promotion
}

type worldHost struct {
	rack        string
	state       ft.HostState
	free        ft.Resources
	guests      []ft.Guest
	orders      []ft.OrderStatus
	restores    []ft.RestoreProgress
	gone        []string // the UUIDs of the guests that their owners have deleted
	leftBehind  []string // see ft.Report.LeftBehind
	silent      bool     // it has sent no reports since the last one
	held        bool     // it says by gossip that writes wait
	dark        bool     // its kernel does not answer the leader
	unsupported bool     // its agent must be upgraded
	left        bool
	mute        bool // it has never reported to this leader
	fence       ft.Term
	broken      string // the problem with its hypervisor; its guests are then those from before
	anew        bool   // its agent was restarted after that, and knows no guests
	heard       time.Time
	reset       time.Duration // the ResetAfter that it reports, or that others have heard of if it is mute
}

var size = ft.Resources{CPU: 1, MemoryMiB: 1024}

func uuidOf(name string) string { return "uuid-" + name }

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), term: 3, majority: true, policy: ft.DefaultPolicy(), hosts: map[ft.HostID]*worldHost{}}
	w.since = w.now.Add(-time.Minute)
	w.ledger.Version = ft.LedgerNewest
	for i, n := range []ft.HostID{"host-a", "host-b", "host-c", "host-d", "host-e", "host-f"} {
		w.hosts[n] = &worldHost{rack: fmt.Sprintf("fd%d", i/2+1), free: ft.Resources{CPU: 8, MemoryMiB: 8192}, heard: w.now}
	}
	for i, p := range [][2]ft.HostID{{"host-a", "host-b"}, {"host-b", "host-d"}, {"host-c", "host-e"}, {"host-f", "host-a"}, {"host-d", "host-c"}, {"host-f", "host-e"}} {
		name := fmt.Sprintf("vm-%d", i+1)
		w.add(p[0], name, ft.RolePrimary)
		w.add(p[1], name, ft.RoleSecondary)
	}
	return w
}

// ordered returns a world in which the order to move vm-1 from host-b to host-c was sent: p-1#3.1/1.1.
func ordered(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.apply(move(1, "vm-1", "host-b", "host-c"))
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	return w
}

// rests makes the first attempt of ordered's move fail with a code that allows another attempt.
func rests(t *testing.T, code string) *world {
	t.Helper()
	w := ordered(t)
	w.fails(1, code)
	w.want("result 1 waiting " + code)
	w.want()
	return w
}

func (w *world) add(h ft.HostID, pair string, role ft.Role) {
	name := pair + role.String()[:1]
	w.hosts[h].guests = append(w.hosts[h].guests, ft.Guest{
		UUID: uuidOf(name), Name: name, State: ft.GuestRunning, Demand: size,
		Pair: &ft.PairMetadata{Name: pair, Role: role},
	})
}

// put moves a guest to a host, so that the next reports show it there.
func (w *world) put(name string, to ft.HostID) {
	var g ft.Guest
	for _, h := range w.hosts {
		if i := slices.IndexFunc(h.guests, func(g ft.Guest) bool { return g.Name == name }); i >= 0 {
			g = h.guests[i]
			h.guests = slices.Delete(slices.Clone(h.guests), i, i+1)
		}
	}
	if to != "" {
		w.hosts[to].guests = append(w.hosts[to].guests, g)
	}
}

func (w *world) view() ft.View {
	in := view.Inputs{
		Now: w.now, Leadership: ft.Leadership{Leader: "host-a", Term: w.term}, Policy: w.policy,
		MembersSince: w.since, Settle: time.Second, MaxAge: 15 * time.Second, Majority: w.majority, Voters: []ft.HostID{"host-a", "host-f"},
		Run: w.ledger.Run, Record: w.ledger.Compliance, Controls: w.ledger.Controls, Rules: w.rules,
		LeftClean: w.ledger.LeftClean, LeftLossless: w.ledger.LeftLossless, LeftUnconfirmed: w.ledger.LeftUnconfirmed, Records: w.ledger.FailoverRecords, Ended: w.ledger.Ended, Ownership: w.ledger.Ownership, PassedOver: w.ledger.PassedOver,
	}
	for n, h := range w.hosts {
		labels := ft.Labels{Rack: h.rack}
		in.Members = append(in.Members, ft.Member{Host: n, Labels: labels, State: h.state, Left: h.left})
		if h.held {
			in.Availabilities = append(in.Availabilities, ft.Availability{Host: n, ReportVersion: ft.ReportVersion{Epoch: 1, Seq: 2}, Held: true})
		}
		if h.mute && h.held {
			continue
		}
		if h.mute {
			in.Availabilities = append(in.Availabilities, ft.Availability{Host: n, ReportVersion: ft.ReportVersion{Epoch: 1, Seq: 1}, ResetAfter: h.reset})
			continue
		}
		if !h.silent {
			h.heard = w.now
		}
		a := ft.Availability{Host: n, ReportVersion: ft.ReportVersion{Epoch: 1, Seq: 1}, Capacity: ft.Resources{CPU: 16, MemoryMiB: 16384}, Free: h.free, Hypervisor: h.broken}
		in.Reports = append(in.Reports, view.Received{At: h.heard, Report: ft.Report{Availability: a, Guests: slices.Clone(h.guests), Orders: slices.Clone(h.orders), Restores: h.restores, Deleted: h.gone, LeftBehind: h.leftBehind, GuestsKnown: !h.anew, HighestTerm: h.fence, ResetAfter: h.reset, Ledger: ft.LedgerOf{Applies: h.applies()}}})
	}
	return view.Build(in)
}

func (w *world) pairs() []ft.Pair { v := w.view(); return v.Snapshot.Pairs }

// apply starts a run with these moves.
func (w *world) apply(moves ...ft.Move) {
	w.t.Helper()
	w.run(&ft.Run{Plan: ft.Plan{ID: "p-1", Moves: moves}, By: "test"})
}

func (w *world) run(run *ft.Run) {
	w.t.Helper()
	v := w.view()
	run.Pairs = v.Snapshot.Movable()
	w.commit(ledger.Entry{Kind: ledger.EntryRun, Run: run})
}

func (w *world) commit(e ledger.Entry) {
	w.t.Helper()
	e.Term, e.Applies = w.term, cmp.Or(e.Applies, ft.LedgerNewest)
	if err := w.ledger.Apply(w.term, e); err != nil {
		w.t.Fatalf("commit %v: %v", e.Kind, err)
	}
}

// step calls Step once, commits the proposed entries, and returns what was done.
func (w *world) step() []string {
	w.t.Helper()
	v := w.view()
	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	s, actions := Step(w.now, w.state, v)
	w.state = s
	if len(actions) > 0 { // Most Steps only let time pass, and a status costs more than a Step.
		w.checkLevelsOfReasons(v)
	}
	var said []string
	for _, a := range actions {
		if e := a.Propose; e != nil {
			if e.Term != w.term || e.Leader != v.Leadership.Leader || !e.At.Equal(w.now) || e.By != "" {
				w.t.Errorf("%v of term %d by %q %q at %v: want the leader's own, now", e.Kind, e.Term, e.Leader, e.By, e.At)
			}
			if e.Failover != nil && e.Failover.Phase == ft.FailoverFailed {
				w.detail = e.Failover.Detail
			}
			w.commit(*e)
			if e.Kind != ledger.EntryObserved {
				said = append(said, describe(*e))
			}
			continue
		}
		if a.Promote != nil {
			w.quiet = a.Promote.Request.Quiet
			said = append(said, fmt.Sprintf("promote %s at %s", a.Promote.Request.Pair, a.Promote.At))
			continue
		}
		if a.Withdraw != nil {
			said = append(said, fmt.Sprintf("withdraw %s at %s", a.Withdraw.Request.Pair, a.Withdraw.At))
			continue
		}
		if a.Probe != "" {
			w.probes++
			w.state.Probes = w.state.Probes.With(a.Probe, w.now, w.hosts[a.Probe] == nil || w.hosts[a.Probe].dark)
			continue
		}
		if a.SwitchOff != nil {
			said = append(said, fmt.Sprintf("switch %s off %d", a.SwitchOff.Host, a.SwitchOff.Attempt))
			continue
		}
		if a.Restore != nil {
			said = append(said, fmt.Sprintf("restore %s at %s", a.Restore.Metadata.Name, a.Restore.Guest.Host))
			w.restored = append(w.restored, a.Restore.Metadata)
			continue
		}
		if a.Drop != nil {
			said = append(said, fmt.Sprintf("drop %s at %s", a.Drop.Request.Pair, a.Drop.At))
			continue
		}
		if a.Unset != nil {
			said = append(said, fmt.Sprintf("unset %s at %s", a.Unset.Domain, a.Unset.Host))
			continue
		}
		if a.Verify != nil {
			said = append(said, fmt.Sprintf("verify %s at %s", a.Verify.Order.Pair, a.Verify.At))
			continue
		}
		if a.Pause != nil {
			said = append(said, fmt.Sprintf("pause %s at %s", a.Pause.Request.Pair, a.Pause.At))
			continue
		}
		if a.Abort != nil {
			said = append(said, "abort "+a.Abort.Order.ID+" at "+string(a.Abort.Source))
			continue
		}
		said = append(said, "order "+a.Order.ID)
		w.orders = append(w.orders, *a.Order)
	}
	return said
}

func describe(e ledger.Entry) string {
	switch e.Kind {
	case ledger.EntryIntent:
		return fmt.Sprintf("intent %d", e.Move)
	case ledger.EntryResult:
		return fmt.Sprintf("result %d %v %s", e.Move, e.Phase, e.Code)
	case ledger.EntryEnd:
		return fmt.Sprintf("end %v", e.Outcome)
	case ledger.EntryRun:
		text := fmt.Sprintf("run by %s round %d:", e.Run.By, e.Run.Round)
		for _, m := range e.Run.Plan.Moves {
			text += " " + m.String()
		}
		return text
	case ledger.EntryUnset, ledger.EntryCancel, ledger.EntryPlan, ledger.EntryPause, ledger.EntryResume, ledger.EntryCordon, ledger.EntryUncordon, ledger.EntryDrain,
		ledger.EntryUndrain, ledger.EntryObserved, ledger.EntryServe, ledger.EntryStandalone, ledger.EntryForget, ledger.EntryForgetHost, ledger.EntryHostBack,
		ledger.EntryFenceResult, ledger.EntryLedger, ledger.EntryMaintain, ledger.EntryNotified, ledger.EntryVoters, ledger.EntryCommit:
	case ledger.EntryFence:
		return fmt.Sprintf("fence %s %d", e.Target, e.Attempt)
	case ledger.EntryOffer, ledger.EntryFailover, ledger.EntryFailoverResult:
		return fmt.Sprintf("%v %s %s -> %s %v", e.Kind, e.Failover.Pair, e.Failover.From, e.Failover.To, e.Failover.Phase)
	}
	return e.Kind.String()
}

func (w *world) report(h ft.HostID, st ft.OrderStatus) {
	host := w.hosts[h]
	host.orders = slices.DeleteFunc(host.orders, func(o ft.OrderStatus) bool { return o.ID == st.ID })
	host.orders = append(host.orders, st)
}

// fails makes the source report that an attempt of the run's first move has failed.
func (w *world) fails(attempt int, code string) {
	m := w.ledger.Run.Plan.Moves[0]
	w.report(m.From, ft.OrderStatus{ID: ft.OrderID(w.ledger.Run, m.ID, attempt), Phase: ft.OrderFailed, Code: code, Detail: "no luck"})
}

func (w *world) after(d time.Duration) { w.now = w.now.Add(d) }

func move(id int, pair string, from, to ft.HostID, after ...int) ft.Move {
	return ft.Move{ID: id, Pair: pair, Domain: pair + "s", From: from, To: to, Kind: ft.KindMove, After: after}
}

// applies returns the newest version of the ledger that the host's agent can apply.
func (h *worldHost) applies() int {
	if h.unsupported {
		return ft.LedgerMinimum - 1
	}
	return ft.LedgerNewest
}
