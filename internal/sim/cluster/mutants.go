package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/decide"
	"ftagent/internal/livemigrate"
	"ftagent/internal/machine/qmp"
)

// Mutants selects real functions to replace with broken ones, to test that the checks notice. The zero value breaks
// nothing.
type Mutants struct {
	Term        bool // every term is accepted
	Capacity    bool // the leader ignores the capacity that open moves need
	Settle      bool // a new leader treats open intents as failed instead of finding out
	Intent      bool // orders are sent before their intent is committed
	Recheck     bool // the source host checks nothing
	Destination bool // the destination accepts every request
	Once        bool // an order that arrives twice is carried out twice

	Generation  bool // any secondary that was in COLO is promoted
	Lease       bool // a primary without a leader is not paused
	Wait        bool // a failover begins as soon as the primary's host counts as dead
	Promotion   bool // a promotion is requested before its failover is committed
	Heard       bool // a primary pauses too early
	Unconfirmed bool // a primary drops its secondary without the leader's permission
	Permission  bool // a host may promote a secondary however long ago the leader allowed it
	Late        bool // a watchdog resets its host later than the host says
	Fenced      bool // a host counts as off although its fence device has failed
	Shared      bool // a guest is started although its disks on shared storage may be in use
	Drill       bool // a new leader ends a drill as if the promotion had not been requested
	Stay        bool // a switchover that is asked again and fails resumes the guest on its old host
	Undone      bool // a new leader that misses its first commit forgets that a promotion may have been requested

	Damaged  bool // a voter whose copy of the ledger is damaged keeps voting
	Majority bool // a leader that changes the voters counts all as alive

	Without Safeguard // the safeguard of mirrored guests that is removed

	Mirrored bool // all pairs are mirrored, to test the above on them
	Nothing  bool // nothing is broken, but the seeds have as many faults as those for the COLO mutants
}

// protection reports whether the mutant concerns COLO or mirrored pairs. Then the seeds concentrate on these.
func (b Mutants) protection() bool {
	return b.Generation || b.Lease || b.Wait || b.Promotion || b.Heard || b.Unconfirmed || b.Drill || b.Stay || b.Undone || b.Permission || b.Fenced || b.Shared || b.Without != "" || b.watchdogs()
}

// watchdogs reports whether the mutant concerns watchdogs.
func (b Mutants) watchdogs() bool {
	return b.Nothing || b.Late || b.Without == WaitForWatchdog
}

// voters reports whether the mutant concerns changes of the voters.
func (b Mutants) voters() bool { return b.Damaged || b.Majority }

type judges struct {
	guest          func(ft.HostID, ft.Order, ft.Guest, bool) error
	destination    func(ft.HostID, ft.Order, livemigrate.Directory) error
	primary        func(ft.Order, ft.Guest) error
	unknownPrimary func(error) error
	arrival        func(ft.HostID, wire.ReservationRequest, livemigrate.Directory, bool) error
}

func (b Mutants) judge() judges {
	j := judges{
		guest: livemigrate.JudgeGuest, destination: livemigrate.JudgeDestinationAtSource, primary: livemigrate.JudgePrimary,
		unknownPrimary: func(err error) error { return err }, arrival: livemigrate.JudgeAtDestination,
	}
	if b.Recheck {
		j.guest = func(_ ft.HostID, _ ft.Order, _ ft.Guest, found bool) error {
			if !found {
				return errors.New("not here") // there is nothing that could be sent
			}
			return nil
		}
		j.destination = func(ft.HostID, ft.Order, livemigrate.Directory) error { return nil }
		j.primary = func(ft.Order, ft.Guest) error { return nil }
		j.unknownPrimary = func(error) error { return nil }
	}
	if b.Destination {
		j.arrival = func(ft.HostID, wire.ReservationRequest, livemigrate.Directory, bool) error { return nil }
	}
	return j
}

type anyTerm struct{}

func (anyTerm) Admit(ft.Term) error { return nil }
func (anyTerm) Highest() ft.Term    { return 0 }

func (b Mutants) termGate(h *host) termGate {
	if b.Term {
		return anyTerm{}
	}
	return livemigrate.NewTermGate(h.highest, func(t ft.Term) error { h.highest = t; return nil })
}

func (b Mutants) enter(a *agent, o ft.Order) (ft.OrderStatus, bool, error) {
	if b.Once {
		a.orders.Forget(o.ID)
		a.orders.Unclaim(o.GuestUUID())
	}
	return a.orders.Enter(a.name, o)
}

