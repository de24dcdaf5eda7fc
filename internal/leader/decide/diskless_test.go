package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/switchover"
)

var webOnE = ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}

func withoutDisks(g *ft.Guest) { g.Pair.Replication.LocalDiskFailure = "vda: Input/output error" }

// disklessWorld is requiredWorld after the guest's own disk has failed.
func disklessWorld(t *testing.T, mode leader.FailoverMode) *world {
	t.Helper()
	w, h := requiredWorld(t), webOnE
	w.with.Failover.Mode, h.Diskless = mode, true
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &h})
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, withoutDisks, is(ft.ProtectionDegraded, "primary"))
	return w
}

func (w *world) wantDiskAlarm(text string) {
	w.t.Helper()
	all := w.view().Alarms
	if !slices.ContainsFunc(all, func(a ft.Alarm) bool {
		return a.Code == ft.AlarmDisk && strings.Contains(a.Text, "on host-e has failed (vda: ") && strings.Contains(a.Text, text)
	}) {
		w.t.Errorf("got the alarms %+v, want one that names the disk and says %q", all, text)
	}
}

func TestADisklessGuestIsSwitchedInAnyMode(t *testing.T) {
	w := disklessWorld(t, leader.FailoverOff)
	w.wantDiskAlarm("ftctl switch web")
	w.want(begins)
	refused := w.ledger.FailoverRecord("web").Failover.WithEnd(ft.EndVoid, "a backup runs")
	w.commit(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: &refused, AuditInfo: ft.AuditInfo{At: w.now}})
	w.want()
	w.after(switchover.RetryDelay)
	w.want(begins)
	if f := w.ledger.FailoverRecord("web").Failover; f.Kind() != ft.FailoverSwitchover {
		t.Fatalf("got %+v, want a switchover", f)
	}
	w.putInstance("host-e", ft.RoleSecondary, 3, withPeer("host-b"), viaRelay, withoutDisks, func(g *ft.Guest) { g.State, g.Pair.Replication.Outdated = ft.GuestShutOff, true })
	w.putInstance("host-b", ft.RolePrimary, 3, viaRelay, is(ft.ProtectionUnprotected, "none"))
	w.step()
	if record := w.ledger.FailoverRecord("web"); record.Host != "host-b" || record.Diskless {
		t.Errorf("got %+v, want it on host-b with its own disks", record)
	}
	w.wantDiskAlarm("has moved off that host")
}

func TestTheReplicaOfADisklessGuestIsKept(t *testing.T) {
	alone := wire.LeaseRequest{Instance: webOnE, Standalone: true}
	if may, _ := requiredWorld(t).asks(alone); may != ft.LeaseGranted {
		t.Error("a guest with its own disks may not leave its replica")
	}
	w := disklessWorld(t, leader.FailoverOff)
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &webOnE}) // as a new agent asks
	if may, err := w.asks(alone); may != ft.LeaseWait || err != nil {
		t.Errorf("it asks to leave its replica: got %v, %v; want it to wait", may, err)
	}
	if _, err := records.Unprotect(w.now, &w.ledger, new(w.view()), "web"); err == nil || !strings.Contains(err.Error(), "only its replica on host-b") {
		t.Errorf("unprotect: got %v, want a refusal that names the replica", err)
	}
	w.putInstance("host-e", ft.RolePrimary, 3, func(g *ft.Guest) { g.Pair = nil }) // virsh define
	if w.step(); w.ledger.FailoverRecord("web").OutdatedUpTo > 0 {
		t.Error("the replica was outdated for a guest that has lost its metadata")
	}
}

// Nobody may start it where it was, so it is failed over although its host is alive.
func TestADisklessGuestThatHasCrashed(t *testing.T) {
	w := disklessWorld(t, leader.FailoverAuto)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, withoutDisks, func(g *ft.Guest) { g.State, g.Stopped, g.Health = ft.GuestShutOff, ft.StopCrashed, nil })
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, is(ft.ProtectionDegraded, "secondary"))
	w.wantDiskAlarm("ftctl failover web")
	for range goneConfirmDelay/time.Second + 1 {
		w.step()
		w.after(time.Second)
	}
	if f := w.ledger.FailoverRecord("web").Failover; f == nil || f.Kind() != ft.FailoverAfterLoss {
		t.Errorf("got %+v, want a failover", f)
	}
}

// Its host would refuse the order, or cannot even ask its QEMU.
func TestADisklessGuestGetsNoNewReplica(t *testing.T) {
	w := disklessWorld(t, leader.FailoverAuto)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, withoutDisks, is(ft.ProtectionUnprotected, "primary"))
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, func(g *ft.Guest) { g.State, g.Pair.Replication.Outdated = ft.GuestShutOff, true })
	w.want()
}

// They are not written again, because they would make its stale images the current ones.
func TestADisklessGuestHasLostItsMetadata(t *testing.T) {
	w := disklessWorld(t, leader.FailoverOff)
	w.step()
	w.primary(noMetadata)
	v := w.view()
	if got := v.ProtectedPair("web").Protection.Reason; !strings.Contains(got, "Stop it on host-e, and run ftctl failover web --force") {
		t.Errorf("got %q, want it to say what to do", got)
	}
}
