package protect

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/lease"
	"ftagent/internal/wire"
)

// switching returns a world with a guest on p and its copy on x, the engine of p, and the request to switch over.
func switching(t *testing.T) (*world, *Engine, wire.SecondaryRef) {
	t.Helper()
	w := newWorld(t, mirrorShapes["by vhost, several disks"])
	if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	return w, w.engine(t, "p"), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: w.hosts["p"].mark().Replication.Generation, To: "x"}
}

// The new host refuses an old term without saying whether the guest runs there. So the old host does not take the guest back.
func TestTheLeaderChangesDuringASwitch(t *testing.T) {
	for name, heard := range map[string]bool{"the old host has heard of it": true, "it has not, and the guest has continued": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, e, r := switching(t)
				receive, known, newest := e.o.Receive, ft.Term(3), ft.Term(3)
				e.o.Term = func() ft.Term { return known }
				e.o.Receive = func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
					if a.Term < newest {
						return wire.SwitchoverTarget{}, refuse(ft.RefusedStaleTerm, "term %d is over", a.Term)
					}
					there, err := receive(ctx, at, a)
					switch {
					case heard:
						known, newest = 4, 4
					case a.Back != nil && newest == 3:
						newest = 4
						return wire.SwitchoverTarget{}, errors.New("no answer in time")
					}
					return there, err
				}
				err := e.Switch(t.Context(), r)
				if _, refused := errors.AsType[*ft.Refusal](err); refused || heard != (err == nil) {
					t.Fatalf("%v: want no refusal, and an error only for an old term", err)
				}
				known = 4
				if err := e.Switch(t.Context(), r); err != nil {
					t.Fatal(err)
				}
				w.wantSwapped(t, "x", "p", len(w.hosts["x"].dom().Live.Disks), "asked again")
			})
		})
	}
}

// Nobody halts a copy. So a guest runs only as a primary, and its old host never takes it back from one.
func TestAGuestArrivesAsAPrimary(t *testing.T) {
	for _, then := range []string{"its agent is killed before it runs", "it is halted", "its host crashes"} {
		t.Run(then, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, e, r := switching(t)
				x, receive := w.hosts["x"], e.o.Receive
				e.o.Receive = func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
					if a.Back == nil {
						return receive(ctx, at, a)
					}
					e.o.Receive = receive
					q := x.qemu()
					q.Before = func(command string) {
						if command == "cont" && x.dom().Mark().Role != ft.RolePrimary {
							t.Error("the guest is resumed as a copy")
						}
						q.Hangs = command == "cont" && then == "its agent is killed before it runs"
					}
					_, _ = receive(ctx, at, a) // the answer is lost
					switch q.Before, q.Hangs = nil, false; then {
					case "it is halted":
						_ = q.QMP(ctx, "stop", nil, nil) // the states below show whether that has worked
					case "its host crashes":
						x.End(guestUUID)
					}
					return wire.SwitchoverTarget{}, errors.New("no answer in time")
				}
				if err := e.Switch(t.Context(), r); err != nil {
					t.Fatal(err)
				}
				want := 0
				if then == "its agent is killed before it runs" {
					want = 1
				}
				if runs := w.runs(); len(runs) != want || w.hosts["p"].mark().Role != ft.RoleSecondary || x.mark().Role != ft.RolePrimary {
					t.Errorf("the guest runs on %v, want %d hosts; p has the %v, x the %v", runs, want, w.hosts["p"].mark().Role, x.mark().Role)
				}
			})
		})
	}
}

// The leader asks until it has an answer. It gets one for a guest whose QEMU has ended, too.
func TestAGuestStopsDuringASwitch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, e, r := switching(t)
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		receive := e.o.Receive
		e.o.Receive = func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
			if a.Back != nil {
				kill()
				w.hosts["p"].End(guestUUID)
				return wire.SwitchoverTarget{}, ctx.Err()
			}
			return receive(ctx, at, a)
		}
		_ = e.Switch(ctx, r) // its host crashes
		err := w.engine(t, "p").Switch(t.Context(), r)
		if _, refused := errors.AsType[*ft.Refusal](err); !refused || w.hosts["x"].qemu().Run != "inmigrate" || !w.hosts["p"].dom().Config.Waits {
			t.Errorf("%v, and the process on x is %s: want a refusal, and two copies without the guest's memory", err, w.hosts["x"].qemu().Run)
		}
	})
}

// The copy has lost its metadata, so its host takes no request about it from this one. The leader must not ask for ever.
func TestASwitchToAHalfOfAnotherPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, e, r := switching(t)
		e.o.Receive = func(context.Context, ft.HostID, wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
			return wire.SwitchoverTarget{}, &ft.Fault{Code: ft.FaultForbidden, Text: "it does not belong to a primary on p"}
		}
		err := e.Switch(t.Context(), r)
		if _, refused := errors.AsType[*ft.Refusal](err); !refused || w.primary().Run != "running" {
			t.Errorf("%v, and the guest is %s: want a refusal", err, w.primary().Run)
		}
	})
}

// A primary that a switchover has left paused is resumed by the guard, once the leader allows it.
func TestAGuestThatASwitchHasLeftPaused(t *testing.T) {
	mark := ft.PairMark{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 3, State: ft.ProtectionProtected}}
	var v Health
	v.Marked(mark)
	v.Poll(time.Now(), State{Run: "postmigrate", Mode: "primary"})
	g := v.Judge(time.Now(), 0).Shown(ft.Guest{UUID: "u", State: ft.GuestRunning, Pair: &mark})
	for _, carried := range []bool{true, false} {
		var w lease.Lease
		w.Switchover()
		duty := lease.ActionNone
		for range 4 { // checks in a row
			duty = w.Next(lease.Observation{Guest: g, FenceAfter: time.Minute, Busy: carried})
		}
		if w.Paused() == carried || (duty == lease.ActionRequest) == carried {
			t.Errorf("the switchover goes on: %v: halted %v, duty %d", carried, w.Paused(), duty)
		}
	}
}
