package freeze

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// guest has a guest agent, whose answer to a freeze may be lost.
type guest struct {
	frozen, unreachable, losesAnswer atomic.Bool
	notes                            statefile.Memory
	system, version, mounts          string
	hookTakes                        time.Duration
	isLocked                         atomic.Bool
}

func (g *guest) AskGuestAgent(ctx context.Context, _, command string, _, reply any) error {
	if g.unreachable.Load() || ctx.Err() != nil {
		return errors.New("the guest agent does not answer")
	}
	switch command {
	case "guest-get-osinfo":
		return json.Unmarshal([]byte(`{"id":"`+g.system+`"}`), reply)
	case "guest-info":
		return json.Unmarshal([]byte(`{"version":"`+g.version+`"}`), reply)
	case "guest-get-fsinfo":
		return json.Unmarshal([]byte("["+g.mounts+"]"), reply)
	case "guest-fsfreeze-status":
		*reply.(*string) = map[bool]string{true: "frozen", false: "thawed"}[g.frozen.Load()]
	case "guest-fsfreeze-freeze":
		if err := clock.Sleep(ctx, g.hookTakes); err != nil {
			return err
		}
		if g.frozen.Store(true); g.losesAnswer.Load() {
			return context.DeadlineExceeded
		}
	case "guest-fsfreeze-thaw":
		if g.frozen.Swap(false) {
			*reply.(*int) = 1
		}
	}
	return nil
}

func (*guest) Guest(context.Context, string) (ft.Guest, error) {
	return ft.Guest{State: ft.GuestRunning}, nil
}
func (*guest) IsNoGuest(error) bool { return false }

func (g *guest) startAgent(t *testing.T) (z *Freezer, stop func()) {
	z = New(Options{Libvirt: g, Markers: &g.notes, Locked: func(ctx context.Context, _ string, work func(context.Context) error) error {
		g.isLocked.Store(true)
		defer g.isLocked.Store(false)
		return work(ctx)
	}})
	return z, clock.Go(t.Context(), func(ctx context.Context) { z.Run(ctx) })
}

func TestWindowsIsFrozenOnlyOnRequest(t *testing.T) {
	silent := &guest{system: "debian"}
	silent.unreachable.Store(true)
	for g, want := range map[*guest]bool{{system: "debian"}: true, {system: "mswindows"}: false, silent: false} {
		if got := New(Options{Libvirt: g, Markers: &g.notes}).CheckHarmless(t.Context(), "u"); (got == nil) != want {
			t.Errorf("%s, unreachable %v: got %v", g.system, g.unreachable.Load(), got)
		}
	}
}

func TestEachFreezeEnds(t *testing.T) {
	for name, ending := range map[string]func(*testing.T, *guest, *Freezer, func()){
		"by a thaw": func(t *testing.T, _ *guest, z *Freezer, _ func()) {
			if err := z.Thaw(t.Context(), "u"); err != nil {
				t.Error(err)
			}
		},
		"at its deadline": func(t *testing.T, _ *guest, z *Freezer, _ func()) {
			if time.Sleep(MaxDuration + time.Second); z.Thaw(t.Context(), "u") == nil {
				t.Error("a late capture counts as frozen")
			}
		},
		"with its agent": func(_ *testing.T, _ *guest, _ *Freezer, stop func()) { stop() },
		"without another agent": func(t *testing.T, g *guest, z *Freezer, stop func()) {
			g.unreachable.Store(true)
			stop()
			began := time.Now()
			if err := z.ThawLeft(t.Context()); err == nil || time.Since(began) > 2*time.Second {
				t.Errorf("without an answer, got %v after %v", err, time.Since(began))
			}
			g.unreachable.Store(false)
			if err := New(z.o).ThawLeft(t.Context()); err != nil {
				t.Error(err)
			}
		},
		"by the next agent": func(t *testing.T, g *guest, _ *Freezer, stop func()) {
			g.unreachable.Store(true)
			stop()
			g.startAgent(t)
			time.Sleep(time.Minute)
			g.unreachable.Store(false)
			time.Sleep(2 * thawRetryInterval)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := &guest{}
				z, stop := g.startAgent(t)
				if err := z.Freeze(t.Context(), "u"); err != nil || !g.frozen.Load() {
					t.Fatalf("the guest is not frozen: %v", err)
				}
				if ending(t, g, z, stop); g.frozen.Load() || z.MayBeFrozen("u") {
					t.Error("the guest is still frozen")
				}
			})
		})
	}
}

