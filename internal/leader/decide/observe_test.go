package decide

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/view"
)

// observed calls Step, and returns what was recorded: "vm-1 non-compliant", and the compliance.
func (w *world) observed() []string {
	w.t.Helper()
	v := w.view()
	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	s, actions := Step(w.now, w.state, v)
	w.state = s
	var out []string
	for _, a := range actions {
		if a.Propose == nil || a.Propose.Kind != ledger.EntryObserved {
			w.t.Errorf("unexpected action %+v", a)
			continue
		}
		w.commit(*a.Propose)
		for _, c := range a.Propose.Pairs {
			line := c.Pair + " " + c.Status.String()
			if c.Gone {
				line = c.Pair + " gone"
			}
			if c.Reason != "" {
				line += ": " + c.Reason
			}
			out = append(out, line)
		}
		out = append(out, fmt.Sprintf("%d of %d", a.Propose.Summary.Compliant, a.Propose.Summary.Pairs))
	}
	return out
}

func TestStatusesAreRecorded(t *testing.T) {
	w := newWorld(t)
	want := func(lines ...string) {
		t.Helper()
		if diff := cmp.Diff(w.observed(), lines); diff != "" {
			t.Fatalf("noted (-got +want):\n%s", diff)
		}
	}
	w.majority = false
	want() // not from an unsettled view
	w.majority = true
	want("vm-1 non-compliant", "vm-2 compliant", "vm-3 compliant", "vm-4 compliant", "vm-5 non-compliant", "vm-6 non-compliant", "3 of 6")
	w.put("vm-1s", "host-c")
	w.after(4 * time.Second)
	want() // not yet
	w.after(time.Second)
	want("vm-1 compliant", "4 of 6")
	w.after(time.Minute)
	want() // nothing has changed
	w.after(leader.ComplianceInterval)
	w.put("vm-6s", "")
	w.put("vm-2p", "")
	w.put("vm-2s", "")
	w.add("host-a", "vm-0", ft.RolePrimary)
	want("vm-0 unprotected", "vm-2 gone", "vm-6 unprotected: it has no secondary", "3 of 6")
	if x := w.ledger.Compliance.Pairs; len(x) != 6 || x[0].Pair != "vm-0" {
		t.Errorf("the record has %+v", x)
	}
	w.term, w.state = 4, leader.State{} // a new leader finds everything recorded
	w.after(time.Minute)
	want()
}

// If the hosts of a pair died before this leader took over, the pair is unknown, not gone.
func TestUnheardPairIsNotGone(t *testing.T) {
	w := newWorld(t)
	w.observed()
	w.put("vm-5p", "")
	w.put("vm-5s", "")
	w.hosts["host-g"] = &worldHost{rack: "fd4", state: ft.StateDead, left: true, mute: true}
	v := w.view()
	w.after(time.Minute)
	_, actions := Step(w.now, leader.State{Ledger: w.ledger.Clone()}, v)
	i := slices.IndexFunc(actions, func(a leader.Action) bool { return a.Propose != nil && a.Propose.Kind == ledger.EntryObserved })
	if i < 0 {
		t.Fatal("nothing was noted")
	}
	want := []ft.PairChange{{Pair: "vm-5", Status: ft.PairUnknown, Reason: "it is not on any host that has reported to this leader"}}
	if diff := cmp.Diff(actions[i].Propose.Pairs, want); diff != "" {
		t.Errorf("noted (-got +want):\n%s", diff)
	}
}

// A pair with an instance on a dead host is unknown until the host is online again. If the host's agent has left the cluster,
// the pair keeps its status for as long as an upgrade takes.
func TestInstanceOnADeadHost(t *testing.T) {
	w := newWorld(t)
	w.observed()
	w.hosts["host-f"].state = ft.StateDead // has the primaries of vm-4 and vm-6
	w.hosts["host-a"].state, w.hosts["host-a"].left = ft.StateDead, true
	w.after(time.Minute)
	w.step()
	var got []string
	for _, p := range w.ledger.Compliance.Pairs {
		got = append(got, p.Status.String())
	}
	if want := []string{"non-compliant", "compliant", "compliant", "unknown", "non-compliant", "unknown"}; !cmp.Equal(got, want) {
		t.Errorf("recorded (-got +want):\n%s", cmp.Diff(got, want))
	}
	if sum := w.ledger.Compliance.Samples[len(w.ledger.Compliance.Samples)-1].Compliance; sum.Unknown != 2 || sum.Compliant != 2 || sum.Pairs != 6 {
		t.Errorf("sample %+v, want 2 unknown, 2 compliant of 6", sum)
	}
	w.hosts["host-a"].silent = true
	w.after(leader.AgentRestartGrace + time.Second)
	w.step()
	if sum := w.ledger.Compliance.Samples[len(w.ledger.Compliance.Samples)-1].Compliance; sum.Unknown != 3 {
		t.Errorf("sample %+v long after the goodbye, want the pairs of host-a unknown, too", sum)
	}
}

