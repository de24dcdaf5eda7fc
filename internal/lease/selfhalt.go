package lease

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// Lease is what a host remembers about one of its primaries, to prevent it from serving beside a promoted secondary.
// It only decides; its callers act. The zero value is ready to use.
type Lease struct {
	seen    bool // this agent has looked at the guest
	known   bool // the leader has said that it may serve
	halted  bool // we halted it, until the leader says that it may serve
	found   bool // an earlier agent of this host did
	planned bool // halted for a drill, even though the leader can be reached
	parting bool // it has asked to leave its copy, and the answer was lost
	alone   int  // no secondary up to this generation will ever be promoted
	stood   int  // in how many looks a mirrored guest was paused, before it is first judged
	sent    int  // in how many looks in a row it was paused by a switchover that nobody carries on
	drills  int  // how often a drill has halted it
	// bound is the generation that is settled: the ledger has bound the guest to it, or never will. count is that of
	// the newest answer from the leader.
	bound int
	count uint64
}

// Action is what to do about a primary now.
type Action uint8

// The duties.
const (
	ActionNone    Action = iota
	ActionRequest        // ask the leader whether it may serve
	ActionCheck          // ask the leader whether it is obsolete: it does not run
	ActionBind           // tell the leader that it serves only together with its secondary
	ActionRelease        // tell the leader that it runs without a secondary
	ActionPause          // pause it
)

// Observation describes the current state of a primary.
type Observation struct {
	Guest ft.Guest // with its COLO health, if known
	// Silence is how long no leader with quorum has accepted a report from this host. It counts from when the last
	// accepted report was sent.
	Silence    time.Duration
	FenceAfter time.Duration
	// Suspended means that somebody, or an error, has paused the guest, and not an agent.
	Suspended bool
	// Busy means that an order is working on the guest, which may already run with a new secondary.
	Busy bool
}

// Guarded reports whether a guest is a primary that may have been failed over, that is, one for which a secondary was
// made.
func Guarded(g ft.Guest) bool {
	m := g.Pair
	return m != nil && m.Mechanism.OneGuest() && m.Role == ft.RolePrimary && m.Replication != nil && m.Replication.Generation > 0
}

// Joined reports whether a mirrored guest writes to a copy that its metadata do not name yet, because they could not be
// written. That copy's host may start it.
func Joined(g ft.Guest, h ft.ReplicationHealth) bool {
	m := g.Pair
	return m != nil && m.Mechanism == ft.MechanismMirror && m.Role == ft.RolePrimary && m.Replication != nil && h.Joined > m.Replication.Generation
}

// Stray reports whether a mirrored guest runs from disks that are no longer its own. After a failover its old host keeps
// them, and somebody may start the guest there.
func Stray(g ft.Guest) bool {
	m := g.Pair
	return m != nil && m.Mechanism == ft.MechanismMirror && m.Role == ft.RoleSecondary && m.Replication != nil && m.Replication.Outdated && g.State == ft.GuestRunning
}

// settled is how long a mirrored guest's state must be stable before we first judge it. The guest is paused for a
// moment when its copy joins.
const settled = 2 * time.Second

// standsLooks is in how many looks, one per second, a mirrored guest must be paused before we conclude that an earlier
// agent halted it. Orders and some queries pause it for moments.
const standsLooks = 4

