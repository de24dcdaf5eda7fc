package decide

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/restores"
)

// hostLostWorld returns a mirrorWorld whose guest's host is dead, and whose archive has a restore point of the guest from just before.
func hostLostWorld(t *testing.T) *world {
	t.Helper()
	w := mirrorWorld(t, leader.FailoverOff)
	w.hasPoint(w.now)
	w.replica()
	w.loses()
	return w
}

func (w *world) hasPoint(at time.Time) {
	archive := &ft.Archive{Name: "far", Opened: ft.OpenedGuests{All: true}, Guests: map[string]ft.Archived{uuidOf("web"): {Points: 1, Last: at}}}
	w.commit(ledger.Entry{Kind: ledger.EntryObserved, ArchiveReports: ledger.ArchiveReports{Archives: map[string]*ft.Archive{"far": archive}}})
}

func (w *world) forgets(hosts ...ft.HostID) {
	for _, host := range hosts {
		w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: string(host)})
	}
}

func (w *world) losesReplicasHost() {
	w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateDead, true
}

func (w *world) outdatesReplica() {
	w.commit(ledger.Entry{Kind: ledger.EntryStandalone, AuditInfo: ft.AuditInfo{At: w.now}, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
}

func withoutImages(g *ft.Guest) { g.ImageMissing = true }

func restoreOn(host ft.HostID) wire.RestoreRequest {
	return wire.RestoreRequest{Do: wire.RestorePrepare, Guest: "web", UUID: uuidOf("web"), Host: host, New: true}
}

func (w *world) checkRestore(r wire.RestoreRequest) error {
	return restores.NewChecker(&assess.Cluster{Now: w.now, State: leader.State{Ledger: w.ledger}, View: new(w.view())}).CheckNewGuest(r)
}

func TestWhenALostGuestMayBeRestored(t *testing.T) {
	for _, tt := range []struct {
		name    string
		change  func(*world)
		force   bool
		on      ft.HostID
		refusal string
	}{
		{name: "its replica is current", change: func(w *world) { w.forgets("host-e") }, refusal: "its replica on host-b may have newer data"},
		{name: "both hosts are only silent", change: (*world).losesReplicasHost, refusal: "host-b, host-e may only be cut off"},
		{name: "one of them is forgotten", change: func(w *world) { w.losesReplicasHost(); w.forgets("host-e") }, refusal: "because host-b may only be cut off"},
		{name: "both are forgotten", change: func(w *world) { w.losesReplicasHost(); w.forgets("host-b", "host-e") }},
		{name: "an operator confirms that both are off", change: (*world).losesReplicasHost, force: true},
		{name: "a new leader has heard neither", change: func(w *world) {
			delete(w.hosts, "host-b")
			delete(w.hosts, "host-e")
		}, refusal: "host-b, host-e may only be cut off"},
		{name: "one host is only suspect", change: func(w *world) { w.hosts["host-b"].state = ft.StateSuspect }, force: true, refusal: "host-b is not reporting its guests"},
		{name: "the replica has no images", change: func(w *world) { w.replica(stopped, withoutImages) }, force: true},
		{name: "on the host of that replica", change: func(w *world) { w.replica(stopped, withoutImages) }, force: true, on: "host-b", refusal: "an old copy of it that may hold data"},
		{name: "the replica was outdated after the restore point", change: (*world).outdatesReplica, force: true, refusal: "may have newer data"},
		{name: "the replica was outdated before the restore point", change: func(w *world) {
			w.outdatesReplica()
			w.after(time.Minute)
			w.hasPoint(w.now)
		}, force: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := hostLostWorld(t)
			tt.change(w)
			request := restoreOn("host-c")
			request.Force = tt.force
			if tt.on != "" {
				request.Host = tt.on
			}
			err := w.checkRestore(request)
			if (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
				t.Errorf("got %v, want the refusal %q", err, tt.refusal)
			}
		})
	}
}

func TestARestoreBesideTheReplicaOfADeletedNamesake(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*world)
		hint   string
	}{
		{name: "its host renames it", change: func(*world) {}},
		{name: "it has snapshots", hint: "run on host-b: virsh destroy web; virsh undefine web", change: func(w *world) {
			w.replica(func(g *ft.Guest) { g.LibvirtSnapshots = &ft.LibvirtSnapshots{} })
		}},
		{name: "a third guest has the name", change: (*world).buildsAnotherWeb, hint: "use --as"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverOff)
			w.deletesWeb()
			tt.change(w)
			request := restoreOn("host-b")
			request.UUID = uuidOf("lost")
			err := w.checkRestore(request)
			fault := new(ft.Fault)
			if errors.As(err, &fault) != (tt.hint != "") || !strings.Contains(fault.Hint, tt.hint) {
				t.Errorf("got %v with the hint %q, want the hint %q", err, fault.Hint, tt.hint)
			}
		})
	}
}

