package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// switchOver moves the guest from one host to another, where its replica is.
func switchOver(ctx context.Context, t *testing.T, w *protecttest.World, from, to ft.HostID) error {
	t.Helper()
	m := w.Hosts[from].Metadata()
	return w.Engine(t, from).Switch(ctx, protecttest.Lease(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: m.Replication.Generation, To: to})
}

// wantSwapped checks that the guest runs on one host, and that each write goes to the disks on the other.
func wantSwapped(t *testing.T, w *protecttest.World, at, copied ft.HostID, disks int, what string) {
	t.Helper()
	q, o := w.Hosts[at].QEMU(), w.Hosts[copied].QEMU()
	m, c := w.Hosts[at].Metadata(), w.Hosts[copied].Metadata()
	if q == nil || o == nil || m == nil || c == nil {
		t.Fatalf("%s: a half is missing: %v, %v", what, m, c)
	}
	if q.Run != "running" || o.Run == "running" || o.Run == "paused" || m.Role != ft.RolePrimary || c.Role != ft.RoleSecondary || m.Replication.Generation != c.Replication.Generation ||
		m.Replication.State != ft.ProtectionProtected || c.Replication.State != ft.ProtectionProtected || m.Replication.Peer.Host != copied || c.Replication.Peer.Host != at {
		t.Errorf("%s: %s has the guest %s, %+v %+v; %s its replica %s, %+v %+v", what, at, q.Run, m, m.Replication, copied, o.Run, c, c.Replication)
	}
	if !q.Writes(lun) && len(w.Hosts[at].Dom().Live.Shared) > 0 || o.Run == "postmigrate" && o.Writes(lun) {
		t.Errorf("%s: the disk on shared storage: written on %s: %v, on %s: %v", what, at, q.Writes(lun), copied, o.Writes(lun))
	}
	if all := written(q, disks); !slices.Equal(all, []int{m.Replication.Generation}) || !q.Replicated(o) {
		t.Errorf("%s: writes go to generations %v, to the replica on %s: %v", what, all, copied, q.Replicated(o))
	}
}

// wantDetached checks that the process which the guest has left on p has nothing to do with the relay there any more.
func wantDetached(t *testing.T, w *protecttest.World, what string) {
	t.Helper()
	if records, err := w.Hosts["p"].Relay().Guests(t.Context()); err != nil || len(records) > 0 || w.Primary().UsesRelay() {
		t.Errorf("%s: the relay on p has %+v, %v; the process there uses it: %v", what, records, err, w.Primary().UsesRelay())
	}
}

// A running guest moves to its replica, and back. The disks that it leaves become the replica, and it keeps its user's
// definition.
func TestSwitchover(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := protecttest.NewWorld(t, d), len(d.Disks)
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
					t.Fatal(err)
				}
				wantSwapped(t, w, "x", "p", disks, "there")
				wantDetached(t, w, "there")
				if _, known, err := datapath.Changed(t.Context(), protect.On(w.Hosts["x"].QEMU()), d.Disks, 1); err != nil || !known {
					t.Errorf("what changes there is not noted: %v", err)
				}
				def := *w.Hosts["x"].Dom().Config
				if def.Pair = nil; def.Doc() != withErrorPolicy(d).Doc() {
					t.Errorf("there its definition is %s, want %s", def.Doc(), withErrorPolicy(d).Doc())
				}
				if err := switchOver(t.Context(), t, w, "x", "p"); err != nil {
					t.Fatal(err)
				}
				wantSwapped(t, w, "p", "x", disks, "and back")
				if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
					t.Fatal(err)
				}
				wantSwapped(t, w, "x", "p", disks, "there again")
				w.Hosts["x"].End(protecttest.GuestUUID) // its host loses power
				r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: w.Hosts["p"].Metadata().Replication.Generation}
				if err := w.Hosts["p"].Secondaries.Promote(t.Context(), r, protecttest.Lease()); err != nil || w.Primary().Run != "running" {
					t.Fatalf("the disks that it had left do not start it: %v, %s", err, w.Primary().Run)
				}
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false); err != nil {
					t.Fatal(err)
				}
				wantMirror(t, w, "y", disks, "its replica moved")
			})
		})
	}
}

// The disks that a guest leaves are not used as a replica if one of its writes or flushes has failed there.
func TestSwitchoverFromADiskThatFails(t *testing.T) {
	t.Run("a write", func(t *testing.T) { switchOverAfterFailures(t, 1, 0) })
	t.Run("a flush", func(t *testing.T) { switchOverAfterFailures(t, 0, 1) })
}

