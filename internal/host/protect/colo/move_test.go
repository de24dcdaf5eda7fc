package colo_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/colo"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// A guest of any shape is protected while it runs, moved, and finally becomes an ordinary guest again.
func TestProtectMoveAndEnd(t *testing.T) {
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.NewWorld(t, d)
			before, doc, drives := w.Primary(), d.Doc(), w.Primary().Drives()
			if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			w.WantProtectedOn(t, "x")
			if mapped, chosen := before.RootComplex(); mapped || !chosen {
				t.Errorf("registers of the root complex mapped: %v, the guest's choice kept: %v: a secondary would end", mapped, chosen)
			}
			w.Asked = nil
			st, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
			if err != nil {
				t.Fatal(err)
			}
			w.WantProtectedOn(t, "y")
			if w.Hosts["x"].Dom() != nil || len(w.Hosts["x"].Images) > 0 {
				t.Errorf("the old host keeps %+v, %v", w.Hosts["x"].Dom(), w.Hosts["x"].Images)
			}
			if st.Stage != ft.StageIdle || st.MirrorFraction == 0 {
				t.Errorf("last status %+v: want the stages over", st)
			}
			want := []string{"build y 2", "free", "fence x 1", "drop x 1"} // outdating comes before anything else
			if fmt.Sprint(w.Asked) != fmt.Sprint(want) {
				t.Errorf("asked %v, want %v", w.Asked, want)
			}
			if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("y", ""), false); err != nil {
				t.Fatal(err)
			}
			q, p := w.Primary(), w.Hosts["p"].Dom()
			if w.Hosts["y"].Dom() != nil || p.Metadata() != nil || q.Mode != "none" || q.Run != "running" || q.COLO() {
				t.Errorf("after the end: secondary %+v, metadata %+v, mode %s, %s", w.Hosts["y"].Dom(), p.Metadata(), q.Mode, q.Run)
			}
			protecttest.WantGenerations(t, q, 0, 0)
			if mapped, chosen := q.RootComplex(); mapped == d.Arguments || !chosen {
				t.Errorf("after the end: registers of the root complex mapped: %v, the guest's choice kept: %v", mapped, chosen)
			}
			ordinary := d
			ordinary.Arguments = false // from its next start on
			if q != before || p.Live.Doc() != doc || p.Config.Doc() != ordinary.Doc() || !slices.Equal(q.Drives(), drives) {
				t.Errorf("its disks are on %v, its definition is\n%s: want %v and the same process,\n%s", q.Drives(), p.Config.Doc(), drives, doc)
			}
		})
	})
}

// QEMU 11.1 wants another capability for COLO, which breaks that of earlier versions. Nothing says so but its refusal.
func TestCapabilitiesOfLaterVersions(t *testing.T) {
	for _, later := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.NewWorld(t, protecttest.Shapes["a disk and a network interface"])
			w.Primary().ReturnPath = later
			w.Started = func(q *qemusim.QEMU) { q.ReturnPath = later }
			for _, hosts := range [][2]ft.HostID{{"", "x"}, {"x", "y"}} {
				if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder(hosts[0], hosts[1]), false); err != nil {
					t.Fatalf("return-path %v, to %s: %v", later, hosts[1], err)
				}
				w.WantProtectedOn(t, hosts[1])
			}
		})
	}
}

// A guest that boots is seeded once it has its drivers, or after a minute.
func TestAGuestThatBootsIsWaitedFor(t *testing.T) {
	for _, boots := range []int{20, 1 << 30} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.NewWorld(t, protecttest.Shapes["a disk and a network interface"])
			w.Primary().Boots = boots
			began := time.Now()
			if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			w.WantProtectedOn(t, "x")
			q := w.Primary()
			if took := time.Since(began); slices.Contains(q.Said, "seeded before it has booted") != (took >= colo.BootWithin) || took < 4*time.Second {
				t.Errorf("after %v: %v", took, q.Said)
			}
		})
	}
}