func TestARestoreRetiresAllOldCopies(t *testing.T) {
	for name, change := range map[string]func(*world){
		"of a protected guest":    func(*world) {},
		"of an unprotected guest": (*world).unprotects,
		"during a failover": func(w *world) {
			f := ft.Failover{Pair: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, RecordRevision: w.ledger.FailoverRecord("web").Revision}
			w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := hostLostWorld(t)
			change(w)
			w.losesReplicasHost()
			for done := false; !done; {
				entries, isLast, err := restores.NextRetirement(w.now, leader.State{Ledger: w.ledger}, new(w.view()), restoreOn("host-c"), "web")
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range entries {
					w.commit(e)
				}
				done = isLast
			}
			w.step()
			record, _ := w.ledger.StoredGuest(uuidOf("web"))
			if err := record.MayRun("host-c", 0); err != nil || !record.Spec.Protected {
				t.Errorf("on its new host: got %v in %+v, want it protected and allowed to run", err, record)
			}
			if !record.Superseded("host-e", 3) || record.MayTakeOver("host-b", 3) == nil {
				t.Errorf("got %+v, want neither old copy to run again", record)
			}
			if !w.ledger.WasRetired(uuidOf("web"), 3) || w.ledger.WasRetired(uuidOf("web"), record.HighestGeneration+1) {
				t.Errorf("got %+v, want the old copies retired, and no later replica", w.ledger.PassedOver)
			}
		})
	}
}

func TestAnInterruptedRestoreOfAnUnprotectedGuestCanBeRepeated(t *testing.T) {
	w := hostLostWorld(t)
	w.unprotects()
	w.after(time.Minute)
	request := restoreOn("host-c")
	request.Force = true
	entries, done, err := restores.NextRetirement(w.now, leader.State{Ledger: w.ledger}, new(w.view()), request, "web")
	if done || err != nil {
		t.Fatalf("got %v and %v, want only the first of two rounds", done, err)
	}
	for _, e := range entries {
		w.commit(e)
	}
	if err := w.checkRestore(request); err != nil {
		t.Errorf("the repeated request is refused: %v", err)
	}
}

func TestTwoHostsNeverFinishARestoreOfOneGuest(t *testing.T) {
	for _, tt := range []struct {
		name    string
		other   ft.RestoreProgress
		force   bool
		refusal string
	}{
		{name: "another host finishes it", other: ft.RestoreProgress{Host: "host-b", Stage: ft.RestoreCompleting}, force: true, refusal: "is being restored on host-b"},
		{name: "another host has only prepared it", other: ft.RestoreProgress{Host: "host-b", Stage: ft.RestoreReady}},
		{name: "that host is silent since", other: ft.RestoreProgress{Host: "host-e", Stage: ft.RestoreReady}, refusal: "host-e may only be cut off"},
		{name: "an operator confirms that it is off", other: ft.RestoreProgress{Host: "host-e", Stage: ft.RestoreReady}, force: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := hostLostWorld(t)
			request := restoreOn("host-c")
			request.Do, request.Force = wire.RestoreFinish, tt.force
			tt.other.UUID, tt.other.New = request.UUID, true
			err := restores.CheckOnlyRestore(leader.State{Ledger: w.ledger}, new(w.view()), []ft.RestoreProgress{tt.other}, request)
			if (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
				t.Errorf("got %v, want the refusal %q", err, tt.refusal)
			}
		})
	}
}

func TestAStopForARollbackIsNotTheOwners(t *testing.T) {
	for _, rollingBack := range []bool{false, true} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.primary(stopped, func(g *ft.Guest) { g.Stopped, g.RollingBack = ft.StopDestroyed, rollingBack })
		w.replica()
		w.step()
		w.newLeader()
		w.loses()
		if changes := w.verdict().Changes; (changes.IsZero()) != rollingBack {
			t.Errorf("stopped by a rollback: %v; a failover would change %q", rollingBack, changes)
		}
	}
}

func TestACOLOGuestStaysInTheStatusWhenBothHostsAreReinstalled(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.bind(3)
	w.step()
	w.hosts["host-e"].drop(uuidOf("web"))
	w.hosts["host-b"].drop(uuidOf("web"))
	w.after(time.Minute)
	w.step()
	if ft.PairByName(w.pairs(), "web") == nil {
		t.Fatal("the guest has vanished from the view")
	}
	if got := w.webLine(); got.State != overview.ServiceUnknown || got.Cause != "host-e" {
		t.Errorf("got the state %v with the cause %q, want unknown because of host-e", got.State, got.Cause)
	}
	w.unprotects()
	w.wantNoPair()
}
