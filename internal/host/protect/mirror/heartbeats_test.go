package mirror_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/worker"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// The requests of the guest's host and of the leader about the first replica.
var (
	fromPrimary = wire.SecondaryRef{By: "p", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}
	fromLeader  = wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}
)

// requiredOnX returns a world in which the guest on p has its first replica on x.
func requiredOnX(t *testing.T) (*protecttest.World, *protecttest.Host) {
	t.Helper()
	w := protecttest.NewWorld(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
	mustOrder(t, w, "", "x")
	return w, w.Hosts["x"]
}

// refusalCode returns the code of a refusal; empty for any other result.
func refusalCode(err error) string {
	if no, is := errors.AsType[*ft.Refusal](err); is {
		return no.Code
	}
	return ""
}

func lookAtHeartbeats(t *testing.T, x *protecttest.Host) mirror.Heartbeats {
	t.Helper()
	b, err := x.Secondaries.Heartbeats(t.Context(), protecttest.GuestUUID, x.QEMU())
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The guest starts only when the lease has expired, however the last heartbeat arrived and whatever the replica's host has
// missed. If that host knows that the lease has expired, the guest starts at once.
func TestATakeoverWaitsForTheLease(t *testing.T) {
	const watchdog, raised = 20 * time.Second, ft.Tolerance(10 * time.Second)
	promise := func(_ *testing.T, w *protecttest.World) {
		w.Hosts["x"].Secondaries.Promised = func(time.Time) ft.Tolerance { return raised }
	}
	for _, tt := range []struct {
		name  string
		quiet time.Duration
		// heartbeat gets a lease after the replica's host has looked, and lets p fall silent.
		heartbeat func(*testing.T, *protecttest.World)
		want      time.Duration // from then to the start
	}{
		{name: "a beat that nobody has noticed", want: ft.DefaultTolerance.StartDelay(), heartbeat: func(*testing.T, *protecttest.World) {}},
		{name: "the watchdog is required", quiet: watchdog, want: watchdog, heartbeat: func(*testing.T, *protecttest.World) {}},
		{name: "this host has promised more", want: raised.StartDelay(), heartbeat: promise},
		{name: "and the watchdog is required", quiet: watchdog, want: watchdog + raised.Extra(), heartbeat: promise},
		{name: "the beats have ended long ago", want: time.Minute, heartbeat: func(t *testing.T, w *protecttest.World) {
			w.Hosts["p"].End(protecttest.GuestUUID)
			lookAtHeartbeats(t, w.Hosts["x"])
			time.Sleep(time.Minute)
		}},
		{name: "a beat of the agent", want: time.Minute + ft.DefaultTolerance.StartDelay(), heartbeat: func(t *testing.T, w *protecttest.World) {
			w.Hosts["p"].End(protecttest.GuestUUID)
			lookAtHeartbeats(t, w.Hosts["x"])
			time.Sleep(time.Minute)
			if err := w.Hosts["x"].Secondaries.Heartbeat(t.Context(), fromPrimary); err != nil {
				t.Fatal(err)
			}
		}},
		{name: "the replica's process has died", want: ft.DefaultTolerance.StartDelay(), heartbeat: func(_ *testing.T, w *protecttest.World) {
			w.Hosts["x"].End(protecttest.GuestUUID)
		}},
		{name: "its agent was restarted", want: ft.DefaultTolerance.StartDelay(), heartbeat: func(t *testing.T, w *protecttest.World) {
			w.Hosts["x"].RestartAgent(t)
		}},
		{name: "its agent was stopped before the start", want: time.Second + ft.DefaultTolerance.StartDelay(), heartbeat: func(t *testing.T, w *protecttest.World) {
			x := w.Hosts["x"]
			w.Hosts["p"].End(protecttest.GuestUUID)
			x.Answers = func(context.Context) error {
				if x.Metadata().Role == ft.RolePrimary {
					return context.Canceled
				}
				return nil
			}
			if err := x.Secondaries.Promote(t.Context(), fromLeader, protecttest.Lease()); err == nil {
				t.Fatal("the promotion was not interrupted")
			}
			time.Sleep(time.Second)
			x.Answers = nil
			x.RestartAgent(t)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, x := requiredOnX(t)
				lookAtHeartbeats(t, x)
				time.Sleep(time.Hour)
				w.Lock()
				w.Settle()
				w.Unlock()
				began, r := time.Now(), fromLeader
				tt.heartbeat(t, w)
				w.Hosts["p"].End(protecttest.GuestUUID)
				r.Quiet = tt.quiet
				if err := x.Secondaries.Promote(t.Context(), r, protecttest.Lease()); err != nil || x.QEMU().Run != "running" {
					t.Fatalf("%v: want the guest started", err)
				}
				if got := time.Since(began); got != tt.want {
					t.Errorf("started after %v, want %v", got, tt.want)
				}
			})
		})
	}
}