// Next returns what to do about a guarded primary.
func (w *Lease) Next(s Observation) Action {
	h, cut := s.Guest.Health, s.Silence >= s.FenceAfter
	if h != nil && h.Generation != 0 && h.Generation != s.Guest.Pair.Replication.Generation && s.Guest.State.Active() && !cut {
		return ActionNone // QEMU's answer is about an earlier copy; the next one comes in a moment
	}
	mirror := s.Guest.Pair.Mechanism == ft.MechanismMirror
	outOfCOLO := h != nil && (h.Mode == "none" || mirror)
	made := s.Guest.Pair.Replication.Generation
	if h != nil {
		made = max(made, h.Joined)
	}
	lone := w.alone >= made && !s.Busy && outOfCOLO
	// A mirrored guest that was restarted writes without its copy, whatever its mark says.
	runsAlone := outOfCOLO && h.Protection == ft.ProtectionUnprotected && (mirror || s.Guest.Pair.Replication.State == ft.ProtectionUnprotected)
	if !w.seen && s.Guest.State.Active() {
		if (h == nil || h.Mode == "" || mirror && h.For < settled) && !cut {
			return ActionNone // QEMU has not said yet whether it is paused, and libvirt cannot tell
		}
		stands := outOfCOLO && s.Guest.State == ft.GuestPaused && !s.Suspended
		if w.stood++; stands && mirror && !cut && w.stood < standsLooks {
			return ActionNone
		}
		w.halted, w.found = stands, stands // by an earlier agent of this host; it must not resume by itself
	}
	w.seen = true
	if !s.Guest.State.Active() {
		// Whoever starts it asks first, and it may have been failed over since. Nothing is left that could resume, so
		// its orders need not wait.
		w.known, w.halted = false, false
		if cut {
			return ActionNone
		}
		return ActionCheck
	}
	if w.sent++; h == nil || !h.Sent || s.Busy || w.halted {
		w.sent = 0
	} else if w.sent >= standsLooks { // the switchover has ended undecided: only the leader's answer resumes the guest
		w.halted, w.found = true, true
	}
	// Writes that have waited too long for the copy fail, and the guest continues without it. By then the leader must
	// have allowed that, or the guest must be halted.
	waits := mirror && h != nil && h.Mode == "primary" && w.alone < s.Guest.Pair.Replication.Generation && s.Guest.Pair.Replication.State != ft.ProtectionUnprotected && h.Apart >= s.FenceAfter
	switch {
	case !cut && (!w.known || w.halted && !w.planned):
		return ActionRequest
	case w.halted || (cut || waits) && !lone:
		return ActionPause
	case !cut && !w.halted && w.alone < s.Guest.Pair.Replication.Generation && s.Guest.State == ft.GuestRunning && runsAlone:
		return ActionRelease
	case !cut && !w.halted && !s.Busy && !mirror && h != nil && h.Mode == "primary" && h.Protection == ft.ProtectionProtected && w.bound != s.Guest.Pair.Replication.Generation:
		return ActionBind
	}
	return ActionNone
}

// Request returns the question to the leader that belongs to a duty, for a primary of this host.
func (w *Lease) Request(host ft.HostID, uuid string, mark ft.PairMark, d Action) wire.LeaseRequest {
	half := ft.LeaseHolder{Pair: mark.Name, UUID: uuid, Host: host, Generation: mark.Replication.Generation}
	if d == ActionBind {
		half.Bound, half.Count = true, w.count
	}
	return wire.LeaseRequest{Half: half, Standalone: d == ActionRelease, Down: d == ActionCheck}
}

// Seen reports whether this agent has looked at the guest. Before that, we do not know whether the guest must be
// halted.
func (w *Lease) Seen() bool { return w.seen }

// Paused reports whether the guest must be halted.
func (w *Lease) Paused() bool { return w.halted }

// Found reports whether an earlier agent halted the guest. Writes may have failed on its copy since, and only that agent
// would know.
func (w *Lease) Found() bool { return w.halted && w.found }

// Parts notes that the ledger may say that the guest's copy is obsolete: the answer was lost.
func (w *Lease) Parts() { w.parting = true }

// MustRelease reports whether a halted guest that may serve leaves its secondary for good. Only a mirrored guest can keep it, if the
// copy certainly has all writes and can be started.
func (w *Lease) MustRelease(g ft.Guest) bool {
	return g.Pair.Mechanism == ft.MechanismCOLO || w.Found() || w.parting || g.Health == nil || g.Health.Protection != ft.ProtectionProtected ||
		g.Pair.Replication.State == ft.ProtectionUnprotected
}

// Expire notes that the guest must be halted until the leader says otherwise. first is true if it was not halted before.
func (w *Lease) Expire() (first bool) {
	first = !w.halted
	w.halted, w.known = true, false
	return first
}

// Plan begins or ends a drill. During a drill the guest is halted, and does not ask the leader.
func (w *Lease) Plan(on bool) {
	if w.planned = on; on {
		w.drills++
	}
}

// Drills changes whenever a drill halts the guest. An answer to a question from before that must not resume it.
func (w *Lease) Drills() int { return w.drills }

// Switchover notes that the leader is moving the guest to its copy, and lets it run until then.
func (w *Lease) Switchover() { w.seen, w.known, w.halted = true, true, false }

// Doubt notes that the leader did not confirm. It will be asked again.
func (w *Lease) Doubt() { w.known = false }

// Grant notes that the leader has answered this question, and that the guest may serve.
func (w *Lease) Grant(q wire.LeaseRequest, record ft.ServeRecord) {
	w.known, w.halted, w.found, w.planned, w.parting = true, false, false, false, false
	if record.Count >= w.count { // answers may arrive out of order
		w.count, w.bound = record.Count, record.Bound
	}
	if q.Half.Bound && record.Generation >= q.Half.Generation {
		w.bound = q.Half.Generation // that secondary is obsolete, so the guest can no longer be bound to it
	}
	if q.Standalone {
		w.alone = max(w.alone, q.Half.Generation)
	}
}