// A secondary that no host reports does not count as missing during its move, or if some host has
// never reported its guests to this leader.
func TestUnseenSecondaryIsNotMissing(t *testing.T) {
	noted := func(w *world) []ft.PairChange {
		t.Helper()
		v := w.view()
		w.after(time.Minute)
		_, actions := Step(w.now, leader.State{Ledger: w.ledger.Clone()}, v)
		for _, a := range actions {
			if a.Propose != nil && a.Propose.Kind == ledger.EntryObserved {
				c := a.Propose.Pairs
				if sum := a.Propose.Summary; len(c) != 1 || (sum.Unprotected == 1) != (c[0].Status == ft.PairUnprotected) || sum.Unprotected+sum.Unknown != 1 {
					t.Errorf("summary %+v with %+v", sum, c)
				}
				return c
			}
		}
		return nil
	}
	w := newWorld(t)
	w.observed()
	w.put("vm-1s", "")
	w.hosts["host-g"] = &worldHost{rack: "fd4", state: ft.StateDead, left: true, mute: true}
	got := noted(w)
	if want := []ft.PairChange{{Pair: "vm-1", Status: ft.PairUnknown, Reason: "its secondary is not on any host that has reported to this leader"}}; !cmp.Equal(got, want) {
		t.Errorf("a host is not heard (-got +want):\n%s", cmp.Diff(got, want))
	}
	w.hosts["host-g"].mute = false
	got = noted(w)
	if want := []ft.PairChange{{Pair: "vm-1", Status: ft.PairUnprotected, Reason: "it has no secondary"}}; !cmp.Equal(got, want) {
		t.Errorf("all are heard (-got +want):\n%s", cmp.Diff(got, want))
	}

	w = newWorld(t)
	w.observed()
	w.apply(move(1, "vm-1", "host-b", "host-c"))
	w.want("intent 1")
	w.put("vm-1s", "")
	got = noted(w)
	if want := []ft.PairChange{{Pair: "vm-1", Status: ft.PairUnknown, Reason: "its secondary is in transit between hosts"}}; !cmp.Equal(got, want) {
		t.Errorf("on its way (-got +want):\n%s", cmp.Diff(got, want))
	}
}

// In a large cluster, the first statuses are recorded in several entries.
func TestManyPairsAreRecordedInParts(t *testing.T) {
	w := newWorld(t)
	for i := range leader.PairsPerEntryMax {
		w.add("host-a", fmt.Sprintf("db-%04d", i), ft.RolePrimary)
	}
	if got := len(w.observed()); got != leader.PairsPerEntryMax+1 {
		t.Errorf("%d lines at first, want %d", got, leader.PairsPerEntryMax+1)
	}
	w.after(leader.ComplianceInterval)
	if got := len(w.observed()); got != 6+1 {
		t.Errorf("%d lines then, want 7", got)
	}
	w.after(leader.ComplianceInterval)
	if got := w.observed(); got != nil {
		t.Errorf("noted again: %v", got)
	}
	if got := len(w.ledger.Compliance.Pairs); got != leader.PairsPerEntryMax+6 {
		t.Errorf("%d pairs in the record", got)
	}
}

func BenchmarkObserveNothingNew(b *testing.B) {
	in, ledger := large(b, 300, 20000)
	v := view.Build(in)
	s := leader.State{Ledger: ledger}
	b.ResetTimer()
	for b.Loop() {
		s.Observed = time.Time{}
		if _, actions := Step(in.Now, s, v); len(actions) > 0 {
			b.Fatal("something is new")
		}
	}
}

func BenchmarkBuildView(b *testing.B) {
	in, _ := large(b, 300, 20000)
	b.ResetTimer()
	for b.Loop() {
		view.Build(in)
	}
}

// large returns a cluster whose statuses are recorded.
func large(b *testing.B, hosts, pairs int) (view.Inputs, ledger.Ledger) {
	b.Helper()
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	in := view.Inputs{Now: now, Leadership: ft.Leadership{Leader: "h0", Term: 3}, Policy: ft.DefaultPolicy(), MaxAge: time.Minute, Majority: true}
	for h := range hosts {
		name := ft.HostID(fmt.Sprintf("h%d", h))
		in.Members = append(in.Members, ft.Member{Host: name, Labels: ft.Labels{Rack: fmt.Sprintf("r%d", h%10)}})
		in.Reports = append(in.Reports, view.Received{At: now, Report: ft.Report{Availability: ft.Availability{Host: name}, GuestsKnown: true}})
	}
	for p := range pairs {
		for i, role := range []ft.Role{ft.RolePrimary, ft.RoleSecondary} {
			name := fmt.Sprintf("vm-%d%c", p, "ps"[i])
			r := &in.Reports[(p+i)%hosts].Report
			r.Guests = append(r.Guests, ft.Guest{UUID: name, Name: name, State: ft.GuestRunning, Pair: &ft.PairMetadata{Name: fmt.Sprintf("vm-%d", p), Role: role}})
		}
	}
	var ledger ledger.Ledger
	s := leader.State{}
	for range pairs/leader.PairsPerEntryMax + 1 {
		s.Ledger, s.Observed = ledger, time.Time{}
		_, actions := Step(now, s, view.Build(in))
		for _, a := range actions {
			if err := ledger.Apply(3, *a.Propose); err != nil {
				b.Fatal(err)
			}
		}
	}
	return in, ledger
}
