package mirror_test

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
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// added is a disk that is attached to a running guest.
var added = ft.DiskSpec{Target: "vdb", Device: "virtio-disk7", Image: "/images/web-new.qcow2", Format: "qcow2"}

// withCopy returns a mirrored guest with a replica on x, whose process may be restarted.
func withCopy(t *testing.T, d qemusim.Definition) *protecttest.World {
	t.Helper()
	w := withReplica(t, d)
	w.Asked = nil
	keepConnected(t, w)
	return w
}

// update runs the periodic update, each time with a new agent, and returns the last error.
func update(ctx context.Context, t *testing.T, w *protecttest.World, times int) (err error) {
	t.Helper()
	for range times {
		err = w.Engine(t, "p").Update(ctx, protecttest.Lease(), protecttest.GuestUUID)
	}
	return err
}

// healthAfterUpdates lets the guest's host keep its replica up to date for a while, and returns the last health.
func healthAfterUpdates(t *testing.T, w *protecttest.World, e *protecttest.Agent) ft.ReplicationHealth {
	t.Helper()
	if e == nil { // then it only watches
		e = w.Engine(t, "p")
		protecttest.Occupy(t, e.Workers, worker.Command)
	}
	watch := e.Watching(protecttest.Watch{Drop: func(ft.PairMetadata) error { return errors.New("nobody leaves a replica that is well") }})
	ctx, cancel := context.WithTimeout(t.Context(), 4*mirror.UpdateEvery+5*time.Second)
	defer cancel()
	done := make(chan error)
	go func() { done <- watch.Run(ctx) }()
	time.Sleep(4*mirror.UpdateEvery + 4*time.Second)
	h, _ := watch.Health(protecttest.GuestUUID)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return h
}

// A disk that is attached to a mirrored guest is reported, and then copied, too, while the other disks keep their replica.
func TestADiskIsAttached(t *testing.T) {
	tier.Check(t)
	for name, d := range protecttest.MirrorShapes {
		for place := range len(d.Disks) + 1 {
			t.Run(fmt.Sprint(name, ", as number ", place), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, disks := withCopy(t, d), len(d.Disks)
					p, x := w.Hosts["p"], w.Hosts["x"]
					p.Attach(protecttest.GuestUUID, added, place)
					if h := healthAfterUpdates(t, w, nil); h.Protection != ft.ProtectionDegraded || !strings.Contains(h.Reason, "vdb") {
						t.Errorf("%v, %q: want it degraded, with the name of the disk", h.Protection, h.Reason)
					}
					w.Primary().Before = func(command string) {
						if w.Primary().Run == "running" && len(written(w.Primary(), disks)) == 0 {
							t.Errorf("before %s: the other disks have no replica", command)
						}
					}
					if h := healthAfterUpdates(t, w, w.Engine(t, "p")); h.Protection != ft.ProtectionProtected {
						t.Errorf("%v, %q: want it protected", h.Protection, h.Reason)
					}
					w.Primary().Before = nil
					wantMirror(t, w, "x", disks+1, "with the new disk")
					if m := p.Metadata().Replication; m.Generation != 1 || m.Copied() != disks+1 {
						t.Errorf("%+v: want the same replica, with one disk more", m)
					}
					for _, to := range []ft.HostID{"y", "x"} {
						if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder(p.Metadata().Replication.Peer.Host, to), false); err != nil {
							t.Fatal(err)
						}
						wantMirror(t, w, to, disks+1, "moved")
					}
					p.End(protecttest.GuestUUID)
					if err := x.Secondaries.Promote(t.Context(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 3}, protecttest.Lease()); err != nil {
						t.Fatal(err)
					}
					if def := x.Dom().Live; x.QEMU().Run != "running" || !slices.Contains(def.Disks, added) {
						t.Errorf("it is started with %+v: want the new disk, too", def.Disks)
					}
				})
			})
		}
	}
}

