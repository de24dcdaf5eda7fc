package decide

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
)

func TestAnOldDefinitionThatRunsIsAnAlarm(t *testing.T) {
	storedOrImported(t, func(t *testing.T, w *world) {
		w.primary(stopped)
		w.putInstance("host-c", ft.RolePrimary, 0, noMetadata)
		if !w.raises(ft.AlarmStaleCopy) {
			t.Errorf("got the alarms %v, want one about the stale disks on host-c", w.view().Alarms)
		}
	})
}

func TestAnOldDefinitionIsNotShownAsTheGuest(t *testing.T) {
	storedOrImported(t, func(t *testing.T, w *world) {
		w.takesOver("host-e", "host-b", 3, ft.EndPromoted)
		w.unprotects()
		w.primary(noMetadata, stopped)
		w.putInstance("host-b", ft.RolePrimary, 3, noMetadata, stopped)
		w.hosts["host-b"].state = ft.StateSuspect
		var at ft.HostID
		var s overview.Status
		status.Publish(&s, w.now, leader.State{Ledger: w.ledger}, new(w.view()))
		for _, g := range s.Guests {
			if g.Name == "web" {
				at = g.Host
			}
		}
		if at != "host-b" {
			t.Errorf("web is shown on %q, want host-b", at)
		}
	})
}

func TestAGuestThatWasMovedWithoutMetadataCanBeProtected(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverOff)
	w.alone(3)
	w.hosts["host-e"].drop(uuidOf("web"))
	w.putInstance("host-c", ft.RolePrimary, 0, noMetadata)
	if c := new(w.view()).ProtectedPair("web"); !c.LostMetadata {
		t.Errorf("got %+v, want the metadata to count as lost", c)
	}
}

// A user has started an outdated replica while the guest is shut off. No agent stops that copy, and it keeps the guest from starting.
func TestAnOutdatedReplicaThatRunsIsAnAlarm(t *testing.T) {
	for name, outdate := range map[string]func(*world){
		"in its metadata":    func(w *world) { w.replica(outdatedInstance) },
		"only in the ledger": func(*world) {},
	} {
		for _, runs := range []bool{false, true} {
			w := mirrorWorld(t, leader.FailoverAuto)
			w.alone(3)
			w.primary(runsStandalone, stopped)
			outdate(w)
			w.webOn("host-b").Health.Runs = runs
			alarms := w.view().Alarms
			advised := slices.ContainsFunc(alarms, func(a ft.Alarm) bool {
				return a.Host == "host-b" && strings.Contains(a.Text, "Run virsh destroy web")
			})
			if advised != runs {
				t.Errorf("outdated %s, runs: %v; got the alarms %v", name, runs, alarms)
			}
		}
	}
}

// unrecordedWorld returns a world after the loss of the cluster state. web runs on host-e, and has lost its metadata before its
// host has asked a leader for anything.
func unrecordedWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.primary(noMetadata)
	w.replica()
	return w
}

// The replica is the only evidence of the protection, and stops being evidence once it is outdated.
func TestAnUnrecordedGuestGetsItsMetadataFromItsReplica(t *testing.T) {
	w := unrecordedWorld(t)
	w.step()
	if !w.ledger.FailoverRecord("web").Outdated(3) {
		t.Error("the replica is not outdated")
	}
	w.want("restore web at host-e")
	if m := w.restored[0]; m.Mechanism != ft.MechanismMirror || m.Replication.Generation != 3 {
		t.Errorf("metadata %+v, %+v: want a mirrored guest of generation 3", m, m.Replication)
	}
}

func TestAnUnrecordedGuestWithAnOutdatedReplicaIsFound(t *testing.T) {
	for name, become := range map[string]func(*world){
		"in its metadata": func(w *world) { w.replica(outdatedInstance) },
		"in the ledger": func(w *world) {
			w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
		},
	} {
		w := unrecordedWorld(t)
		become(w)
		w.want()
		c := new(w.view()).ProtectedPair("web")
		if !c.LostMetadata || !strings.Contains(c.Protection.Reason, "ftctl protect web rewrites it") {
			t.Errorf("outdated %s: got %q, want the advice to protect the guest again", name, c.Protection.Reason)
		}
	}
}
