package ft

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ServeRecord is the ledger's record of a pair that can be failed over: which host may serve it, and which
// halves must never be promoted. The marks and QEMU show what is; this record says what is allowed.
type ServeRecord struct {
	Pair string `json:"pair"` // the pair's name
	UUID string `json:"uuid"` // the guest's uuid in libvirt
	// Host is where the guest may serve; empty: nobody has asked yet, so it may serve wherever it runs.
	Host HostID `json:"host,omitempty"`
	// No half up to this generation may be promoted, and a primary up to it on another host is stale.
	Generation int `json:"generation"`
	// The generation at which that host took over the running guest from the host of its copy. A primary
	// up to it on another host is stale, but a copy is not.
	Served int `json:"served,omitempty"`
	// FormerPrimaries are the hosts from which the guest was failed over. A primary there is stale whatever its
	// generation, because it may have made secondaries after the one that took over.
	FormerPrimaries []HostID `json:"left,omitempty"`
	// Bound is the generation of the secondary to which the primary is bound: the two are in COLO, and the
	// primary may serve without the secondary only after a new entry. So the secondary can take over as
	// soon as nobody hears the primary, and no clock is needed to keep both from serving. 0: there is
	// none.
	Bound int `json:"bound,omitempty"`
	// Grows with every entry about the pair. A failover names the value that it was decided on, so that an
	// entry made in between stops it.
	Count    uint64    `json:"count"`
	Failover *Failover `json:"failover,omitempty"` // the newest one
	// Offered says that operators were told that the pair can be failed over.
	Offered bool `json:"offered,omitempty"`
	// True for a replicated pair: UUID is then the half that is the primary now, and any other half that
	// claims to be the primary is out of date.
	Replicated bool `json:"replicated,omitempty"`
	// When the newest generations were outdated, oldest first. Voters with older agents do not keep it.
	Outdated []Outdating `json:"outdated,omitempty"`
	// What leaders have last heard of a mirrored or COLO guest from its own host.
	Guest GuestNote `json:"guest,omitzero"`
}

// FailoverPhase is the progress of a failover, as recorded in the ledger.
type FailoverPhase uint8

// The phases of a failover.
const (
	// FailoverIntent: the promotion may have been requested. Nobody else may serve the pair until the
	// outcome is known.
	FailoverIntent FailoverPhase = iota
	FailoverDone                 // the secondary serves
	FailoverFailed               // it refused, and does not serve
)

var failoverPhaseNames = names{"intent", "done", "failed"}

func (p FailoverPhase) String() string { return failoverPhaseNames.text(int(p)) }

