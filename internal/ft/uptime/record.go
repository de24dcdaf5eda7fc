// Package uptime is the record of when each guest was down, stopped or without protection, and of its backups.
package uptime

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

const (
	// Retention is how long the record keeps a period after its end, at least.
	Retention = 400 * 24 * time.Hour
	// ConfirmEvery is how often a leader confirms that the record is current, even if nothing has changed.
	ConfirmEvery = 15 * time.Second
	// CurrentFor is for how long after a confirmation the hosts can vouch for their guests. It covers an ordinary change of leader.
	CurrentFor = 2 * ConfirmEvery
)

// Record is the part of the cluster state that remembers the guests. It is never modified in place, so copies may share it.
type Record struct {
	Began time.Time `json:"began,omitzero"` // when a leader first wrote the record
	// Confirmed is when a leader last confirmed the guests' current periods.
	Confirmed time.Time `json:"confirmed,omitzero"`
	Term      ft.Term   `json:"term,omitempty"`   // the term of that leader
	Guests    []*Guest  `json:"guests,omitempty"` // sorted by ID, including deleted guests
	// Hosts is what a new leader needs to date the loss of a host that no leader has seen.
	Hosts map[ft.HostID]Host `json:"hosts,omitempty"`
}

// Host is what the record knows about the boots of one host.
type Host struct {
	Boot string `json:"boot,omitempty"` // the ID of the host's latest boot
	// Silent is the host's last sign of life. It is zero while the host reports.
	Silent time.Time `json:"silent,omitzero"`
	// Lost and Booted are bounds for the time that the host was offline before that boot. They are zero for its first boot.
	Lost   time.Time `json:"lost,omitzero"`
	Booted time.Time `json:"booted,omitzero"`
}

// BeganUnix returns the value for ft.LedgerOf.RecordBegan.
func (r Record) BeganUnix() int64 { return max(0, r.Began.Unix()) }

// LastHeard returns the latest time at which the record knows that a host was alive.
func (r Record) LastHeard(host ft.HostID) time.Time { return cmp.Or(r.Hosts[host].Silent, r.Confirmed) }

// HasLapsed reports whether the record has gone unconfirmed for longer than a change of leader takes.
func (r Record) HasLapsed(now time.Time) bool {
	return !r.Confirmed.IsZero() && now.Sub(r.Confirmed) > CurrentFor
}

// Identity says which guest a record is about, and where that guest was last seen.
type Identity struct {
	// The guest's UUID. For a replicated pair, whose two guests take turns, it is the pair's name after `pair:`.
	ID    string    `json:"id"`
	Name  string    `json:"name"`            // the guest's latest name
	Pair  string    `json:"pair,omitempty"`  // The guest's pair. Omitted if it is in none.
	Group string    `json:"group,omitempty"` // The guest's group. Omitted if it is in a pair, or in no group.
	Host  ft.HostID `json:"host,omitempty"`  // The host on which the guest was last seen. Omitted if unknown.
	// The host on which the secondary of a replicated pair was last seen. Omitted for other guests.
	Secondary ft.HostID `json:"secondary,omitempty"`
	// The replicated pair that the guest has joined at the beginning of its last period `absent`. Omitted if it was deleted instead.
	Joined string `json:"joined,omitempty"`
}

// Guest is the record of one guest. From Began on, the guest was running and protected whenever no period says otherwise.
type Guest struct {
	Identity
	Began   time.Time `json:"began"`             // from when the record of the guest is complete
	Current Period    `json:"current"`           // the period that has not ended
	Periods []Period  `json:"periods,omitempty"` // the periods that have ended, sorted by their beginning
	Backups []Backups `json:"backups,omitempty"` // one for each archive that has ever backed the guest up
	// Before is what the compliance history had counted for the guest when the record began.
	Before Totals `json:"before,omitzero"`
}

// ShouldRun reports whether the guest exists, and is not stopped on purpose.
func (g *Guest) ShouldRun() bool { return g.Current.State != Stopped && g.Current.State != Absent }

// State is what a guest was doing during a Period.
type State string

// The states of a guest. Period.State explains them.
const (
	Protected   State = "protected"
	Unprotected State = "unprotected"
	Stopped     State = "stopped"
	Down        State = "down"
	Unknown     State = "unknown"
	Absent      State = "absent"
)

// Runs reports whether a guest in this state is known to be running.
func (s State) Runs() bool { return s == Protected || s == Unprotected }

// Period is a time during which a guest had one state. Times are in whole seconds, by the leaders' clocks.
type Period struct {
	// `protected`; `unprotected`: it ran without protection, or was degraded; `stopped`: it was shut off or paused on purpose;
	// `down`: it should have run but did not; `unknown`: no leader knew; `absent`: it was deleted or part of a replicated pair, or
	// its host was forgotten.
	State State     `json:"state"`
	From  time.Time `json:"from"`            // when the period began
	To    time.Time `json:"to,omitzero"`     // When the period ended. Omitted while it lasts.
	Cause string    `json:"cause,omitempty"` // Why the guest had this state, in a few words. Omitted if there is nothing to say.
	// No leader saw the period begin or end, so the times are bounds: the period has lasted at most this long.
	Bounded bool `json:"bounded,omitempty"`
	// The guest may have lost writes. It came back from an outdated replica, from a restore point, by a forced failover, or by the
	// failover of a replicated pair.
	DataLost bool `json:"data_lost,omitempty"`
	// The number of periods that this one summarises, because the guest had too many. Periods of other states may lie between
	// them. Omitted for a single period.
	Count int `json:"count,omitempty"`
	// The total length of the summarised periods in seconds. Omitted for a single period.
	TotalS int64 `json:"total_s,omitempty"`
}

// Seconds returns how long a period that has ended has lasted. For a summary, that is the total of its parts.
func (p Period) Seconds() int64 {
	if p.Count > 0 {
		return p.TotalS
	}
	return seconds(p.From, p.To)
}

// Guest returns the record of the guest with an ID, or nil. It must not be modified.
func (r Record) Guest(id string) *Guest {
	if i, ok := r.index(id); ok {
		return r.Guests[i]
	}
	return nil
}

// RunningOn returns the guests that were last seen on a host, and were not stopped on purpose.
func (r Record) RunningOn(host ft.HostID) (all []*Guest) {
	for _, g := range r.Guests {
		if g.Host == host && g.ShouldRun() {
			all = append(all, g)
		}
	}
	return all
}

func (r Record) index(id string) (int, bool) {
	return slices.BinarySearchFunc(r.Guests, id, func(g *Guest, id string) int { return cmp.Compare(g.ID, id) })
}

// IDOf returns the ID under which a guest is recorded. It is empty if no host has reported the guest's UUID.
func IDOf(g *overview.GuestStatus) string {
	if g.Kind == ft.MechanismReplicated.String() {
		return PairID(g.Pair)
	}
	return g.UUID
}

// PairID returns the ID under which a replicated pair is recorded.
func PairID(pair string) string { return "pair:" + pair }

func seconds(from, to time.Time) int64 { return max(0, to.Unix()-from.Unix()) }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// share returns the part of n that falls between from and to, if n is spread evenly from first to last. The shares of adjacent
// ranges add up to n.
func share(n int64, first, last, from, to time.Time) int64 {
	upTo := func(t time.Time) int64 {
		if !t.Before(last) {
			return n
		}
		return n * seconds(first, t) / max(1, seconds(first, last))
	}
	return upTo(to) - upTo(from)
}
