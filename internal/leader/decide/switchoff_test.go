package decide

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// fencedWorld returns webWorld in mode auto, with a leader that can switch hosts off automatically.
func fencedWorld(t *testing.T) *world {
	t.Helper()
	w := webWorld(t, leader.FailoverAuto)
	w.with.Failover.HasFence = func(ft.HostID) bool { return true }
	return w
}

// failsOff records that the device failed to switch host-e off.
func (w *world) failsOff(attempt int) {
	w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: "host-e", Attempt: attempt, Detail: "no answer"})
}

// A lost host is switched off if one of its guests could continue elsewhere. The attempt is committed
// first, and made only once.
func TestALostHostIsSwitchedOff(t *testing.T) {
	w := fencedWorld(t)
	w.dies("host-e")
	w.want()
	w.after(9 * time.Second)
	w.want() // its agent may still let its guests run
	w.after(time.Second)
	w.want("fence host-e 1")
	if is := w.ledger.Controls.SwitchOff("host-e"); is == nil || is.Reason != "it is lost, and web could continue elsewhere" {
		t.Errorf("%+v", is)
	}
	w.want("switch host-e off 1")
	w.after(11 * time.Second)
	w.want("switch host-e off 1") // promote_after has passed, but switching the host off is more certain
	w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: "host-e", Attempt: 1, Detail: "fence_test", Seen: &reportedVersion})
	w.want(begins)
	w.want("promote web at host-b")
	w.after(time.Hour)
	w.want("promote web at host-b")
	w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
	w.want("failover-result web host-e -> host-b done")
}

// These hosts are never switched off, however much time passes.
func TestWhoIsNotSwitchedOff(t *testing.T) {
	for name, become := range map[string]func(*world){
		"alive":                 func(w *world) { w.hosts["host-e"].state = ft.StateAlive },
		"silent only":           func(w *world) { w.hosts["host-e"].state = ft.StateSuspect },
		"dead, but it reports":  func(w *world) { w.hosts["host-e"].silent = false },
		"said goodbye":          func(w *world) { w.hosts["host-e"].left = true },
		"a bound primary":       func(w *world) { w.bind(3) },
		"no device":             func(w *world) { w.with.Failover.HasFence = func(h ft.HostID) bool { return h != "host-e" } },
		"not wanted":            func(w *world) { w.with.Failover.HasFence = nil },
		"an operator is to say": func(w *world) { w.with.Failover.Mode = leader.FailoverConfirm },
		"paused":                func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) },
		"no majority":           func(w *world) { w.majority = false },
		"its rack, too":         func(w *world) { w.lose("host-f") },
		"the replica still hears its guest": func(w *world) {
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionProtected, "secondary"))
		},
		"nobody could take over": func(w *world) { w.putInstance("host-b", ft.RoleSecondary, 3, outdatedInstance) },
		"the replica lacks the newest": func(w *world) {
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"),
				func(g *ft.Guest) { g.Pair.Mechanism, g.Health.DisconnectedFor = ft.MechanismMirror, time.Hour })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := fencedWorld(t)
			w.want()
			w.dies("host-e")
			become(w)
			for range 60 {
				w.after(time.Second)
				for _, s := range w.step() {
					if strings.HasPrefix(s, "fence ") || strings.HasPrefix(s, "switch ") {
						t.Fatalf("%s after %v", s, w.now)
					}
				}
			}
		})
	}
}

// A bound primary cannot serve without its secondary. So the secondary takes over, and the host's
// other guests need not be ended.
func TestNoFenceForABoundPrimary(t *testing.T) {
	w := fencedWorld(t)
	w.bind(3)
	w.hosts["host-e"].silent = true
	w.after(time.Minute)
	w.dies("host-e") // the membership was slow
	w.want(begins)
}

// Hosts that are lost one by one do not set the brake. But the number of hosts that the leader has
// switched off automatically is limited.
func TestNotTooManyAreSwitchedOff(t *testing.T) {
	for name, tt := range map[string]struct {
		by    string
		share float64
		then  ledger.EntryKind
		want  []string
	}{
		"one of six":               {},
		"a larger share":           {share: 0.4, want: []string{"fence host-e 1"}},
		"by an operator":           {by: "ann@host-a", want: []string{"fence host-e 1"}},
		"an operator gives one up": {then: ledger.EntryForgetHost, want: []string{"fence host-e 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := fencedWorld(t)
			w.with.Brake.Share = tt.share
			w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: "host-d", Detail: "fence_test", Seen: &reportedVersion, AuditInfo: ft.AuditInfo{By: tt.by}})
			w.hosts["host-d"].state, w.hosts["host-d"].silent = ft.StateDead, true
			w.want()
			w.after(time.Minute)
			if tt.then != ledger.EntryUnset {
				w.commit(ledger.Entry{Kind: tt.then, Target: "host-d"})
			}
			w.want()
			w.dies("host-e")
			w.after(10 * time.Second)
			w.want(tt.want...)
		})
	}
}