// The wait may outlast the leader's confirmation, although a slow clock says that it is valid. The guest starts only with a new one.
func TestATakeoverAsksTheLeaderAgain(t *testing.T) {
	for name, answer := range map[string]error{"still wanted": nil, "given up": protect.Refuse(ft.RefusedStaleTerm, "no failover is under way")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, x := requiredOnX(t)
				w.Hosts["p"].End(protecttest.GuestUUID)
				x.Secondaries.Wanted = func(context.Context, wire.SecondaryRef) (protect.Lease, error) { return protecttest.Lease(), answer }
				err := x.Secondaries.Promote(t.Context(), fromLeader, protect.LeaseUntil(time.Now().Add(time.Hour)))
				if runs := x.Described(t).State.Active(); !errors.Is(err, answer) || runs != (answer == nil) {
					t.Errorf("%v, started: %v", err, runs)
				}
			})
		})
	}
}

// Once a takeover has begun, the guest's old host gets neither a lease nor its replica back, and no write is confirmed.
func TestARevokedPrimaryGetsNoHeartbeatAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, x := requiredOnX(t)
		x.Fail["quit"] = errors.New("not now")
		if err := x.Secondaries.Promote(t.Context(), fromLeader, protecttest.Lease()); err == nil {
			t.Fatal("the promotion was not interrupted")
		}
		x.RestartAgent(t)
		for name, err := range map[string]error{
			"beat":    x.Secondaries.Heartbeat(t.Context(), fromPrimary),
			"reopen":  protecttest.Reconnect(t.Context(), w.Engine(t, "p")),
			"outdate": x.Secondaries.Outdate(t.Context(), fromPrimary),
			"drop":    x.Secondaries.Drop(t.Context(), fromPrimary),
		} {
			if refusalCode(err) != ft.RefusedNotSecondary {
				t.Errorf("%s: %v, want it refused as no replica", name, err)
			}
		}
		if w.Lock(); !w.Primary().Held() {
			t.Error("the guest's writes do not wait")
		}
		w.Unlock()

		// The leader gives the failover up.
		x.Secondaries.Record = func(context.Context, ft.LeaseHolder) (ft.FailoverRecord, error) {
			return ft.FailoverRecord{Pair: "web", UUID: protecttest.GuestUUID, Host: "p", OutdatedUpTo: 1}, nil
		}
		if err := x.Secondaries.Outdate(t.Context(), fromPrimary); err != nil {
			t.Errorf("outdate, when the ledger says that the guest serves on p: %v", err)
		}
	})
}

// A replica either declares itself outdated or takes over, never both, whatever libvirt remembers about it.
func TestRevokingAndSelfOutdatingExcludeEachOther(t *testing.T) {
	// powerCut returns a function that brings back the definition that a host has now.
	powerCut := func(t *testing.T, x *protecttest.Host) func() {
		t.Helper()
		doc, err := x.DomainXML(t.Context(), protecttest.GuestUUID)
		if err != nil {
			t.Fatal(err)
		}
		return func() {
			x.End(protecttest.GuestUUID)
			if err := x.Define(t.Context(), doc); err != nil || x.Metadata().State() != ft.ReplicaInSync {
				t.Fatalf("%v, %v: want a replica that seems in sync", err, x.Metadata().State())
			}
			x.RestartAgent(t)
		}
	}
	for _, then := range []string{"it runs", "its definition was not synced", "it is gone"} {
		t.Run("promoted, and "+then, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, x := requiredOnX(t)
				cut := powerCut(t, x)
				w.Hosts["p"].End(protecttest.GuestUUID)
				if err := x.Secondaries.Promote(t.Context(), fromLeader, protecttest.Lease()); err != nil {
					t.Fatal(err)
				}
				switch then {
				case "its definition was not synced":
					cut()
				case "it is gone":
					x.End(protecttest.GuestUUID)
					x.Remove(protecttest.GuestUUID)
				}
				for name, err := range map[string]error{
					"beat":    x.Secondaries.Heartbeat(t.Context(), fromPrimary),
					"reopen":  x.Secondaries.Reopen(t.Context(), wire.ReopenRequest{SecondaryRef: fromPrimary}),
					"outdate": x.Secondaries.Outdate(t.Context(), fromPrimary),
					"drop":    x.Secondaries.Drop(t.Context(), fromPrimary),
				} {
					if code := refusalCode(err); code == "" || code == ft.RefusedOutdated {
						t.Errorf("%s: %v, want a refusal that lets nobody write alone", name, err)
					}
				}
			})
		})
	}
	t.Run("resigned, and its definition was not synced", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, x := requiredOnX(t)
			cut := powerCut(t, x)
			if err := x.Secondaries.Outdate(t.Context(), fromPrimary); err != nil {
				t.Fatal(err)
			}
			if err := x.Secondaries.Heartbeat(t.Context(), fromPrimary); refusalCode(err) != ft.RefusedOutdated {
				t.Errorf("beat: %v, want to hear that it has resigned", err)
			}
			cut()
			if err := x.Secondaries.Promote(t.Context(), fromLeader, protecttest.Lease()); refusalCode(err) != ft.RefusedOutdated || !x.Metadata().State().Outdated() {
				t.Errorf("promote: %v, with %v: want it outdated", err, x.Metadata().State())
			}
			last := fromLeader
			last.Outdated, last.Generation = 1, 101
			x.World.Hosts["p"].End(protecttest.GuestUUID)
			x.World.Wrong = func(*qemusim.QEMU, string) {} // it lacks writes
			if err := x.Secondaries.Promote(t.Context(), last, protecttest.Lease()); err != nil {
				t.Errorf("an operator's last resort: %v", err)
			}
		})
	})
}