// MarshalText returns the same text as String.
func (p FailoverPhase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText accepts intent, done and failed.
func (p *FailoverPhase) UnmarshalText(b []byte) error {
	v, err := failoverPhaseNames.parse("failover phase", b)
	*p = FailoverPhase(v)
	return err
}

// Failover makes the secondary of a pair take over.
type Failover struct {
	Pair       string `json:"pair"`       // the pair's name
	Domain     string `json:"domain"`     // the guest, by its name in libvirt
	UUID       string `json:"uuid"`       // the guest's uuid in libvirt
	From       HostID `json:"from"`       // the primary's host
	To         HostID `json:"to"`         // the host whose half takes over
	Generation int    `json:"generation"` // number of the secondary that is promoted
	Count      uint64 `json:"count"`      // the pair's `count` when this was decided
	// `intent`: under way; `done`: the secondary serves; `failed`: it does not.
	Phase  FailoverPhase `json:"phase"`
	Term   Term          `json:"term"`             // term of the newest leader that worked on it
	Detail string        `json:"detail,omitempty"` // why it failed, in a sentence
	// Refused is the code with which a host refused it, such as `member`: the group's application wants the guest to stay.
	Refused string `json:"refused,omitempty"`
	// Planned is a drill: the primary's host is alive, and halts its guest first.
	Planned bool `json:"planned,omitempty"`
	// Void says that it failed before anything was promoted, and outdates no secondary, as a drill may.
	Void bool `json:"void,omitempty"`
	// Replicated says that the pair has a guest on each side and is promoted by its own program.
	// Generation then counts the pair's failovers.
	Replicated bool `json:"replicated,omitempty"`
	// Shared says that the guest has disks on shared storage. While it may run on one host, no other may
	// start it, so a lost host that was asked to start it must be off before anything else happens.
	Shared bool `json:"shared,omitempty"`
	// Copied says that a mirrored guest is started from copies of its disks. What it writes from then on exists only there,
	// so if that host is lost, the guest does not continue on its old one without an operator.
	Copied bool `json:"copied,omitempty"`
	Switch bool `json:"switch,omitempty"` // a mirrored guest moves, running, to the host of its copy
	// The number of the outdated replica from which a mirrored guest is started; `generation` is then a new one. Left out:
	// the replica is current.
	Outdated int `json:"outdated,omitempty"`
	// That move succeeded, and the disks that the guest left are its copy now.
	Swapped bool `json:"swapped,omitempty"`
	Stamped
	Ended time.Time `json:"ended,omitzero"` // when it ended, by the clock of the leader; empty: it is under way
}

// Whence returns " from" and the primary's former host, for messages, or "" if that is not known.
func (f Failover) Whence() string {
	if f.From == "" {
		return ""
	}
	return " from " + string(f.From)
}

// Promotion is what the host of a replicated pair's secondary is told about a failover. The host runs
// the pair's own promotion program once per ID, and returns the outcome when asked again.
type Promotion struct {
	ID     string `json:"id"`
	Lost   HostID `json:"lost,omitempty"` // the primary's host; empty: not known
	Reason string `json:"reason,omitempty"`
}

// Promotion returns what a host is told about the failover of a replicated pair. The ID is the same
// under every leader, and differs after the ledger was lost.
func (f Failover) Promotion() *Promotion {
	return &Promotion{ID: fmt.Sprintf("%s/%d@%d", f.Pair, f.Generation, f.At.UnixMilli()), Lost: f.From, Reason: f.Reason}
}

// LeaseHolder identifies a primary that asks whether it may serve.
type LeaseHolder struct {
	Pair       string `json:"pair"`
	UUID       string `json:"uuid"`
	Host       HostID `json:"host"`
	Generation int    `json:"generation"`
	// Bound says that it is in COLO, and will serve without its secondary only after a new entry: see
	// ServeRecord.Bound. Count is the ServeRecord.Count that it knows: if another entry of its own has freed it
	// meanwhile, the counts differ and this request is rejected.
	Bound bool   `json:"bound,omitempty"`
	Count uint64 `json:"count,omitempty"`
}

// ErrSuperseded reports an entry about a COLO pair that contradicts a newer one. Read the ledger
// again.
var ErrSuperseded = errors.New("the ledger has a newer decision about the pair")

// ServeRecord returns the ledger's record of a pair.
func (l *Ledger) ServeRecord(pair string) ServeRecord { return ServeRecordOf(l.Records, pair) }

// ServeRecordOf returns the record of a pair, or an empty one if there is none.
func ServeRecordOf(all []ServeRecord, pair string) ServeRecord {
	if i, ok := serveRecordIndex(all, pair); ok {
		return all[i]
	}
	return ServeRecord{Pair: pair}
}

func serveRecordIndex(all []ServeRecord, pair string) (int, bool) {
	return slices.BinarySearchFunc(all, pair, func(w ServeRecord, name string) int { return cmp.Compare(w.Pair, name) })
}

// Stale reports whether a primary of that generation on a host is out of date because another host has
// taken over the pair.
func (w ServeRecord) Stale(host HostID, generation int) bool {
	if w.Host == "" || w.Host == host || generation <= 0 {
		return false
	}
	if f := w.Failover; w.Failing() && f.To == host && f.Generation == generation {
		return false // it is being promoted
	}
	return generation <= max(w.Generation, w.Served) || slices.Contains(w.FormerPrimaries, host)
}

// Failing reports whether a failover of the pair is under way.
func (w ServeRecord) Failing() bool { return w.Failover != nil && w.Failover.Phase == FailoverIntent }

// serving applies an entry to the record of a pair.
func (l *Ledger) serving(e Entry) error {
	switch {
	case e.Kind == EntryForget:
		l.forget(e.Target)
		return nil
	case (e.Kind == EntryServe || e.Kind == EntryAlone) && e.Half != nil:
		return l.serve(e)
	case (e.Kind == EntryOffer || e.Kind == EntryFailover || e.Kind == EntryFailoverResult) && e.Failover != nil:
		return l.failOver(e)
	}
	return fmt.Errorf("ledger %v: it names no pair", e.Kind)
}

func (l *Ledger) forget(pair string) {
	l.Records = slices.DeleteFunc(slices.Clone(l.Records), func(w ServeRecord) bool { return w.Pair == pair })
}

func (l *Ledger) setRecord(w ServeRecord) {
	all := slices.Clone(l.Records)
	if i, ok := serveRecordIndex(all, w.Pair); ok {
		all[i] = w
	} else {
		all = slices.Insert(all, i, w)
	}
	l.Records = all
}

// serve lets a primary serve, or records that it runs alone for good.
func (l *Ledger) serve(e Entry) error {
	h, w := e.Half, l.ServeRecord(e.Half.Pair)
	if h.Pair == "" || h.UUID == "" || h.Host == "" {
		return fmt.Errorf("ledger %v: it names no half", e.Kind)
	}
	bound := h.Bound && e.Kind == EntryServe
	if w.Failing() || w.Stale(h.Host, h.Generation) || bound && (w.Count != h.Count || h.Generation <= w.Generation) {
		return fmt.Errorf("ledger %v of %s on %s, generation %d: %w", e.Kind, h.Pair, h.Host, h.Generation, ErrSuperseded)
	}
	if w.Offered && e.Kind == EntryServe {
		l.event(e, Event{Kind: EventFailover, Pair: h.Pair, Host: h.Host, Text: fmt.Sprintf("%s serves on %s: a failover is no longer needed", h.Pair, h.Host)})
	}
	if w.UUID != h.UUID { // another guest has the name now
		w.Guest = GuestNote{}
	}
	w.UUID, w.Host, w.Offered, w.Bound = h.UUID, h.Host, false, 0
	w.Count++
	switch {
	case e.Kind == EntryAlone:
		l.outdate(&w, h.Generation, e.At)
	case bound: // everything before this generation is over, fenced or not
		w.Bound, w.Generation = h.Generation, max(w.Generation, h.Generation-1)
	}
	l.setRecord(w)
	return nil
}

// failOver offers, starts, takes over or ends a failover.
func (l *Ledger) failOver(e Entry) error {
	f := *e.Failover
	w := l.ServeRecord(f.Pair)
	if f.Pair == "" || f.UUID == "" || f.To == "" || f.Generation < 1 {
		return fmt.Errorf("ledger %v: it names no secondary", e.Kind)
	}
	now := w.Failover
	same := now != nil && now.Phase == FailoverIntent && now.To == f.To && now.Generation == f.Generation
	no := fmt.Errorf("ledger %v of %s to %s, generation %d: %w", e.Kind, f.Pair, f.To, f.Generation, ErrSuperseded)
	ev := Event{Kind: EventFailover, Pair: f.Pair, Host: f.To}
	switch e.Kind {
	case EntryOffer:
		if w.Offered || w.Failing() || w.Count != f.Count {
			return nil // already offered, or out of date
		}
		w.Offered, w.Replicated = true, f.Replicated
		ev.Text = fmt.Sprintf("%s can be failed over to %s: ftctl failover %s", f.Pair, f.To, f.Pair)
		if f.Detail != "" {
			ev.Text += " (" + f.Detail + ")"
		}
	case EntryFailover:
		switch {
		case same && e.Term > now.Term: // another leader takes over
			f = *now
			f.Term = e.Term
			w.Failover = &f
			l.setRecord(w)
			return nil
		case w.Failing(), w.Count != f.Count, f.Generation <= w.Generation:
			return no
		}
		f.Phase, f.Term, f.Stamped, f.Ended = FailoverIntent, e.Term, e.Stamped, time.Time{}
		w.UUID, w.Offered, w.Bound, w.Failover, w.Replicated = f.UUID, false, 0, &f, f.Replicated
		w.Count++
		ev.Outcome, ev.Text = AuditBegun, fmt.Sprintf("failover of %s%s to %s begins", f.Pair, f.Whence(), f.To)
		if f.Switch {
			ev.Text = fmt.Sprintf("%s moves from %s to %s, the host of its copy", f.Pair, f.From, f.To)
		}
	default:
		if !same || f.Phase == FailoverIntent {
			return no
		}
		ended := *now
		ended.Phase, ended.Detail, ended.Void, ended.Swapped, ended.Ended = f.Phase, f.Detail, f.Void, f.Swapped, e.At
		ended.Refused = f.Refused
		w.Failover = &ended
		w.Count++
		ev.Outcome, ev.Text = AuditFailed, fmt.Sprintf("failover of %s to %s failed: %s", f.Pair, f.To, f.Detail)
		if !f.Void && !f.Swapped { // a failed promotion may have got half-way
			l.outdate(&w, f.Generation, e.At)
		}
		if f.Phase == FailoverDone {
			w.Host = f.To
			if l.Version >= LedgerNewest && !now.Replicated { // voters of the released version do not know it
				w.FormerPrimaries = slices.DeleteFunc(slices.Clone(w.FormerPrimaries), func(h HostID) bool { return h == f.To || h == now.From })
				if now.From != "" && now.From != f.To {
					w.FormerPrimaries = append(w.FormerPrimaries, now.From)
				}
			}
			if f.Swapped {
				w.Served = f.Generation
			}
			ev.Outcome, ev.Text = AuditDone, fmt.Sprintf("%s serves on %s after a failover%s", f.Pair, f.To, now.Whence())
		}
		if now.Switch {
			ev.Text = fmt.Sprintf("%s stays on %s: %s", f.Pair, now.From, f.Detail)
			if f.Phase == FailoverDone {
				ev.Text = fmt.Sprintf("%s continues on %s without a restart; its copy is now on %s", f.Pair, f.To, now.From)
			}
		}
	}
	l.setRecord(w)
	l.event(e, ev)
	return nil
}

// LeaseRequest is a primary's question to the leader: may it serve?
type LeaseRequest struct {
	Half LeaseHolder `json:"half"`
	// Alone says that it runs without a secondary. No secondary up to its generation may ever be promoted,
	// so it need not halt when it loses the leader.
	Alone bool `json:"alone,omitempty"`
	// Down says that it does not serve, so nothing is written to the ledger. A primary asks whether it is
	// out of date; a secondary asks whether it is the one being promoted.
	Down bool `json:"down,omitempty"`
}

// LeaseDecision is the leader's answer to a primary.
type LeaseDecision uint8

// The answers.
const (
	LeaseWait    LeaseDecision = iota // a failover is under way: halt, and ask again
	LeaseGranted                      // it may serve
	LeaseRevoked                      // another host serves the pair: end this guest
)

var leaseDecisionNames = names{"wait", "serve", "over"}

func (m LeaseDecision) String() string { return leaseDecisionNames.text(int(m)) }

// MarshalText returns the same text as String.
func (m LeaseDecision) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText accepts wait, serve and over.
func (m *LeaseDecision) UnmarshalText(b []byte) error {
	v, err := leaseDecisionNames.parse("answer to a COLO primary", b)
	*m = LeaseDecision(v)
	return err
}

// LeaseAnswer is the leader's reply to a LeaseRequest.
type LeaseAnswer struct {
	May    LeaseDecision `json:"may"`
	Record ServeRecord   `json:"word"`
}

// FailoverRequest asks the leader to fail a pair over.
type FailoverRequest struct {
	Pair string `json:"pair"`
	// Force carries the failover out when it is safe, but something speaks against it: failover.mode is
	// off, failover.promote_after has not passed yet, or the guest would lose work.
	Force bool `json:"force,omitempty"`
	// Outdated allows an outdated replica of a mirrored guest, if there is no current one.
	Outdated bool `json:"outdated,omitempty"`
	// Drill fails over a pair whose primary is serving. The primary is halted first.
	Drill bool `json:"drill,omitempty"`
	// Switch makes the two halves trade places while the guest keeps running: for a mirrored guest, only
	// its memory is sent to the copy's host. For a COLO pair it is a drill.
	Switch bool   `json:"switch,omitempty"`
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
}

// FailoverView says whether and how a pair can be failed over.
type FailoverView struct {
	Pair       string          `json:"pair"`                 // the pair's name
	Mode       string          `json:"mode"`                 // `off`, `confirm` or `auto` (failover.mode)
	Protection *PairProtection `json:"protection,omitempty"` // how well a COLO pair is protected now
	Record     ServeRecord     `json:"word"`                 // the leader's record of the pair
	// To is the host that it could be failed over to; empty: there is none.
	To     HostID `json:"to,omitempty"`
	Unsafe string `json:"unsafe,omitempty"` // why it must not be failed over
	Insist string `json:"insist,omitempty"` // why it needs --force; with neither this nor `unsafe`, it may be failed over
	// Look is what a person should check first, because the primary is probably down, but not certainly.
	// Empty: it is certain.
	Look string `json:"look,omitempty"`
	// Changes is what a failover would change or lose, such as that it starts a guest that was shut off; left out: nothing.
	Changes string `json:"changes,omitempty"`
	// The last resort of a mirrored guest that has no current replica; left out: there is none.
	Outdated *OutdatedReplica `json:"outdated,omitempty"`
	// Alive says that its primary is serving.
	Alive bool `json:"alive,omitempty"`
	// Trouble is why the guest of a failover that is under way does not start. The leader goes on trying.
	Trouble string `json:"trouble,omitempty"`
	// Job is what libvirt does with a mirrored guest now, such as `a backup`. A switch has to wait for its end.
	Job string `json:"job,omitempty"`
}

// ProtectRequest asks the leader to make a running guest the primary of a new COLO pair without a
// secondary. A plan then creates the secondary.
type ProtectRequest struct {
	Guest string `json:"guest"` // its libvirt name, which becomes the pair's name; or the name of an existing pair
	// Kind is the kind of pair. The zero value, MechanismReplicated, is not set, and means the one in
	// protect.kind.
	Kind Mechanism `json:"kind,omitzero"`
	// Host is where the guest runs; empty: the leader looks for it.
	Host       HostID     `json:"host,omitempty"`
	Strict     bool       `json:"strict,omitempty"`
	Separation Level      `json:"separation,omitzero"`
	SeparateBy SeparateBy `json:"separate_by,omitempty"`
	// To is the host that will be asked to take the secondary; empty: any. It is only checked.
	To HostID `json:"to,omitempty"`
	// Check only checks, and changes nothing.
	Check bool   `json:"check,omitempty"`
	By    string `json:"by,omitempty"`
}

// Protecting is a guest that is the primary of a COLO pair, or could become one.
type Protecting struct {
	Pair    string    `json:"pair"`              // the pair's name, which is the guest's
	Kind    Mechanism `json:"kind,omitzero"`     // the kind of pair that it is in, or will be
	Host    HostID    `json:"host"`              // the host on which the guest runs
	Restart bool      `json:"restart,omitempty"` // the guest must be restarted first
	Why     string    `json:"why,omitempty"`     // why it must be restarted
	Migrate HostID    `json:"migrate,omitempty"` // a host to which it can be migrated instead
	Stays   string    `json:"stays,omitempty"`   // why it cannot be migrated
	// Secondary is the pair's secondary, if it already has one.
	Secondary *Half `json:"secondary,omitempty"`
	// Notes say what the protection changes for the guest's owner, each in a sentence.
	Notes []string `json:"notes,omitempty"`
}