func (b Mutants) grant(a *agent, r wire.ReservationRequest) error {
	if b.Destination {
		return nil
	}
	return a.reservations.Grant(a.clock(), r, a.space())
}

func (b Mutants) step(now time.Time, st leader.State, v ft.View) (leader.State, []leader.Action) {
	if b.protection() {
		return b.stepFailover(now, st, v)
	}
	if run := st.Ledger.Run; run == nil || run.Outcome != ft.RunRunning {
		return decide.Step(now, st, v)
	}
	switch {
	case b.Capacity:
		return stepWithoutCapacity(now, st, v)
	case b.Settle:
		if acts := dropOpen(st.Ledger.Run, v.Leadership.Term); len(acts) > 0 {
			return st, acts
		}
	case b.Intent:
		next, acts := decide.Step(now, st, v)
		return next, orderFirst(st.Ledger.Run, v, acts)
	}
	return decide.Step(now, st, v)
}

// stepWithoutCapacity calls Step with hosts that appear as free as if no move were open.
func stepWithoutCapacity(now time.Time, st leader.State, v ft.View) (leader.State, []leader.Action) {
	v.Snapshot.Hosts = slices.Clone(v.Snapshot.Hosts)
	for i, m := range st.Ledger.Run.Plan.Moves {
		if st.Ledger.Run.Moves[i].Phase != ft.MoveIntent {
			continue
		}
		for k := range v.Snapshot.Hosts {
			if h := &v.Snapshot.Hosts[k]; h.Name == m.To {
				for _, p := range st.Ledger.Run.Pairs {
					if p.Name == m.Pair {
						h.Free = h.Free.Add(p.Demand)
					}
				}
			}
		}
	}
	next, acts := decide.Step(now, st, v)
	for i, a := range acts {
		if a.Propose != nil && a.Propose.Kind == ledger.EntryIntent {
			return next, acts[:i+1] // moves started in this call are not counted either
		}
	}
	return next, acts
}

func dropOpen(run *ft.Run, term ft.Term) (acts []leader.Action) {
	for _, m := range run.Moves {
		if m.Phase == ft.MoveIntent && m.Term < term {
			acts = append(acts, leader.Action{Propose: &ledger.Entry{Kind: ledger.EntryResult, Term: term, RunName: run.Name(), Move: m.Move, Phase: ft.MoveFailed, Code: "dropped"}})
		}
	}
	return acts
}

func orderFirst(run *ft.Run, v ft.View, acts []leader.Action) (out []leader.Action) {
	for _, a := range acts {
		if e := a.Propose; e != nil && e.Kind == ledger.EntryIntent {
			for _, m := range run.Plan.Moves {
				for _, p := range v.Snapshot.Pairs {
					if m.ID == e.Move && p.Name == m.Pair {
						out = append(out, leader.Action{Order: &ft.Order{
							ID: ft.OrderID(run, m.ID, e.Attempt), Term: e.Term, Leader: v.Leadership.Leader, Move: m, Pair: p,
							Level: p.Level(v.Snapshot.Policy), Relay: m.Kind == ft.KindRelay,
						}})
					}
				}
			}
		}
		out = append(out, a)
	}
	return out
}

// stepFailover breaks Step's decisions about failovers.
func (b Mutants) stepFailover(now time.Time, st leader.State, v ft.View) (leader.State, []leader.Action) {
	switch {
	case b.Generation:
		v = ungenerated(v, st.Ledger, true)
	case b.Shared:
		v = unshared(v)
	}
	next, acts := b.Without.step(now, st, v)
	for _, a := range acts {
		if b.Drill && a.Propose != nil && a.Propose.Kind == ledger.EntryFailoverResult && a.Propose.Failover.Phase == ft.FailoverFailed {
			a.Propose.Failover.Void = a.Propose.Failover.Planned
		}
	}
	if b.Promotion {
		acts = promotionFirst(v, acts)
	}
	return next, acts
}

// settings returns the leader's settings.
func (b Mutants) settings(s leader.Settings) leader.Settings {
	if b.Wait {
		s.Failover.FenceAfter = 1
		s.Failover.PromoteAfter = 1
		s.Failover.ResetAfter = 0
	}
	return s
}

