package protect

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

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// swap moves the guest from one host to another, where its copy is.
func (w *world) swap(ctx context.Context, t *testing.T, from, to ft.HostID) error {
	t.Helper()
	m := w.hosts[from].mark()
	return w.engine(t, from).Switch(ctx, wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: m.Replication.Generation, To: to})
}

// wantSwapped checks that the guest runs on one host, and that each write goes to the disks on the other.
func (w *world) wantSwapped(t *testing.T, at, copied ft.HostID, disks int, what string) {
	t.Helper()
	q, o := w.hosts[at].qemu(), w.hosts[copied].qemu()
	m, c := w.hosts[at].mark(), w.hosts[copied].mark()
	if q == nil || o == nil || m == nil || c == nil {
		t.Fatalf("%s: a half is missing: %v, %v", what, m, c)
	}
	if q.Run != "running" || o.Run == "running" || o.Run == "paused" || m.Role != ft.RolePrimary || c.Role != ft.RoleSecondary || m.Replication.Generation != c.Replication.Generation ||
		m.Replication.State != ft.ProtectionProtected || c.Replication.State != ft.ProtectionProtected || m.Replication.Peer.Host != copied || c.Replication.Peer.Host != at {
		t.Errorf("%s: %s has the guest %s, %+v %+v; %s its copy %s, %+v %+v", what, at, q.Run, m, m.Replication, copied, o.Run, c, c.Replication)
	}
	if !q.Writes(lun) && len(w.hosts[at].dom().Live.Shared) > 0 || o.Run == "postmigrate" && o.Writes(lun) {
		t.Errorf("%s: the disk on shared storage: written on %s: %v, on %s: %v", what, at, q.Writes(lun), copied, o.Writes(lun))
	}
	if all := written(q, disks); !slices.Equal(all, []int{m.Replication.Generation}) || !q.Replicated(o) {
		t.Errorf("%s: writes go to generations %v, to the copy on %s: %v", what, all, copied, q.Replicated(o))
	}
}

// A running guest moves to its copy, and back. The disks that it leaves become the copy, and it keeps its user's
// definition.
func TestSwitch(t *testing.T) {
	for name, d := range mirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := newWorld(t, d), len(d.Disks)
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				if err := w.swap(t.Context(), t, "p", "x"); err != nil {
					t.Fatal(err)
				}
				w.wantSwapped(t, "x", "p", disks, "there")
				l := Link{Generation: w.hosts["x"].mark().Replication.Generation, Disks: disks}
				if _, known, err := NewPrimary(w.hosts["x"].qemu()).changed(t.Context(), l); err != nil || !known {
					t.Errorf("what changes there is not noted: %v", err)
				}
				def := *w.hosts["x"].dom().Config
				if def.Pair = nil; def.Doc() != d.Doc() {
					t.Errorf("there its definition is %s, want %s", def.Doc(), d.Doc())
				}
				if err := w.swap(t.Context(), t, "x", "p"); err != nil {
					t.Fatal(err)
				}
				w.wantSwapped(t, "p", "x", disks, "and back")
				if err := w.swap(t.Context(), t, "p", "x"); err != nil {
					t.Fatal(err)
				}
				w.wantSwapped(t, "x", "p", disks, "there again")
				w.hosts["x"].End(guestUUID) // its host loses power
				r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: w.hosts["p"].mark().Replication.Generation}
				if err := w.hosts["p"].halves.Promote(t.Context(), r); err != nil || w.primary().Run != "running" {
					t.Fatalf("the disks that it had left do not start it: %v, %s", err, w.primary().Run)
				}
				if _, err := w.carry(t.Context(), t, mirrorOrder("x", "y"), false); err != nil {
					t.Fatal(err)
				}
				w.wantMirror(t, "y", disks, "its copy moved")
			})
		})
	}
}

// The disks that a guest leaves are not used as a copy if one of its writes has failed there.
func TestSwitchFromADiskThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := mirrorShapes["by vhost, several disks"]
		w := newWorld(t, d)
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.primary().WritesFailed = 1
		if err := w.swap(t.Context(), t, "p", "x"); err != nil {
			t.Fatal(err)
		}
		q, m := w.hosts["x"].qemu(), w.hosts["x"].mark()
		if q.Run != "running" || m.Role != ft.RolePrimary || m.Replication.State != ft.ProtectionUnprotected || len(written(q, len(d.Disks))) > 0 {
			t.Errorf("the guest is %s, %+v %+v, with copies %v: want it alone", q.Run, m, m.Replication, written(q, len(d.Disks)))
		}
		r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: w.hosts["p"].mark().Replication.Generation}
		if err := w.hosts["p"].halves.Promote(t.Context(), r); err == nil {
			t.Error("the disks that have failed start the guest")
		}
	})
}

