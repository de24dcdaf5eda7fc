package gossip

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"ftagent/internal/ft"
)

// fact is a message in the form that merge uses.
type fact func(*state)

// drawFact uses few hosts, epochs and terms, so that facts collide. A stamp determines its availability, as in a real
// cluster.
func drawFact(t *rapid.T) fact {
	host := ft.HostID(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "host"))
	epoch := rapid.Uint64Range(1, 3).Draw(t, "epoch")
	n := rapid.Uint64Range(0, 3).Draw(t, "n")
	switch rapid.IntRange(0, 2).Draw(t, "kind") {
	case 0:
		a := ft.Availability{Host: host, ReportVersion: ft.ReportVersion{Epoch: epoch, Seq: n}, Free: ft.Resources{CPU: int64(10*epoch + n)}}
		return func(s *state) { s.mergeAvailability(a, time.Unix(int64(n), 0)) }
	case 1:
		return func(s *state) { s.mergeGoodbye(host, epoch) }
	default:
		if n == 0 {
			host = ""
		}
		return func(s *state) { s.mergeLeadership(ft.Leadership{Leader: host, Term: ft.Term(epoch)}, "") }
	}
}

func TestMergeInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		facts := rapid.SliceOfN(rapid.Custom(drawFact), 1, 30).Draw(t, "facts")
		shuffled := rapid.Permutation(facts).Draw(t, "order")
		repeats := rapid.SliceOf(rapid.SampledFrom(facts)).Draw(t, "repeats")
		one, other := newState(), newState()
		for _, f := range facts {
			f(&one)
		}
		for _, f := range slices.Concat(repeats, shuffled, repeats) {
			f(&other)
		}
		if d := cmp.Diff(one, other, cmp.AllowUnexported(state{})); d != "" {
			t.Fatalf("the order of messages matters:\n%s", d)
		}
	})
}

func TestMergeKeepsTheNewer(t *testing.T) {
	s := newState()
	now := time.Unix(1000, 0)
	put := func(epoch, seq uint64) bool {
		return s.mergeAvailability(ft.Availability{Host: "a", ReportVersion: ft.ReportVersion{Epoch: epoch, Seq: seq}}, now)
	}
	for _, tt := range []struct {
		epoch, seq uint64
		want       bool
	}{{2, 5, true}, {2, 5, false}, {2, 4, false}, {1, 9, false}, {2, 6, true}, {3, 1, true}} {
		if got := put(tt.epoch, tt.seq); got != tt.want {
			t.Errorf("stamp %d.%d: news %v, want %v", tt.epoch, tt.seq, got, tt.want)
		}
	}
	for _, tt := range []struct {
		leader ft.HostID
		term   ft.Term
		want   ft.Leadership
	}{
		{"", 4, ft.Leadership{Term: 4}},
		{"a", 4, ft.Leadership{Leader: "a", Term: 4}},
		{"", 4, ft.Leadership{Leader: "a", Term: 4}},
		{"b", 3, ft.Leadership{Leader: "a", Term: 4}},
		{"", 5, ft.Leadership{Term: 5}},
	} {
		s.mergeLeadership(ft.Leadership{Leader: tt.leader, Term: tt.term}, "")
		if s.leadership != tt.want {
			t.Errorf("after %q %d: %+v, want %+v", tt.leader, tt.term, s.leadership, tt.want)
		}
	}
}

func TestOldNeverMeansEmpty(t *testing.T) {
	now := time.Unix(100_000, 0)
	s, m := newState(), members{}
	s.mergeAvailability(ft.Availability{Host: "a", ReportVersion: ft.ReportVersion{Epoch: 1}}, now)
	m.markAlive("a", "10.0.0.1:7946", meta{api: "10.0.0.1:7947", epoch: 1}, now)
	m.markDead("a")
	for _, tt := range []struct {
		after time.Duration
		want  int
	}{{deadHostRetention, 1}, {deadHostRetention + time.Second, 0}} {
		m.forget(now.Add(tt.after))
		s.forget(now.Add(tt.after), m.has)
		if len(m) != tt.want || len(s.availabilities) != tt.want {
			t.Errorf("after %v: %d members, %d availabilities; want %d", tt.after, len(m), len(s.availabilities), tt.want)
		}
	}
}

func TestMembersTellLeftFromDead(t *testing.T) {
	now := time.Unix(1000, 0)
	m, s := members{}, newState()
	for i, host := range []ft.HostID{"a", "b", "c", "d"} {
		m.markAlive(host, fmt.Sprintf("10.0.0.%d:7946", i+1), meta{api: "x:1", epoch: 5}, now)
	}
	m.markSuspect("b")
	m.markDead("c")
	m.markDead("d")
	s.mergeGoodbye("c", 5)
	s.mergeGoodbye("d", 4) // from the previous agent
	s.mergeGoodbye("a", 4)
	m.refresh("d", now) // a stray message from a dead host does not revive it
	want := []ft.Member{
		{Host: "a", API: "x:1", LastSeen: now},
		{Host: "b", API: "x:1", State: ft.StateSuspect, LastSeen: now},
		{Host: "c", API: "x:1", State: ft.StateDead, Left: true, LastSeen: now},
		{Host: "d", API: "x:1", State: ft.StateDead, LastSeen: now},
	}
	if d := cmp.Diff(m.list(s.goodbyes), want); d != "" {
		t.Errorf("got, want:\n%s", d)
	}
	if d := cmp.Diff(m.lostAddrs(s.goodbyes), []string{"10.0.0.4:7946"}); d != "" {
		t.Errorf("lost: got, want:\n%s", d)
	}
	if !m.refresh("b", now) || m["b"].suspect {
		t.Error("a sign of life does not end the suspicion")
	}
}