// ungenerated makes all secondaries appear as if the ledger had not outdated them. With forget, it also hides that their hosts
// have outdated them.
func ungenerated(v ft.View, l ledger.Ledger, forget bool) ft.View {
	v.Hosts = slices.Clone(v.Hosts)
	for i := range v.Hosts {
		guests := slices.Clone(v.Hosts[i].Guests)
		for k, g := range guests {
			if forget && g.Health != nil && g.Health.Mode == "none" && g.Pair != nil && g.Pair.Role == ft.RolePrimary && g.Pair.Replication.ReplicaRequired {
				guests[k].Health = new(*g.Health)
				guests[k].Health.Mode = "primary" // the leader would notice that it has run alone
			}
			if g.Pair == nil || g.Pair.Replication == nil || g.Pair.Role != ft.RoleSecondary {
				continue
			}
			guests[k] = withReplication(g, func(m *ft.Replication) {
				m.Outdated, m.Generation = m.Outdated && !forget, max(m.Generation, l.FailoverRecord(g.Pair.Name).OutdatedUpTo+1)
			})
		}
		v.Hosts[i].Guests = guests
	}
	return v
}

// unshared makes all guests look as if they had no disks on shared storage.
func unshared(v ft.View) ft.View {
	v.Hosts = slices.Clone(v.Hosts)
	for i := range v.Hosts {
		guests := slices.Clone(v.Hosts[i].Guests)
		for k, g := range guests {
			if g.Pair != nil && g.Pair.Replication != nil {
				guests[k] = withReplication(g, func(m *ft.Replication) { m.Shared = nil })
			}
		}
		v.Hosts[i].Guests = guests
	}
	return v
}

// promotionFirst sends the promotion together with the failover's entry, before that is committed.
func promotionFirst(v ft.View, acts []leader.Action) (out []leader.Action) {
	for _, a := range acts {
		if e := a.Propose; e != nil && e.Kind == ledger.EntryFailover {
			f := e.Failover
			out = append(out, leader.Action{Promote: &leader.InstanceRequest{At: f.To, Request: wire.SecondaryRef{
				Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: f.Pair, UUID: f.UUID, Generation: f.Generation,
			}}})
		}
		out = append(out, a)
	}
	return out
}

// fenceAfter returns the failover.fence_after value for the lease enforcers.
func (b Mutants) fenceAfter(configured time.Duration) time.Duration {
	switch {
	case b.Lease:
		return 24 * time.Hour
	case b.Heard:
		return time.Second
	}
	return configured
}

// watchdogTimeout returns when a watchdog that nobody pets resets its host.
func (b Mutants) watchdogTimeout() time.Duration {
	if b.Late {
		return 4 * ft.WatchdogTimeout
	}
	return ft.WatchdogTimeout
}

// switchFailed is called when a switchover has returned an error.
func (b Mutants) switchFailed(ctx context.Context, a *agent, r wire.SecondaryRef, err error) error {
	if !b.Stay {
		return err
	}
	again := wire.SecondaryRef{Term: r.Term, By: a.name, Pair: r.Pair, UUID: r.UUID, Generation: r.Generation}
	if _, no := (peers{a}).ReceiveGuest(ctx, r.To, wire.SwitchoverRequest{SecondaryRef: again}); no != nil {
		return err
	}
	if x := a.instance(r.UUID); x != nil && x.qemu() != nil && x.qemu().Run == "postmigrate" {
		return errors.Join(err, qmp.On(x.qemu()).Cont(ctx))
	}
	return err
}

// forgetful is a libvirt that, for some mutants, reports any secondary as the one whose promotion was requested.
type forgetful struct{ libvirt }

func (f forgetful) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	g, err := f.libvirt.Guest(ctx, uuid)
	r := promotionOf(ctx)
	if r == nil || err != nil || g.Pair == nil || g.Pair.Role != ft.RoleSecondary {
		return g, err
	}
	switch b := f.a.s.o.Mutants; {
	case b.Generation, b.Without == TakeoverNeedsInSync:
		g = withReplication(g, func(m *ft.Replication) { m.Generation, m.Outdated = r.Generation, false })
	case b.Without == LateInSyncRefused: // it only follows the number that the broken leader has given it
		g = withReplication(g, func(m *ft.Replication) { m.Generation = r.Generation })
	case b.Without == OrderNamesGeneration:
		g = withReplication(g, func(m *ft.Replication) { m.Generation, m.State = r.Generation, ft.ProtectionProtected })
	}
	return g, nil
}