func switchOverAfterFailures(t *testing.T, writes, flushes int64) {
	synctest.Test(t, func(t *testing.T) {
		d := protecttest.MirrorShapes["by vhost, several disks"]
		w := protecttest.NewWorld(t, d)
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.Primary().WritesFailed, w.Primary().FlushesFailed = writes, flushes
		if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
			t.Fatal(err)
		}
		q, m := w.Hosts["x"].QEMU(), w.Hosts["x"].Metadata()
		if q.Run != "running" || m.Role != ft.RolePrimary || m.Replication.State != ft.ProtectionUnprotected || len(written(q, len(d.Disks))) > 0 {
			t.Errorf("the guest is %s, %+v %+v, with replicas %v: want it alone", q.Run, m, m.Replication, written(q, len(d.Disks)))
		}
		r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: w.Hosts["p"].Metadata().Replication.Generation}
		if err := w.Hosts["p"].Secondaries.Promote(t.Context(), r, protecttest.Lease()); err == nil {
			t.Error("the disks that have failed start the guest")
		}
	})
}

// Whichever command of QEMU or call of the relay fails on either host, or is the last before the agent is stopped: the guest never runs twice, never
// writes without a replica that could be started, and serves in the end.
func TestASwitchoverMayFailAnywhere(t *testing.T) {
	tier.Long(t)
	for _, name := range []string{"by vhost, several disks", "by the I/O thread of a SCSI controller"} {
		t.Run(name, func(t *testing.T) { aSwitchMayFailAnywhere(t, protecttest.MirrorShapes[name]) })
	}
	t.Run("one of two disks is on shared storage", func(t *testing.T) { aSwitchMayFailAnywhere(t, onShared(1)) })
}

func aSwitchMayFailAnywhere(t *testing.T, d qemusim.Definition) {
	t.Helper()
	disks := len(d.Disks)
	for _, where := range []ft.HostID{"p", "x"} {
		for _, stopped := range []bool{false, true} {
			for n, more := 0, true; more; n++ {
				synctest.Test(t, func(t *testing.T) {
					w := protecttest.NewWorld(t, d)
					w.Shared = map[string]bool{lunImage: true}
					if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
						t.Fatal(err)
					}
					ctx, kill := context.WithCancel(t.Context())
					defer kill()
					i, name := 0, ""
					what := func() string { return fmt.Sprintf("on %s, stopped %v, command %d (%s)", where, stopped, n, name) }
					q := w.Hosts[where].QEMU()
					breaks := protecttest.Breaking(q, n, stopped, kill, &i, &name)
					q.Before = func(command string) {
						if runs := whereItRuns(w); len(runs) > 1 {
							t.Errorf("%s: before %s the guest runs on %v", what(), command, runs)
						}
						if command != "query-status" {
							breaks(command)
						}
					}
					r := w.Hosts[where].Relay()
					r.Answers = func(context.Context) error {
						if i++; i != n+1 {
							return nil
						}
						if name = "a call of the relay"; stopped {
							kill()
							return nil
						}
						return errors.New("no, for once")
					}
					err := switchOver(ctx, t, w, "p", "x")
					more, q.Before, q.Fail, r.Answers = i > n, nil, map[string]string{}, nil
					if err == nil {
						wantSwapped(t, w, "x", "p", disks, what())
						if err := w.Engine(t, "x").Update(t.Context(), protecttest.Lease(), protecttest.GuestUUID); err != nil {
							t.Errorf("%s: the next update: %v", what(), err)
						}
						wantDetached(t, w, what())
						return
					}
					if no := new(ft.Refusal); errors.As(err, &no) {
						wantSwapped(t, w, "p", "x", disks, what()+": "+err.Error())
						if w.Hosts["x"].QEMU().Writes(lun) {
							t.Errorf("%s: the replica's process keeps the disk on shared storage", what())
						}
						return
					}
					if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
						t.Fatalf("%s: %v; asked again: %v", what(), name, err)
					}
					wantSwapped(t, w, "x", "p", disks, what()+", asked again")
				})
			}
		}
	}
}