func TestAFreezeThatFailsLeavesTheGuestAsItWas(t *testing.T) {
	for _, byBackup := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			g := &guest{}
			g.frozen.Store(byBackup)
			g.losesAnswer.Store(true)
			z, _ := g.startAgent(t)
			err := z.Freeze(t.Context(), "u")
			if time.Sleep(time.Minute); err == nil || g.frozen.Load() != byBackup {
				t.Errorf("got %v, and frozen is %v; want an error, and %v", err, g.frozen.Load(), byBackup)
			}
		})
	}
}

func TestAnArchiveCannotKeepAGuestFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z, _ := new(guest).startAgent(t)
		freezes := 0
		for began := time.Now(); time.Since(began) < freezesWindow; time.Sleep(time.Second) {
			if z.Freeze(t.Context(), "u") == nil {
				freezes++
			}
		}
		if freezes != freezesMax {
			t.Errorf("got %d freezes, want %d", freezes, freezesMax)
		}
	})
}

func TestAGuestThatStaysFrozenIsReportedUntilItThaws(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &guest{system: "debian"}
		z, stop := g.startAgent(t)
		staysFrozenAfter := func(d time.Duration, want bool) {
			t.Helper()
			time.Sleep(d)
			if got := z.StaysFrozen("u"); got != want {
				t.Fatalf("it stays frozen: %v, want %v", got, want)
			}
		}
		if err := z.Freeze(t.Context(), "u"); err != nil {
			t.Fatal(err)
		}
		g.unreachable.Store(true)
		staysFrozenAfter(thawTimeout, false)
		staysFrozenAfter(thawTimeout, true)
		stop()
		z, _ = g.startAgent(t)
		staysFrozenAfter(2*thawRetryInterval, true)
		g.unreachable.Store(false)
		staysFrozenAfter(2*thawRetryInterval, false)
		if z.CheckHarmless(t.Context(), "u") == nil {
			t.Error("it would be frozen automatically again")
		}
	})
}

func TestAnOldAgentDoesNotFreezeALoopMount(t *testing.T) {
	const (
		root = `{"name":"vda1","mountpoint":"/","type":"ext4","disk":[{"dev":"/dev/vda1"}]}`
		loop = root + `,{"name":"loop0","mountpoint":"/tmp","type":"ext4","disk":[]}`
	)
	for _, tt := range []struct {
		name, version, mounts string
		want                  bool
	}{
		{"no loop mount", "7.2.22", root, true},
		{"a loop mount", "7.2.22", loop, false},
		{"a loop mount with a new agent", "10.0.3", loop, true},
		{"a loop mount with an unknown agent", "", loop, false},
		{"a snap", "8.2.2", root + `,{"name":"loop1","mountpoint":"/snap/core","type":"squashfs","disk":[]}`, true},
		{"LVM", "8.2.2", `{"name":"dm-0","mountpoint":"/","type":"xfs","disk":[{"dev":"/dev/vda2"}]}`, true},
		{"LUKS in a file", "8.2.2", root + `,{"name":"dm-1","mountpoint":"/vault","type":"ext4","disk":[]}`, false},
		{"no list of mounts", "8.2.2", "{", false},
	} {
		g := &guest{system: "debian", version: tt.version, mounts: tt.mounts}
		if got := New(Options{Libvirt: g, Markers: &g.notes}).CheckHarmless(t.Context(), "u"); (got == nil) != tt.want {
			t.Errorf("%s: got %v", tt.name, got)
		}
	}
}

func TestASlowHookGetsItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &guest{hookTakes: 290 * time.Second}
		z, stop := g.startAgent(t)
		err := z.Freeze(t.Context(), "u")
		for ; ft.CauseOf(err) == ft.CauseInProgress; err = z.Await(t.Context(), "u") {
			if g.isLocked.Load() || !z.MayBeFrozen("u") || z.StaysFrozen("u") {
				t.Fatalf("locked: %v, marked: %v, stays frozen: %v", g.isLocked.Load(), z.MayBeFrozen("u"), z.StaysFrozen("u"))
			}
		}
		if err != nil || !g.frozen.Load() {
			t.Fatalf("the guest is not frozen: %v", err)
		}
		if time.Sleep(MaxDuration + time.Second); g.frozen.Load() {
			t.Error("the guest is still frozen")
		}

		_ = z.Freeze(t.Context(), "u")
		began := time.Now()
		if stop(); time.Since(began) > stopGrace || !z.MayBeFrozen("u") {
			t.Errorf("the agent took %v to stop, and left the marker: %v", time.Since(began), z.MayBeFrozen("u"))
		}
	})
}