// Only the primary's host gets a lease, for its own generation. It does not wait for other work on the replica.
func TestWhoGetsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, x := requiredOnX(t)
		protecttest.Occupy(t, x.Secondaries.Workers, worker.Replica)
		for name, change := range map[string]func(*wire.SecondaryRef){
			"another host":       func(r *wire.SecondaryRef) { r.By = "y" },
			"another generation": func(r *wire.SecondaryRef) { r.Generation = 2 },
			"another pair":       func(r *wire.SecondaryRef) { r.Pair = "db" },
			"another guest":      func(r *wire.SecondaryRef) { r.UUID = "u-2" },
		} {
			r := fromPrimary
			change(&r)
			if code := refusalCode(x.Secondaries.Heartbeat(t.Context(), r)); code == "" || code == ft.RefusedOutdated {
				t.Errorf("%s: %q, want a refusal that lets nobody write alone", name, code)
			}
		}
		if err := x.Secondaries.Heartbeat(t.Context(), fromPrimary); err != nil {
			t.Error(err)
		}
	})
}

// A relay that has crashed gets its replica back, at whichever command the replica's agent was stopped before.
func TestReopen(t *testing.T) {
	for n, more := 0, true; more; n++ {
		synctest.Test(t, func(t *testing.T) {
			w, x := requiredOnX(t)
			w.Hosts["p"].Relay().Restart(false)
			q, i, name := x.QEMU(), 0, ""
			q.Before = protecttest.Breaking(q, n, false, nil, &i, &name)
			_ = w.Engine(t, "p").Reopen(t.Context(), protecttest.GuestUUID, 1) // the next call must repair what this one leaves behind
			more, q.Before, q.Fail = i > n, nil, map[string]string{}
			x.RestartAgent(t)
			if err := protecttest.Reconnect(t.Context(), w.Engine(t, "p")); err != nil || x.QEMU() != q {
				t.Fatalf("after %s has failed: %v; the same process: %v", name, err, x.QEMU() == q)
			}
			wantMirror(t, w, "x", 1, "after "+name+" has failed")
			if w.Lock(); w.Primary().Held() {
				t.Errorf("after %s has failed, writes wait", name)
			}
			w.Unlock()
		})
	}
}

// A process that has ended in order is started again. One that has died may have lost writes that the next flush would cover.
func TestReopenWithoutAProcess(t *testing.T) {
	t.Run("ended in order", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := mirroredOnShared(t)
			x := w.Hosts["x"]
			x.Fail["start"], x.Fail["attach"] = errors.New("not now"), errors.New("not now")
			if err := switchOver(t.Context(), t, w, "p", "x"); err == nil || x.Described(t).State.Active() {
				t.Fatalf("%v: want the restart of the replica's process interrupted", err)
			}
			clear(x.Fail)
			if err := protecttest.Reconnect(t.Context(), w.Engine(t, "p")); err != nil {
				t.Fatal(err)
			}
			wantSwapped(t, w, "p", "x", 1, "started again")
		})
	})
	t.Run("died", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, x := requiredOnX(t)
			x.End(protecttest.GuestUUID)
			if err := protecttest.Reconnect(t.Context(), w.Engine(t, "p")); refusalCode(err) != ft.RefusedOutdated || x.Described(t).State.Active() {
				t.Errorf("%v, and it is %v: want it resigned, without a process", err, x.Described(t).State)
			}
			if err := x.Secondaries.Promote(t.Context(), fromLeader, protecttest.Lease()); refusalCode(err) != ft.RefusedOutdated {
				t.Errorf("promote: %v, want it outdated", err)
			}
		})
	})
}

// After a failover has read the description of a stopped replica, the owner defines the guest there and starts it. Its next
// process would never run if the failover gave it the definition of a replica.
func TestAFailoverKeepsTheDefinitionOfAGuestThatItsOwnerHasStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := protecttest.MirrorShapes["one disk"]
		w := withReplica(t, d)
		x := w.Hosts["x"]
		w.Hosts["p"].End(protecttest.GuestUUID)
		x.End(protecttest.GuestUUID)
		calls := 0
		x.Answers = func(ctx context.Context) error {
			if calls++; calls != 2 {
				return nil
			}
			return errors.Join(x.Define(ctx, d.Doc()), x.Start(ctx, protecttest.GuestUUID))
		}
		err := x.Secondaries.Promote(t.Context(), fromLeader, protecttest.Lease())
		if err == nil || x.QEMU() == nil || x.Dom().Config.Waits {
			t.Errorf("got the error %v and the definition %+v: want an error, and the owner's running guest", err, x.Dom().Config)
		}
	})
}
