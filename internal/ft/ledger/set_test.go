package ledger

import (
	"errors"
	"slices"
	"testing"

	"ftagent/internal/ft"
)

// The guest on host-a has the replicas 3, 4 and 5. A takeover goes to 4, on host-b.
func TestWhichReplicasOfASetStayCurrent(t *testing.T) {
	keeps := func(keep ...int) Entry {
		e := said(EntryStandalone, "host-a", 5, 0, 0)
		e.Instance.Keep = keep
		return e
	}
	step := func(kind EntryKind, phase ft.FailoverPhase, committed bool) Entry {
		e := said(kind, "host-b", 9, 1, phase)
		e.Failover.ReplicaGeneration, e.Failover.Committed = 4, committed
		return e
	}
	begin, commit, giveUp := step(EntryFailover, 0, false), step(EntryCommit, 0, false), step(EntryFailoverResult, ft.FailoverFailed, false)
	beginSwitch := step(EntryFailover, 0, false)
	beginSwitch.Failover.Switch, beginSwitch.Failover.Planned = true, true
	for _, tt := range []struct {
		name    string
		entries []Entry
		refused bool // the last one is
		want    []int
	}{
		{"the newest is lost", []Entry{keeps(3, 4)}, false, []int{3, 4}},
		{"a late request revives none", []Entry{keeps(3), keeps(3, 4)}, false, []int{3}},
		{"the target is given up", []Entry{begin, giveUp}, false, []int{3, 5}},
		{"and commits too late", []Entry{begin, giveUp, commit}, true, []int{3, 5}},
		{"the target commits", []Entry{begin, commit}, false, []int{4}},
		{"and is given up too late", []Entry{begin, commit, giveUp}, true, []int{4}},
		{"the failover is done", []Entry{begin, commit, step(EntryFailoverResult, ft.FailoverDone, true)}, false, nil},
		{"the old host leaves one during a failover", []Entry{begin, keeps(3, 4)}, true, []int{3, 4, 5}},
		{"during a switchover", []Entry{beginSwitch, keeps(3, 4)}, false, []int{3, 4}},
		{"but not its target", []Entry{beginSwitch, keeps(3, 5)}, true, []int{3, 4, 5}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := Ledger{Version: versionSets, FailoverRecords: []ft.FailoverRecord{{Pair: "web", UUID: "u", Host: "host-a", OutdatedUpTo: 2, Revision: 1, Replicas: 3}}}
			for i, e := range tt.entries {
				var want error
				if tt.refused && i == len(tt.entries)-1 {
					want = ErrSuperseded
				}
				if f := l.FailoverRecord("web").Failover; f != nil && e.Kind == EntryCommit {
					e.Failover = f
				}
				if err := l.Apply(3, e); !errors.Is(err, want) {
					t.Fatalf("%v: got %v, want %v", e.Kind, err, want)
				}
			}
			if got := slices.DeleteFunc([]int{3, 4, 5}, l.FailoverRecord("web").Outdated); !slices.Equal(got, tt.want) {
				t.Errorf("got %v current, want %v", got, tt.want)
			}
		})
	}
}