// An attempt is no longer requested if the host is heard again or somebody has paused the cluster. The
// agent then aborts it.
func TestSwitchingOffIsBrokenOff(t *testing.T) {
	begin := func() *world {
		w := fencedWorld(t)
		w.dies("host-e")
		w.after(10 * time.Second)
		w.want("fence host-e 1")
		w.want("switch host-e off 1")
		return w
	}
	w := begin()
	w.commit(ledger.Entry{Kind: ledger.EntryPause})
	w.want()
	w.commit(ledger.Entry{Kind: ledger.EntryResume})
	w.want("switch host-e off 1")
	w.hosts["host-e"].silent = false // through a report, while the membership still considers it dead
	w.want()
	w.hosts["host-e"].state = ft.StateAlive
	w.want("fence-result")
	if s := w.ledger.Controls.SwitchOffs; s != nil {
		t.Errorf("%+v", s)
	}
	w.want()
}

// If no fence device works, the timeouts decide. The attempts continue at growing intervals, because the old instance may still
// be running on that host.
func TestSwitchingOffFails(t *testing.T) {
	w := fencedWorld(t)
	w.dies("host-e")
	w.after(10 * time.Second)
	w.want("fence host-e 1")
	w.want("switch host-e off 1")
	w.failsOff(1)
	w.want()
	w.after(9 * time.Second)
	w.want()
	w.after(time.Second)
	w.want("fence host-e 2", begins)
	w.failsOff(2)
	w.want("promote web at host-b")
	w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
	w.want("failover-result web host-e -> host-b done")
	w.after(31 * time.Second)
	w.want("fence host-e 3")
	w.want("switch host-e off 3")
}

// A device that does not answer delays a failover only for a limited time.
func TestSwitchingOffTakesTooLong(t *testing.T) {
	w := fencedWorld(t)
	w.dies("host-e")
	w.after(time.Minute) // the membership was slow
	w.want("fence host-e 1")
	w.after(39 * time.Second)
	w.want("switch host-e off 1")
	w.after(time.Second)
	w.want("switch host-e off 1", begins)
}

// A new leader continues the attempt, after it has itself not heard the host for long enough.
func TestANewLeaderGoesOnSwitchingOff(t *testing.T) {
	for _, failed := range []bool{false, true} {
		t.Run(fmt.Sprint("failed ", failed), func(t *testing.T) {
			w := fencedWorld(t)
			w.dies("host-e")
			w.after(10 * time.Second)
			w.want("fence host-e 1")
			if failed {
				w.failsOff(1)
			}
			w.term, w.state = 4, leader.State{}
			w.hosts["host-e"].mute = true
			w.lose("host-f") // the old leader, in the same rack: this is not a mass loss, because host-e was lost before
			w.want()
			w.after(9 * time.Second)
			w.want()
			w.after(time.Second)
			if failed {
				w.want("fence host-e 2")
			} else {
				w.want("switch host-e off 1")
			}
		})
	}
}

// A replicated pair is promoted only if its primary is known to be off, which only a fence can show.
func TestALostHostIsSwitchedOffForAReplicatedPair(t *testing.T) {
	for name, tt := range map[string]struct {
		become func(*world)
		want   bool
	}{
		"it can be promoted": {func(*world) {}, true},
		"by nothing":         {func(w *world) { w.guest("vm-3s").Promotion = "" }, false},
		"its secondary is lost, too": {func(w *world) {
			w.hosts["host-e"].silent = true
			w.after(time.Minute)
		}, false},
		"its promotion has failed": {func(w *world) {
			f := ft.Failover{Pair: "vm-3", UUID: uuidOf("vm-3s"), From: "host-c", To: "host-e", Generation: 1, Replicated: true}
			w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
			f.Phase = ft.FailoverFailed
			w.commit(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: &f})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := vm3World(t, leader.FailoverAuto)
			w.with.Failover.HasFence = func(ft.HostID) bool { return true }
			w.hosts["host-c"].state, w.hosts["host-c"].silent = ft.StateDead, true
			w.after(9 * time.Second)
			w.step() // it offers the failover
			tt.become(w)
			w.after(time.Second)
			if got := slices.Contains(w.step(), "fence host-c 1"); got != tt.want {
				t.Errorf("it is switched off: %v, want %v", got, tt.want)
			}
			if !tt.want {
				return
			}
			w.want("switch host-c off 1")
			w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: "host-c", Attempt: 1, Detail: "fence_test", Seen: &reportedVersion})
			w.want(vm3Begins)
		})
	}
}