// misleadingReplica returns why a takeover on x would go wrong: it would miss writes of the guest, or have a disk that is not complete.
// The world must be locked.
func misleadingReplica(w *protecttest.World, disks int) string {
	if s := staleReplica(w, disks); s != "" {
		return "a stale replica could be started: " + s
	}
	q, x := w.Primary(), w.Hosts["x"].Dom()
	if q == nil || x == nil || x.Config == nil || x.Config.Back == nil || x.Metadata().Replication.State != ft.ProtectionProtected || x.Metadata().Replication.Outdated || x.Metadata().Replication.Generation <= w.Over {
		return ""
	}
	home, err := qemusim.Read(x.Config.Back.Definition)
	if err != nil {
		return err.Error()
	}
	if slices.ContainsFunc(home.Disks, func(k ft.DiskSpec) bool { return k.Target == added.Target }) && !slices.Contains(written(q, disks+1), x.Metadata().Replication.Generation) {
		return "it would start with a new disk that is not complete"
	}
	return ""
}

// Whichever command fails, or is the last before the agent is stopped, while a new disk is copied or the replica moves: the
// old replica stays good, and in the end all disks are copied.
func TestADiskIsAttachedAndSomethingFails(t *testing.T) {
	tier.Long(t)
	const disks = 2
	for _, tt := range []struct {
		to      ft.HostID // x: the new disk joins the replica there
		updates int       // how far that gets before
	}{{"x", 2}, {"y", 0}, {"y", 1}, {"", 1}} {
		t.Run(fmt.Sprintf("to %q after %d updates", tt.to, tt.updates), func(t *testing.T) {
			withEachFault(t, func(t *testing.T, f *fault) {
				w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", disks, 1))
				w.Hosts["p"].Attach(protecttest.GuestUUID, added, 1)
				ctx := f.arm(t, w, func() string { return misleadingReplica(w, disks) })
				err := update(ctx, t, w, tt.updates)
				if tt.to != "x" {
					_, err = w.Execute(ctx, t, protecttest.MirrorOrder("x", tt.to), false)
					f.disarm()
					finish(t, w, f, err, "x", tt.to, disks+1)
					return
				}
				f.disarm()
				if err2 := update(t.Context(), t, w, 3); err2 != nil {
					t.Errorf("%v: %v; then: %v", f, err, err2)
				}
				wantMirror(t, w, "x", disks+1, f.String())
				if m := w.Hosts["x"].Metadata().Replication; m.Generation != 1 || m.Copied() != disks+1 {
					t.Errorf("%v: %+v: want the same replica, with one disk more", f, m)
				}
			})
		})
	}
}

// A new disk is exchanged for another of the same name while it is copied. The replica gets all of the second one.
func TestANewDiskIsExchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withCopy(t, protecttest.MirrorShapes["one disk"])
		p := w.Hosts["p"]
		p.Attach(protecttest.GuestUUID, added, 1)
		if err := update(t.Context(), t, w, 1); err != nil {
			t.Fatal(err)
		}
		p.Detach(protecttest.GuestUUID, added.Target)
		p.Attach(protecttest.GuestUUID, added, 1)
		w.Primary().Said, p.Relay().Calls = nil, nil
		if err := update(t.Context(), t, w, 2); err != nil || !sentInFull(w) {
			t.Fatalf("%v, copied again: %v", err, sentInFull(w))
		}
		if want := []string{"Attach", "Attach", "Extend 1", "Latch 1", "Confirm 1"}; !slices.Equal(p.Relay().Calls, want) {
			t.Errorf("the relay got %q, want %q: it must forget what the guest has written to the first disk", p.Relay().Calls, want)
		}
		wantMirror(t, w, "x", 2, "with the second disk")
	})
}