// From some command on, a QEMU refuses everything for half a minute. A switchover that is refused then has left the guest here, as a
// primary. After any other error it is asked for again.
func TestAHostFailsDuringASwitchover(t *testing.T) {
	tier.Long(t)
	d := protecttest.MirrorShapes["by vhost, several disks"]
	for name, where := range map[string]ft.HostID{"the guest's": "p", "the replica's": "x", "the guest's, and the replica's process has lost the memory": "p"} {
		for n, more := 0, true; more; n++ {
			synctest.Test(t, func(t *testing.T) {
				w, forgets := protecttest.NewWorld(t, d), strings.Contains(name, "lost")
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				q, i, until := w.Hosts[where].QEMU(), 0, time.Time{}
				q.Before = func(command string) {
					if i++; i == n+1 {
						until = time.Now().Add(30 * time.Second)
					}
					if x := w.Hosts["x"].Dom().QEMU; forgets && x.Run == "paused" && w.Hosts["p"].Metadata().Role == ft.RoleSecondary {
						x.Run, forgets = "inmigrate", false
					}
					if delete(q.Fail, command); time.Now().Before(until) {
						q.Fail[command] = "not now"
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				err := switchOver(ctx, t, w, "p", "x")
				for more = i > n; ctx.Err() == nil; time.Sleep(time.Second) {
					if no := new(ft.Refusal); err == nil || errors.As(err, &no) {
						break
					}
					err = switchOver(ctx, t, w, "p", "x")
				}
				m := w.Hosts["p"].Metadata()
				switch no := new(ft.Refusal); {
				case err == nil:
					wantSwapped(t, w, "x", "p", len(d.Disks), fmt.Sprintf("%s QEMU, from command %d on", name, n))
				case !errors.As(err, &no):
					t.Errorf("%s QEMU, from command %d on: asked again and again: %v", name, n, err)
				case m.Role != ft.RolePrimary || m.Replication.State == ft.ProtectionProtected && w.Primary().Run != "running":
					t.Errorf("%s QEMU, from command %d on: %v: the guest is %s here, as a %v", name, n, err, w.Primary().Run, m.Role)
				}
			})
		}
	}
}

// A guest does not move to a replica that may lack one of its writes, whether that was known before or happens on the way.
func TestSwitchoverToAReplicaThatLacksAWrite(t *testing.T) {
	for _, before := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := protecttest.MirrorShapes["by vhost, several disks"]
			w := protecttest.NewWorld(t, d)
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			q, fails := w.Primary(), func() { w.Hosts["x"].Dom().QEMU.DiskError = "Input/output error" }
			if before {
				fails()
			}
			q.Before = func(command string) {
				if command == "migrate" {
					fails()
				}
			}
			err := switchOver(t.Context(), t, w, "p", "x")
			if !before { // QEMU waits for the write until the replica has declared itself outdated
				if refusalCode(err) != "" || !q.Blocked() {
					t.Fatalf("%v: want the outcome unknown while QEMU does not answer", err)
				}
				if err := errors.Join(w.OutdateSecondary(t.Context(), "x", fromPrimary), w.Hosts["p"].Relay().Drop(t.Context(), protecttest.GuestUUID, 1)); err != nil {
					t.Fatal(err)
				}
				err = switchOver(t.Context(), t, w, "p", "x")
			}
			if no := new(ft.Refusal); !errors.As(err, &no) || q.Run != "running" || w.Hosts["p"].Metadata().Role != ft.RolePrimary {
				t.Errorf("known before: %v: %v, and the guest is %s here", before, err, q.Run)
			}
		})
	}
}

// The replica's host dies while the memory is sent. The guest's writes wait until the leader hears the refusal, so nobody waits for that host.
func TestTheTargetDiesDuringASwitchover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, e, r := switching(t)
		q := w.Primary()
		q.Before = func(command string) {
			if command == "migrate" {
				w.Hosts["x"].Dom().QEMU.Hangs = true
				e.Receive = func(context.Context, ft.HostID, wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
					t.Error("the host that is lost is asked")
					return wire.SwitchoverTarget{}, errors.New("no answer in time")
				}
			}
		}
		q.Rest = time.Hour
		if err := e.Switch(t.Context(), protecttest.Lease(), r); refusalCode(err) != ft.RefusedMechanism || q.Run != "running" {
			t.Errorf("%v, and the guest is %s: want it to stay", err, q.Run)
		}
	})
}

// The guest's new host dies as it arrives. The process that it has left does not wait for that host when it ends.
func TestAGuestIsStartedWhereItHasJustLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, e, r := switching(t)
		p, receive := w.Hosts["p"], e.Receive
		e.Receive = func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
			if a.Back == nil {
				return receive(ctx, at, a)
			}
			w.Hosts["x"].End(protecttest.GuestUUID)
			w.Silent = map[ft.HostID]bool{"x": true}
			return wire.SwitchoverTarget{}, errors.New("no answer in time")
		}
		if err := e.Switch(t.Context(), protecttest.Lease(), r); err == nil || refusalCode(err) != "" {
			t.Fatalf("%v, want the outcome unknown", err)
		}
		p.Relay().Calls = nil
		if err := p.Secondaries.Promote(t.Context(), fromLeader, protecttest.Lease()); err != nil || p.QEMU().Run != "running" {
			t.Fatalf("%v: want it started", err)
		}
		if got, want := p.Relay().Calls, []string{"Drop 1", "Detach"}; !slices.Equal(got, want) {
			t.Errorf("the relay was told %v, want %v", got, want)
		}
	})
}