// Whichever command fails on either host, or is the last before the agent is stopped: the guest never runs twice, never
// writes without a copy that could be started, and serves in the end.
//
//test:long
func TestASwitchMayFailAnywhere(t *testing.T) {
	for _, name := range []string{"by vhost, several disks", "by the I/O thread of a SCSI controller"} {
		t.Run(name, func(t *testing.T) { aSwitchMayFailAnywhere(t, mirrorShapes[name]) })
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
					w := newWorld(t, d)
					w.Shared = map[string]bool{lunImage: true}
					if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
						t.Fatal(err)
					}
					ctx, kill := context.WithCancel(t.Context())
					defer kill()
					i, name := 0, ""
					what := func() string { return fmt.Sprintf("on %s, stopped %v, command %d (%s)", where, stopped, n, name) }
					q := w.hosts[where].qemu()
					breaks := breaking(q, n, stopped, kill, &i, &name)
					q.Before = func(command string) {
						if runs := w.runs(); len(runs) > 1 {
							t.Errorf("%s: before %s the guest runs on %v", what(), command, runs)
						}
						if command != "query-status" {
							breaks(command)
						}
					}
					err := w.swap(ctx, t, "p", "x")
					more, q.Before, q.Fail = i > n, nil, map[string]string{}
					if err == nil {
						w.wantSwapped(t, "x", "p", disks, what())
						return
					}
					if no := new(ft.Refusal); errors.As(err, &no) {
						w.wantSwapped(t, "p", "x", disks, what()+": "+err.Error())
						if w.hosts["x"].qemu().Writes(lun) {
							t.Errorf("%s: the copy's process keeps the disk on shared storage", what())
						}
						return
					}
					if err := w.swap(t.Context(), t, "p", "x"); err != nil {
						t.Fatalf("%s: %v; asked again: %v", what(), name, err)
					}
					w.wantSwapped(t, "x", "p", disks, what()+", asked again")
				})
			}
		}
	}
}

// From some command on, a QEMU refuses everything for half a minute. A switch that is refused then has left the guest here, as a
// primary. After any other error it is asked for again.
//
//test:long
func TestAHostFailsDuringASwitch(t *testing.T) {
	d := mirrorShapes["by vhost, several disks"]
	for name, where := range map[string]ft.HostID{"the guest's": "p", "the copy's": "x", "the guest's, and the copy's process has lost the memory": "p"} {
		for n, more := 0, true; more; n++ {
			synctest.Test(t, func(t *testing.T) {
				w, forgets := newWorld(t, d), strings.Contains(name, "lost")
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				q, i, until := w.hosts[where].qemu(), 0, time.Time{}
				q.Before = func(command string) {
					if i++; i == n+1 {
						until = time.Now().Add(30 * time.Second)
					}
					if x := w.hosts["x"].dom().QEMU; forgets && x.Run == "paused" && w.hosts["p"].mark().Role == ft.RoleSecondary {
						x.Run, forgets = "inmigrate", false
					}
					if delete(q.Fail, command); time.Now().Before(until) {
						q.Fail[command] = "not now"
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				err := w.swap(ctx, t, "p", "x")
				for more = i > n; ctx.Err() == nil; time.Sleep(time.Second) {
					if no := new(ft.Refusal); err == nil || errors.As(err, &no) {
						break
					}
					err = w.swap(ctx, t, "p", "x")
				}
				m := w.hosts["p"].mark()
				switch no := new(ft.Refusal); {
				case err == nil:
					w.wantSwapped(t, "x", "p", len(d.Disks), fmt.Sprintf("%s QEMU, from command %d on", name, n))
				case !errors.As(err, &no):
					t.Errorf("%s QEMU, from command %d on: asked again and again: %v", name, n, err)
				case m.Role != ft.RolePrimary || m.Replication.State == ft.ProtectionProtected && w.primary().Run != "running":
					t.Errorf("%s QEMU, from command %d on: %v: the guest is %s here, as a %v", name, n, err, w.primary().Run, m.Role)
				}
			})
		}
	}
}

// A guest does not move to a copy that may lack one of its writes, whether that was known before or happens on the way.
func TestSwitchToACopyThatLacksAWrite(t *testing.T) {
	for _, before := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := mirrorShapes["by vhost, several disks"]
			w := newWorld(t, d)
			if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			q := w.primary()
			if before {
				w.lost = "writes to the secondary's disk fail"
			} else {
				q.Before = func(command string) {
					if command == "migrate" {
						q.Before = nil
						q.Emit("QUORUM_REPORT_BAD", `{"node-name":"nbd1","type":"write","error":"Input/output error"}`)
					}
				}
			}
			err := w.swap(t.Context(), t, "p", "x")
			if no := new(ft.Refusal); !errors.As(err, &no) || q.Run != "running" || w.hosts["p"].mark().Role != ft.RolePrimary {
				t.Errorf("known before: %v: %v, and the guest is %s here", before, err, q.Run)
			}
		})
	}
}