// What a user changes in a guest's definition reaches its replica. The process of the replica is restarted only for other
// devices.
func TestADefinitionChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1))
		p, x, e := w.Hosts["p"], w.Hosts["x"], w.Engine(t, "p")
		update := func() {
			t.Helper()
			if err := e.Update(t.Context(), protecttest.Lease(), protecttest.GuestUUID); err != nil {
				t.Fatal(err)
			}
			wantMirror(t, w, "x", 2, "updated")
		}
		update()
		process := x.QEMU()
		p.Dom().Config.Other = "8 GiB"
		update()
		if x.QEMU() != process {
			t.Error("the process of the replica was restarted for a change that it does not have")
		}
		asked := len(w.Asked)
		update()
		if len(w.Asked) > asked {
			t.Errorf("%v: want nobody asked without a change", w.Asked[asked:])
		}
		nic := p.Dom().Live.NICs[0]
		nic.NetDev = "hostnet1"
		for _, d := range []*qemusim.Definition{p.Dom().Config, p.Dom().Live} {
			d.NICs = append(slices.Clone(d.NICs), nic)
		}
		update()
		if x.QEMU() == process || len(x.Dom().Live.NICs) != 2 {
			t.Errorf("the process of the replica has %+v: want both interfaces", x.Dom().Live.NICs)
		}
		p.End(protecttest.GuestUUID)
		if err := x.Secondaries.Promote(t.Context(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}, protecttest.Lease()); err != nil {
			t.Fatal(err)
		}
		if def := x.Dom().Live; def.Other != "8 GiB" || len(def.NICs) != 2 {
			t.Errorf("it is started with %+v: want what its user has changed", def)
		}
	})
}

// If the host of a replica has no place for a new disk, or cannot start the process with it, the replica stays as good as it was,
// and the status says why.
func TestNoPlaceForANewDisk(t *testing.T) {
	full := errors.New("no space left on device")
	for name, call := range map[string]string{"no room": "create " + added.Image, "the process does not start": "start"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
				p, x := w.Hosts["p"], w.Hosts["x"]
				p.Attach(protecttest.GuestUUID, added, 1)
				x.Fail[call] = full
				if call == "start" { // only with the new disk
					x.Answers = func(context.Context) error {
						w.Lock()
						defer w.Unlock()
						if delete(x.Fail, call); len(x.Dom().Config.Disks) > 1 {
							x.Fail[call] = full
						}
						return nil
					}
				}
				h := healthAfterUpdates(t, w, w.Engine(t, "p"))
				if h.Protection != ft.ProtectionDegraded || !strings.Contains(h.Reason, "vdb") || !strings.Contains(h.Reason, full.Error()) {
					t.Errorf("%v, %q: want it degraded, with the disk and the reason", h.Protection, h.Reason)
				}
				wantMirror(t, w, "x", 1, name)
				if x.Images[added.Image] {
					t.Error("an image is left")
				}
				x.Answers = nil
				clear(x.Fail)
				if h := healthAfterUpdates(t, w, w.Engine(t, "p")); h.Protection != ft.ProtectionProtected {
					t.Errorf("%v, %q: want it protected", h.Protection, h.Reason)
				}
				wantMirror(t, w, "x", 2, "with room")
			})
		})
	}
}

// The limit for replicas holds for all disks of a guest together.
func TestBandwidthIsThatOfAllDisks(t *testing.T) {
	const limit = 400 << 20
	for _, resync := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.NewWorld(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 4, 1))
			if resync {
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				loseCopy(t, w)
			}
			q, most := w.Primary(), int64(0)
			q.Before = func(string) {
				sum := int64(0)
				for _, j := range q.Jobs {
					sum += j.Speed
				}
				most = max(most, sum)
			}
			e := w.Engine(t, "p")
			e.Settings.Bandwidth = limit
			if err := e.Execute(t.Context(), protecttest.Lease(), protecttest.MirrorOrder("", "x"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil }); err != nil {
				t.Fatal(err)
			}
			if most > limit || most < limit-4 {
				t.Errorf("resync %v: the jobs may send %d bytes per second together, want %d", resync, most, limit)
			}
		})
	}
}