// An outgoing connection has taken the port for the guest's memory.
func TestSwitchoverToAPortThatIsTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, x := requiredOnX(t)
		taken := x.Metadata().Replication.Ports.Migrate
		x.QEMU().Fail["migrate-incoming"] = "Failed to bind socket: Address already in use"
		q := w.Primary()
		if err := switchOver(t.Context(), t, w, "p", "x"); err != nil {
			t.Fatal(err)
		}
		wantSwapped(t, w, "x", "p", 1, "on another port")
		if slices.ContainsFunc(q.Said, func(s string) bool {
			return strings.HasSuffix(s, fmt.Sprint(":", taken)) && strings.HasPrefix(s, "migrate ")
		}) {
			t.Errorf("the memory was sent to the port %d: %v", taken, q.Said)
		}
	})
}

// whereItRuns lists the hosts on which the guest runs. The world must be locked.
func whereItRuns(w *protecttest.World) (all []ft.HostID) {
	for _, at := range []ft.HostID{"p", "x", "y"} {
		if d := w.Hosts[at].Dom(); d != nil && d.QEMU != nil && d.QEMU.Run == "running" {
			all = append(all, at)
		}
	}
	return all
}

// If the process of a replica has ended by itself, the replica may lack acknowledged writes. So the guest leaves it, and it gets
// what has changed.
func TestAReplicaWhoseProcessHasEnded(t *testing.T) {
	for name, switched := range map[string]bool{"the guest's host notices": false, "a switchover was tried": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, e, r := switching(t)
				d := w.Hosts["p"].Dom().Live
				w.Hosts["x"].End(protecttest.GuestUUID)
				if switched {
					if no := new(ft.Refusal); !errors.As(e.Switch(t.Context(), protecttest.Lease(), r), &no) || w.Primary().Run != "running" {
						t.Errorf("%+v, the guest is %s: want it refused to move to that replica", no, w.Primary().Run)
					}
				}
				_ = protecttest.Reconnect(t.Context(), e) // the metadata show the answer
				watchAWhileWith(t, w, e)
				if m := w.Hosts["p"].Metadata().Replication; !w.Hosts["x"].Metadata().Replication.Outdated || m.State != ft.ProtectionUnprotected || m.Suspended == nil || !m.Suspended.Over(time.Now()) || w.Primary().Run != "running" {
					t.Fatalf("%+v, the guest is %s: want it alone, and the leader to bring the replica up to date", m, w.Primary().Run)
				}
				w.Primary().Said = nil
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				watchAWhile(t, w)
				wantMirror(t, w, "x", len(d.Disks), "brought up to date")
				if sentInFull(w) {
					t.Error("the disks are copied in full, not what has changed")
				}
			})
		})
	}
}

// The process of a replica that does not listen is restarted, with its disks as they are.
func TestAReplicaIsStartedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := protecttest.MirrorShapes["by vhost, several disks"]
		w := protecttest.NewWorld(t, d)
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		x := w.Hosts["x"]
		images, before := maps.Clone(x.Images), x.QEMU()
		before.Fail["block-export-add"] = "no"
		if err := errors.Join(w.Engine(t, "p").Update(t.Context(), protecttest.Lease(), protecttest.GuestUUID), protecttest.Reconnect(t.Context(), w.Engine(t, "p"))); err != nil {
			t.Fatal(err)
		}
		wantMirror(t, w, "x", len(d.Disks), "renewed")
		if x.QEMU() == before || !w.Primary().Replicated(x.QEMU()) || !maps.Equal(images, x.Images) || slices.ContainsFunc(x.Calls, func(c string) bool { return strings.HasPrefix(c, "delete") }) {
			t.Errorf("want another process with the same replica: %v", x.Calls)
		}
	})
}

// Nothing is left of a process's time as a replica when its guest is unprotected.
func TestAGuestThatHasSwitchedOverBecomesOrdinary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["by vhost, several disks"])
		mustOrder(t, w, "", "x")
		if err := errors.Join(switchOver(t.Context(), t, w, "p", "x"), switchOver(t.Context(), t, w, "x", "p")); err != nil {
			t.Fatal(err)
		}
		mustOrder(t, w, "x", "")
		wantOrdinary(t, w, "unprotected")
	})
}