// Packets that bypass QEMU through vhost cannot be compared. Only a restart of QEMU changes that.
func TestRestartIsAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 2)
		d.NICs[0].VHost, d.NICs[1].VHost = true, true
		w := protecttest.NewWorld(t, d)
		q := w.Primary()
		o := protecttest.COLOOrder("", "x")
		_, err := w.Execute(t.Context(), t, o, false)
		protecttest.WantCode(t, err, ft.RefusedRestart)
		protecttest.WantGenerations(t, q, 0, 0)
		if w.Primary() != q || slices.Contains(q.Said, "stop") || w.Hosts["p"].Metadata() != nil || !strings.Contains(err.Error(), "hostnet0") {
			t.Errorf("%v; said %v, metadata %+v: want a guest that was not touched, and why", err, q.Said, w.Hosts["p"].Metadata())
		}

		o.Restart = true
		if _, err := w.Execute(t.Context(), t, o, false); err != nil {
			t.Fatal(err)
		}
		w.WantProtectedOn(t, "x")
		if w.Primary() == q || !w.Hosts["p"].Metadata().Replication.VHost {
			t.Errorf("metadata %+v: want another process, and to know still why", w.Hosts["p"].Metadata().Replication)
		}
		if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", ""), false); err != nil {
			t.Fatal(err)
		}
		if got := w.Hosts["p"].Dom().Config.Doc(); got != d.Doc() {
			t.Errorf("at its next start it is\n%s: want what the user has defined\n%s", got, d.Doc())
		}
	})
}

// A guest that was migrated for this runs with its packets in QEMU, but its definition is still its user's. Later
// processes must handle packets in QEMU, too, as long as the pair lasts.
func TestPacketsStayInQEMUWhileItIsAPair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 2)
		w := protecttest.NewWorld(t, d)
		dom := w.Hosts["p"].Dom()
		d.NICs = slices.Clone(d.NICs)
		for i := range d.NICs {
			d.NICs[i].VHost = true
			dom.Live.NICs[i].InQEMU = true
		}
		dom.Config = &d
		want := d.Doc()
		if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.WantProtectedOn(t, "x")
		for _, n := range w.Hosts["p"].Dom().Config.NICs {
			if n.VHost {
				t.Errorf("%s goes by vhost from its next start on", n.NetDev)
			}
		}
		if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", ""), false); err != nil {
			t.Fatal(err)
		}
		if got := w.Hosts["p"].Dom().Config.Doc(); got != want {
			t.Errorf("at its next start it is\n%s: want what the user has defined\n%s", got, want)
		}
	})
}

// Whichever QEMU command fails, the guest serves. The pair is then protected by one of the two secondaries, or reports
// that it is not protected.
func TestEveryCommandOfAMoveMayFail(t *testing.T) {
	tier.Long(t)
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		synctest.Test(t, func(t *testing.T) { everyCommandMayFail(t, d) })
	})
}

func everyCommandMayFail(t *testing.T, d qemusim.Definition) {
	total := count(t, d)
	for n := range total {
		w := protecttest.ProtectedAs(t, d)
		q := w.Primary()
		i, name := 0, ""
		breaks := protecttest.Breaking(q, n, false, nil, &i, &name)
		q.Before = func(command string) {
			if qemusim.Changes(command) {
				breaks(command)
			}
		}
		_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
		p := w.Hosts["p"].Dom()
		if p.QEMU.Run != "running" {
			t.Errorf("%d, %s fails: the guest is %s: %v", n, name, p.QEMU.Run, err)
		}
		switch p.Metadata().Replication.State {
		case ft.ProtectionProtected:
			w.WantPair(t, p.Metadata().Replication.Peer.Host)
			if name != "object-del" && name != "chardev-remove" && name != "job-dismiss" { // the next move removes it
				w.WantTidy(t)
			}
			if (err == nil) != (p.Metadata().Replication.Peer.Host == "y") {
				t.Errorf("%d, %s fails: protected by %s, error %v", n, name, p.Metadata().Replication.Peer.Host, err)
			}
		case ft.ProtectionUnprotected:
			if p.QEMU.Mode != "none" || err == nil {
				t.Errorf("%d, %s fails: unprotected by its metadata, but %s, %v", n, name, p.QEMU.Mode, err)
			}
		default:
			t.Errorf("%d, %s fails: left %v: %v", n, name, p.Metadata().Replication.State, err)
		}
	}
}

// count returns the number of state-changing commands in an undisturbed move.
func count(t *testing.T, d qemusim.Definition) (n int) {
	t.Helper()
	w := protecttest.ProtectedAs(t, d)
	w.Primary().Before = func(command string) {
		if qemusim.Changes(command) {
			n++
		}
	}
	if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false); err != nil {
		t.Fatal(err)
	}
	return n
}