// A disk that is detached from a mirrored guest is closed, so that others can use its image, and a takeover starts the guest
// without it. The other disks keep their replica.
func TestADiskIsDetached(t *testing.T) {
	for gone, target := range []string{"vda", "sdb", "sdc"} {
		for _, then := range []string{"it takes over", "it moves", "it ends", "it is suspended", "its process is restarted"} {
			t.Run(target+" is detached, "+then, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 3, 1))
					p, x, q := w.Hosts["p"], w.Hosts["x"], w.Primary()
					p.Detach(protecttest.GuestUUID, target)
					if h := healthAfterUpdates(t, w, w.Engine(t, "p")); h.Protection != ft.ProtectionProtected {
						t.Errorf("%v, %q: want it protected", h.Protection, h.Reason)
					}
					for _, node := range q.Nodes() {
						if node == datapath.Top(target) || node == fmt.Sprintf("libvirt-%d-storage", 3-gone) {
							t.Errorf("%s is still open", node)
						}
					}
					switch then {
					case "it takes over":
						p.End(protecttest.GuestUUID)
						if err := x.Secondaries.Promote(t.Context(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}, protecttest.Lease()); err != nil {
							t.Fatal(err)
						}
						if def := x.Dom().Live; x.QEMU().Run != "running" || len(def.Disks) != 2 {
							t.Errorf("it is started with %+v: want two disks", def.Disks)
						}
						return
					case "its process is restarted":
						if _, err := x.Secondaries.Restart(t.Context(), x.Described(t), true); err != nil {
							t.Fatal(err)
						}
						if time.Sleep(time.Second); len(x.Dom().Live.Disks) != 2 {
							t.Errorf("%+v: want the process without the disk", x.Dom().Live.Disks)
						}
					case "it is suspended":
						if err := suspendFor(t.Context(), t, w, time.Hour); err != nil {
							t.Fatal(err)
						}
						if err := suspendFor(t.Context(), t, w, 0); err != nil {
							t.Fatal(err)
						}
						if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
							t.Fatal(err)
						}
						wantMirror(t, w, "x", 2, then)
					}
					for _, to := range []ft.HostID{"y", "x", ""} {
						if then == "it ends" && to != "" {
							continue
						}
						if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder(p.Metadata().Replication.Peer.Host, to), false); err != nil {
							t.Fatal(err)
						}
						if to != "" {
							wantMirror(t, w, to, 2, "moved")
						}
					}
					if q.Run != "running" || slices.ContainsFunc(q.Drives(), func(d string) bool { return !protect.IsLibvirts(d) }) || p.Metadata() != nil {
						t.Errorf("the guest is %s on %v, %+v: want an ordinary one", q.Run, q.Drives(), p.Metadata())
					}
					for _, h := range []*protecttest.Host{x, w.Hosts["y"]} {
						if h.Dom() != nil || len(h.Images) > 0 {
							t.Errorf("%s has %v still", h.Name, h.Images)
						}
					}
				})
			})
		}
	}
}

// Whichever command fails, or is the last before the agent is stopped, after a disk was detached: no stale replica can be
// started, and the replica moves in the end.
func TestADiskIsDetachedAndSomethingFails(t *testing.T) {
	tier.Long(t)
	for updates, to := range []ft.HostID{"y", ""} {
		t.Run(fmt.Sprintf("to %q after %d updates", to, updates), func(t *testing.T) {
			withEachFault(t, func(t *testing.T, f *fault) {
				w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 3, 1))
				w.Hosts["p"].Detach(protecttest.GuestUUID, "sdb")
				ctx := f.arm(t, w, func() string { return staleReplica(w, 2) })
				_ = update(ctx, t, w, updates) // it is tried again
				_, err := w.Execute(ctx, t, protecttest.MirrorOrder("x", to), false)
				f.disarm()
				finish(t, w, f, err, "x", to, 2)
			})
		})
	}
}
