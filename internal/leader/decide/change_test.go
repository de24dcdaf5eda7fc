package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// Labels change, hosts come and go, and fault domains appear and vanish while a plan is running. The
// check before the next start notices it, and a follow-up plan uses the new placement.
func TestClusterChangesDuringARun(t *testing.T) {
	first := "run by ann@host-a round 1: vm-6s host-e -> "
	for _, tt := range []struct {
		name   string
		change func(*world)
		said   []string // by the Step after move 1 is done
		then   []string // by the next Step
	}{
		{"nothing", func(*world) {}, []string{"result 1 done ", "intent 2"}, nil},
		{
			"the destination's rack becomes the primary's", func(w *world) { w.hosts["host-d"].rack = "fd3" },
			[]string{"result 1 done ", "result 2 skipped fault-domain", "end partly"},
			[]string{first + "host-a"},
		},
		{
			"the destination loses its label", func(w *world) { w.hosts["host-d"].rack = "" },
			[]string{"result 1 done ", "result 2 skipped destination", "end partly"},
			[]string{first + "host-a"},
		},
		{
			"its rack is renamed: still another one", func(w *world) { w.hosts["host-c"].rack, w.hosts["host-d"].rack = "row-9", "row-9" },
			[]string{"result 1 done ", "intent 2"},
			nil,
		},
		{
			"the violation ends by a label", func(w *world) { w.hosts["host-e"].rack = "fd4"; w.hosts["host-d"].state = ft.StateDead },
			[]string{"result 1 done ", "result 2 skipped destination", "end partly"},
			[]string{},
		},
		{
			"the destination dies", func(w *world) { w.hosts["host-d"].state = ft.StateDead },
			[]string{"result 1 done ", "result 2 skipped destination", "end partly"},
			[]string{first + "host-a"},
		},
		{"the destination is forgotten", func(w *world) {
			w.put("vm-2s", "host-a") // moved by hand before
			w.put("vm-5p", "host-a")
			delete(w.hosts, "host-d")
		}, []string{"result 1 done ", "result 2 skipped destination", "end partly"}, []string{first + "host-c"}},
		{"the destination leaves, and a host in a new rack has come", func(w *world) {
			w.hosts["host-d"].state, w.hosts["host-d"].left = ft.StateDead, true
			w.hosts["host-z"] = &worldHost{rack: "fd9", free: ft.Resources{CPU: 16, MemoryMiB: 16384}, heard: w.now}
		}, []string{"result 1 done ", "result 2 skipped destination", "end partly"}, []string{first + "host-z"}},
		{"a host comes: the view is not settled", func(w *world) {
			w.hosts["host-z"] = &worldHost{rack: "fd9", free: ft.Resources{CPU: 16, MemoryMiB: 16384}, heard: w.now}
			w.since = w.now
		}, []string{"result 1 done "}, []string{"intent 2"}},
		{"a host comes that has said nothing", func(w *world) {
			w.hosts["host-z"] = &worldHost{rack: "fd9", mute: true}
		}, []string{"result 1 done "}, []string{}},
		{"the pair is dissolved", func(w *world) {
			for _, h := range w.hosts {
				for i := range h.guests {
					if h.guests[i].Pair != nil && h.guests[i].Pair.Name == "vm-6" {
						h.guests[i].Pair = nil
					}
				}
			}
		}, []string{"result 1 done ", "result 2 skipped not-here", "end partly"}, []string{}},
		{"the pair asks for more", func(w *world) {
			for _, h := range w.hosts {
				for i := range h.guests {
					if g := &h.guests[i]; g.Pair.Name == "vm-6" {
						g.Pair = &ft.PairMetadata{Name: "vm-6", Role: g.Pair.Role, Separation: ft.LevelPod}
					}
				}
			}
		}, []string{"result 1 done ", "result 2 skipped destination", "end partly"}, []string{}},
		{"the pair is pinned", func(w *world) {
			for i := range w.hosts["host-e"].guests {
				if g := &w.hosts["host-e"].guests[i]; g.Pair.Name == "vm-6" {
					g.Pair = &ft.PairMetadata{Name: "vm-6", Role: g.Pair.Role, Pinned: true}
				}
			}
		}, []string{"result 1 done ", "result 2 skipped pinned", "end partly"}, []string{}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.with.Replan = 1
			w.run(&ft.Run{Plan: ft.Plan{ID: "p-1", Approach: ft.ApproachOptimal, Moves: []ft.Move{
				move(1, "vm-1", "host-b", "host-c"), move(2, "vm-6", "host-e", "host-d", 1),
			}}, By: "ann@host-a"})
			w.want("intent 1")
			w.want("order p-1#3.1/1.1")
			w.put("vm-1s", "host-c")
			w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderDone})
			tt.change(w)
			w.want(tt.said...)
			w.after(5 * time.Second)
			if tt.then != nil {
				if len(tt.then) == 0 {
					tt.then = nil
				}
				w.want(tt.then...)
			}
		})
	}
}

// If a host died before this leader took over, its guests are not known. Pairs that may have an instance there are not moved,
// and an alarm is raised.
func TestGuestsOfAHostThatDiedBefore(t *testing.T) {
	w := newWorld(t)
	w.with.Auto = plain()
	w.with.Auto.On = true
	w.want()                                                                          // records the statuses
	w.apply(move(1, "vm-2", "host-d", "host-e"), move(2, "vm-5", "host-c", "host-b")) // vm-2s and vm-5p are on host-d
	w.lose("host-d")
	w.hosts["host-d"].mute = true
	w.term, w.state = 4, leader.State{}
	w.want("result 1 skipped not-here", "result 2 skipped primary", "end partly")
	v := w.view()
	if len(v.Alarms) != 1 || v.Alarms[0].Code != ft.AlarmSilent || v.Alarms[0].Host != "host-d" {
		t.Errorf("alarms %+v, want one about host-d", v.Alarms)
	}
	w.after(2 * time.Hour)
	w.want("run by auto round 0: vm-1s host-b -> host-e vm-6s host-e -> host-b") // neither vm-2 nor vm-5
	if s, known := w.ledger.Compliance.Status("vm-2"); !known || s == ft.PairCompliant {
		t.Errorf("vm-2 in the record: %v, %v", s, known)
	}
}