// runs lists the hosts on which the guest runs. The world must be locked.
func (w *world) runs() (all []ft.HostID) {
	for _, at := range []ft.HostID{"p", "x", "y"} {
		if d := w.hosts[at].dom(); d != nil && d.QEMU != nil && d.QEMU.Run == "running" {
			all = append(all, at)
		}
	}
	return all
}

// If the process of a copy has ended by itself, the copy may lack acknowledged writes. So the guest leaves it, and it gets
// what has changed.
func TestACopyWhoseProcessHasEnded(t *testing.T) {
	for name, switched := range map[string]bool{"the guest's host notices": false, "a switch was tried": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := mirrorShapes["by vhost, several disks"]
				w := newWorld(t, d)
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				w.hosts["x"].End(guestUUID)
				if switched {
					if no := new(ft.Refusal); !errors.As(w.swap(t.Context(), t, "p", "x"), &no) || w.primary().Run != "running" {
						t.Errorf("%+v, the guest is %s: want it refused to move to that copy", no, w.primary().Run)
					}
				}
				w.look(t)
				if m := w.hosts["p"].mark().Replication; !w.hosts["x"].mark().Replication.Outdated || m.State != ft.ProtectionUnprotected || m.Suspended == nil || !m.Suspended.Over(time.Now()) || w.primary().Run != "running" {
					t.Fatalf("%+v, the guest is %s: want it alone, and the leader to bring the copy up to date", m, w.primary().Run)
				}
				w.primary().Said = nil
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				w.look(t)
				w.wantMirror(t, "x", len(d.Disks), "brought up to date")
				if w.sends("blockdev-mirror") {
					t.Error("the disks are copied in full, not what has changed")
				}
			})
		})
	}
}

// The process of a copy that does not listen is restarted, with its disks as they are.
func TestACopyIsStartedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := mirrorShapes["by vhost, several disks"]
		w := newWorld(t, d)
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		x := w.hosts["x"]
		images, before := maps.Clone(x.Images), x.qemu()
		before.Fail["block-export-add"] = "no"
		if err := w.engine(t, "p").Renew(t.Context(), guestUUID); err != nil {
			t.Fatal(err)
		}
		w.wantMirror(t, "x", len(d.Disks), "renewed")
		if x.qemu() == before || !w.primary().Replicated(x.qemu()) || !maps.Equal(images, x.Images) || slices.ContainsFunc(x.Calls, func(c string) bool { return strings.HasPrefix(c, "delete") }) {
			t.Errorf("want another process with the same copy: %v", x.Calls)
		}
	})
}

// A restart of the copy's process is requested once, and not if a write has failed or the copy's host is silent.
func TestWhenACopyIsAskedFor(t *testing.T) {
	begin := time.Now()
	at := func(s int) time.Time { return begin.Add(time.Duration(s) * time.Second) }
	fresh := func() *Health {
		v := &Health{}
		v.Marked(ft.PairMark{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}})
		v.Poll(at(0), State{Run: "running", Running: true, Mode: "primary"})
		v.Closed(at(0), true)
		return v
	}
	v := fresh()
	if !v.Parted(at(1)) || v.Parted(at(2)) {
		t.Error("want it asked for once")
	}
	v.Renewed(at(3))
	if why := v.Lost(at(6), 0); why != "" {
		t.Errorf("the guest leaves the copy that was started anew: %s", why)
	}
	if v.Lost(at(8), 0) == "" {
		t.Error("the guest waits for a copy that does not come back")
	}
	v = fresh()
	v.Event(at(0), qmp.Event{Event: "QUORUM_REPORT_BAD", Data: []byte(`{"node-name":"nbd1","error":"Input/output error"}`)})
	if v.Parted(at(1)) {
		t.Error("a copy that lacks a write is asked for")
	}
	v = fresh()
	v.Closed(at(0), false)
	v.Hung(at(0), true)
	if v.Lost(at(1), 0) != "" || v.Lost(at(5), 0) == "" {
		t.Error("a copy whose process hangs: want it left after some seconds, since writes wait for it")
	}
	v = fresh()
	v.Silence(at(0), true)
	if v.Parted(at(1)) {
		t.Error("a copy on a silent host is asked for")
	}
	v = fresh()
	v.Poll(at(1), State{Run: "running", Running: true, Mode: "none"})
	if v.Parted(at(2)) {
		t.Error("the old copy of a guest that was restarted is asked for")
	}
}