// If an agent is stopped before any command, the next one finds out how far the move got, and completes it.
func TestAMoveGoesOnAfterARestart(t *testing.T) {
	tier.Long(t)
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		synctest.Test(t, func(t *testing.T) { moveGoesOn(t, d) })
	})
}

func moveGoesOn(t *testing.T, d qemusim.Definition) {
	total := count(t, d)
	for n := range total {
		w := protecttest.ProtectedAs(t, d)
		q := w.Primary()
		ctx, kill := context.WithCancel(t.Context())
		i, name := 0, ""
		q.Before = func(command string) {
			if qemusim.Changes(command) {
				if i == n {
					name = command
					kill()
				}
				i++
			}
		}
		_, err := w.Execute(ctx, t, protecttest.COLOOrder("x", "y"), false)
		if !errors.Is(err, context.Canceled) && (n < total-1 || err != nil) {
			t.Fatalf("%d, stopped before %s: %v", n, name, err)
		}
		q.Before = nil
		if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), true); err != nil {
			t.Errorf("%d, stopped before %s, resumed: %v", n, name, err)
		}
		w.WantProtectedOn(t, "y")
		if d := w.Hosts["x"].Dom(); d != nil && !d.Metadata().Replication.Outdated {
			t.Errorf("%d, stopped before %s: the old secondary is left, and not outdated", n, name)
		}
		kill()
	}
}

// An agent may stop while a primary is being seeded again on its old host. The next one recognises that.
func TestASeedingOnTheOldHostGoesOnAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, at := range []string{"migrate", "qom-set"} {
			w := protecttest.Protected(t)
			q := w.Primary()
			ctx, kill := context.WithCancel(t.Context())
			seedings := 0
			q.Before = func(command string) {
				if command == "migrate" {
					seedings++
				}
				switch { // two attempts on the new host fail, then the old host is used
				case seedings < 3:
					q.Fail["migrate"] = "no"
				default:
					delete(q.Fail, "migrate")
				}
				if command == at && seedings == 3 {
					kill()
				}
			}
			_, err := w.Execute(ctx, t, protecttest.COLOOrder("x", "y"), false)
			if !errors.Is(err, context.Canceled) {
				t.Fatalf("stopped before %s of the third seeding: %v", at, err)
			}
			q.Before = nil
			_, err = w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), true)
			protecttest.WantCode(t, err, ft.RefusedMigration)
			w.WantProtectedOn(t, "x")
			kill()
		}
	})
}

// A secondary that may have been promoted is not left. If the leader does not confirm, the pair stays as it is.
func TestNoSecondaryIsLeftWithoutTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, to := range []ft.HostID{"y", ""} {
			w := protecttest.Protected(t)
			w.Freed = errors.New("no leader")
			left := false
			w.Primary().Before = func(command string) { left = left || command == "x-colo-lost-heartbeat" }
			if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", to), false); !errors.Is(err, w.Freed) {
				t.Errorf("to %q: %v, want the leader's silence", to, err)
			}
			if left {
				t.Errorf("to %q: the secondary was left", to)
			}
			w.WantProtectedOn(t, "x")
		}
	})
}

// Making or ending a pair: whichever QEMU command fails, or is the last before the agent is stopped, the guest serves.
// When the order is sent again, it completes.
func TestTheFirstAndTheLastOrderGoOn(t *testing.T) {
	tier.Long(t)
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		for _, last := range []bool{false, true} {
			for _, stopped := range []bool{false, true} {
				for n, more := 0, true; more; n++ {
					synctest.Test(t, func(t *testing.T) { more = goesOn(t, d, last, stopped, n) })
				}
			}
		}
	})
}

// goesOn makes the nth command fail, or stops the agent before it. more is false if there was no such command.
func goesOn(t *testing.T, d qemusim.Definition, last, stopped bool, n int) (more bool) {
	w := protecttest.NewWorld(t, d)
	if last {
		w = protecttest.ProtectedAs(t, d)
	}
	o := protecttest.COLOOrder("", "x")
	if last {
		o = protecttest.COLOOrder("x", "")
	}
	q := w.Primary()
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	i, name := 0, ""
	q.Before = func(command string) {
		if !qemusim.Changes(command) {
			return
		}
		delete(q.Fail, name)
		if i == n {
			name = command
			if kill(); !stopped {
				ctx = t.Context()
				q.Fail[command] = "no, for once"
			}
		}
		i++
	}
	if !stopped {
		ctx = t.Context()
	}
	_, err := w.Execute(ctx, t, o, false)
	q.Before, q.Fail = nil, map[string]string{}
	what := fmt.Sprintf("last order %v, stopped %v, at command %d (%s): %v", last, stopped, n, name, err)
	if i <= n {
		if err != nil {
			t.Error(what)
		}
		return false
	}
	if q.Run != "running" && !stopped {
		t.Errorf("%s: the guest is %s", what, q.Run)
	}
	if err != nil {
		if _, err := w.Execute(t.Context(), t, o, stopped); err != nil {
			t.Errorf("%s; again: %v", what, err)
		}
	}
	if !last {
		w.WantPair(t, "x")
	} else if w.Hosts["p"].Metadata() != nil || w.Hosts["x"].Dom() != nil || !slices.Equal(q.Drives(), protecttest.NewWorld(t, d).Primary().Drives()) {
		t.Errorf("%s: metadata %+v, disks on %v, secondary %+v: want an ordinary guest", what, w.Hosts["p"].Metadata(), q.Drives(), w.Hosts["x"].Dom())
	}
	if q.Run != "running" {
		t.Errorf("%s: in the end the guest is %s", what, q.Run)
	}
	return true
}

// A move is interrupted when its new secondary already protects but the metadata do not say so yet. That secondary is
// left behind, and must not be mistaken for the next one.
func TestAGenerationIsUsedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.Protected(t)
		p := w.Hosts["p"]
		ctx, cancel := context.WithCancel(t.Context())
		err := w.Engine(t, "p").Execute(ctx, protecttest.Lease(), protecttest.COLOOrder("x", "y"), false, func(s ft.OrderStatus) {
			if s.Stage == ft.StageCleaning {
				cancel()
			}
		}, func() *ft.Refusal { return nil })
		if !errors.Is(err, context.Canceled) || p.Metadata().Replication.Generation != 1 {
			t.Fatalf("%v, generation %d: want it broken off before the metadata", err, p.Metadata().Replication.Generation)
		}
		if err := w.Engine(t, "p").PausePrimary(t.Context(), protecttest.GuestUUID); err != nil {
			t.Fatal(err)
		}
		if err := w.Engine(t, "p").ResumePrimary(t.Context(), protecttest.GuestUUID); err != nil {
			t.Fatal(err)
		}
		if q := p.QEMU(); q.Run != "running" || q.Compared() || p.Metadata().Replication.Generation != 2 {
			t.Errorf("%s, packets compared: %v, generation %d: want it to serve, and generation 2 to be over", q.Run, q.Compared(), p.Metadata().Replication.Generation)
		}
		aborted := &ft.Refusal{Code: ft.RefusedAborted}
		err = w.Engine(t, "p").Execute(t.Context(), protecttest.Lease(), protecttest.COLOOrder("x", "y"), true, func(ft.OrderStatus) {}, func() *ft.Refusal { return aborted })
		if m := p.Metadata().Replication; err == nil || m.State != ft.ProtectionUnprotected || m.Generation < 2 {
			t.Errorf("%v, %v, generation %d: want the leader to know that generation 2 is over", err, m.State, m.Generation)
		}
		if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.WantProtectedOn(t, "x")
		if g := p.Metadata().Replication.Generation; g < 3 {
			t.Errorf("generation %d is used again", g)
		}
	})
}

// In strict mode the guest is paused only while memory is copied. If the copy fails, it serves before anything else is
// tried.
func TestStrictPausesOnlyWhileMemoryIsCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, fails := range []bool{false, true} {
			w := protecttest.Protected(t)
			p := w.Hosts["p"].Dom()
			p.Metadata().Replication.Strict = true
			at := map[string]string{}
			p.QEMU.Before = func(command string) {
				if at[command] != "" && command == "migrate" {
					delete(p.QEMU.Fail, "migrate")
				}
				if command == "migrate" || command == "blockdev-add" {
					at[command] = p.QEMU.Run
				}
			}
			if fails {
				p.QEMU.Fail["migrate"] = "no, for once"
			}
			_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
			if !fails && (err != nil || at["migrate"] != "paused") {
				t.Errorf("memory was copied while it was %s: %v", at["migrate"], err)
			}
			if fails && at["blockdev-add"] != "running" {
				t.Errorf("the copy has failed, and it is %s", at["blockdev-add"])
			}
			if p.QEMU.Run != "running" {
				t.Errorf("in the end it is %s", p.QEMU.Run)
			}
		}
	})
}
