package mirror_test

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/trim"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// settleTime is how long the agents may take to follow up on a change that has no event.
const settleTime = worker.SweepEvery + 15*time.Second

// withMedium is a world whose guest has an ISO in its drive, and whose agents on p and x run all their routines.
type withMedium struct {
	*protecttest.World
	t     *testing.T
	p, x  *protecttest.Host
	agent *protecttest.Agent // the agent on p
	// isPeerSilent makes the agents fail to describe their guests to each other.
	isPeerSilent atomic.Bool
	// ignoresEmptyDrives makes lookUpsIn leave out the processes that do not have the medium open.
	ignoresEmptyDrives bool
}

func newWithMedium(t *testing.T, isCached bool) *withMedium {
	t.Helper()
	d := withMedia(ft.Medium{Target: "hdc", Path: installerImage, Drive: true})
	d.Discards = true
	w := &withMedium{World: protecttest.NewWorld(t, d), t: t}
	w.p, w.x = w.Hosts["p"], w.Hosts["x"]
	w.KeepsRecords = true
	for _, h := range w.Hosts {
		h.Files[installerImage] = qemusim.Large
		if !isCached {
			h.MountUncached(installerImage)
		}
		h.RestartAgent(t)
	}
	return w
}

// start runs the agents until the guest has settled.
func (w *withMedium) start() {
	for _, h := range []*protecttest.Host{w.x, w.p} {
		a := h.RestartAgent(w.t)
		a.Replica = func(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error) {
			if w.isPeerSilent.Load() {
				return ft.Guest{}, context.DeadlineExceeded
			}
			g, err := w.Hosts[at].Guest(ctx, uuid)
			g.Health = &ft.ReplicationHealth{Protection: ft.ProtectionProtected}
			return g, err
		}
		a.Logs.Default = func() ft.LogMode { return ft.LogAlways }
		a.DialMap = func(context.Context, int, string, string) (trim.Map, error) {
			return flushedExport{flush: func() {}}, nil
		}
		w.t.Cleanup(clock.Go(w.t.Context(), func(ctx context.Context) { _ = a.Run(ctx) }))
		w.t.Cleanup(clock.Go(w.t.Context(), func(ctx context.Context) { _ = a.WatchLogs(ctx) }))
		w.agent = a
	}
	time.Sleep(settleTime)
}

// lookUpsIn counts the queries that make a QEMU look up its images in the coming period, by the functions that send them.
func (w *withMedium) lookUpsIn(period time.Duration) map[string]int {
	senders := map[string]int{}
	w.beforeEachCommand(func(command string) {
		if qmp.LooksUpEveryImage(command) {
			senders[callers()]++
		}
	})
	time.Sleep(period)
	w.beforeEachCommand(nil)
	return senders
}

func (w *withMedium) beforeEachCommand(do func(command string)) {
	w.Lock()
	defer w.Unlock()
	for _, h := range w.Hosts {
		if h.Dom() == nil || h.QEMU() == nil {
			continue
		}
		if !w.ignoresEmptyDrives || hasInstaller(h) {
			h.QEMU().Before = do
		}
	}
}

// callers names the functions of the agent that are on the stack.
func callers() string {
	stack := make([]uintptr, 64)
	frames := runtime.CallersFrames(stack[:runtime.Callers(4, stack)])
	var names []string
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if strings.Contains(frame.Function, "/host/protect/") {
			names = append(names, frame.Function[strings.LastIndex(frame.Function, ".")+1:])
		}
	}
	return strings.Join(names, " < ")
}

func (w *withMedium) health() ft.ReplicationHealth {
	h, _ := w.agent.Health(protecttest.GuestUUID)
	return h
}

func (w *withMedium) mirror() {
	mustOrder(w.t, w.World, "", "x")
	keepConnected(w.t, w.World)
	w.start()
}

func (w *withMedium) outdateReplica() {
	w.agent.Outdate(protecttest.GuestUUID, 1)
	time.Sleep(settleTime)
}

func TestNoTimerMakesQEMULookUpAnUncachedMedium(t *testing.T) {
	tier.Check(t)
	isProtected := func(w *withMedium) bool { return w.health().Protection == ft.ProtectionProtected }
	for name, tt := range map[string]struct {
		prepare   func(*withMedium)
		isInState func(*withMedium) bool
	}{
		"quorum": {(*withMedium).mirror, func(w *withMedium) bool {
			return isProtected(w) && w.health().Method == ft.MethodQuorum && w.health().Log.Off == ""
		}},
		"the activity log has failed": {
			func(w *withMedium) {
				w.mirror()
				w.Lock()
				w.p.Relay().FailLogDisk(true)
				w.Unlock()
				time.Sleep(settleTime)
			},
			func(w *withMedium) bool { return isProtected(w) && strings.Contains(w.health().Log.Off, "drive hdc") },
		},
		"outdated replica": {
			func(w *withMedium) { w.mirror(); w.outdateReplica() },
			func(w *withMedium) bool { return w.p.Metadata().State().Standalone() && w.health().Tracked },
		},
		"relay down": {
			func(w *withMedium) {
				w.mirror()
				w.Lock()
				w.p.Relay().Stop(true)
				w.Unlock()
				time.Sleep(settleTime)
			},
			func(w *withMedium) bool { return w.health().RelayDown },
		},
		"the replica's host does not answer": {
			func(w *withMedium) { w.mirror(); w.isPeerSilent.Store(true) },
			isProtected,
		},
		"COLO": {
			func(w *withMedium) {
				if _, err := w.Execute(w.t.Context(), w.t, protecttest.COLOOrder("", "x"), false); err != nil {
					w.t.Fatal(err)
				}
				w.start()
			},
			func(w *withMedium) bool {
				return w.Primary().Mode == qmp.COLOPrimary && w.x.QEMU().Mode == qmp.COLOSecondary
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWithMedium(t, false)
				w.ignoresEmptyDrives = true
				tt.prepare(w)
				for sender, count := range w.lookUpsIn(20 * time.Minute) {
					t.Errorf("%d queries from %s", count, sender)
				}
				if !tt.isInState(w) {
					t.Errorf("the guest is in another state: %+v, %+v", w.health().Log, w.health())
				}
			})
		})
	}
}

// The simulated QEMU has no mirror job. The job differs from a quorum in that the probe checks the process every few seconds.
func TestTheLayoutsOfAMirrorJobAreReadOnlyAfterAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWithMedium(t, false)
		mustOrder(t, w.World, "", "x")
		agent, lookUps := w.p.RestartAgent(t), 0
		session, err := w.p.OpenSession(t.Context(), protecttest.GuestUUID)
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		pollFor := func(period time.Duration) (files []string) {
			w.Primary().Before = func(command string) {
				if qmp.LooksUpEveryImage(command) {
					lookUps++
				}
			}
			for began := time.Now(); time.Since(began) < period; time.Sleep(protect.WatchEvery) {
				if files, err = agent.PollFacts(t.Context(), protect.On(session), protecttest.GuestUUID, ft.MethodJob); err != nil {
					t.Fatal(err)
				}
			}
			return files
		}
		if files := pollFor(20 * time.Minute); lookUps != 1 || !slices.Equal(files, []string{protecttest.WebImage}) {
			t.Errorf("%d queries have found the files %q, want one query and the image", lookUps, files)
		}
		if err := protect.On(session).BlockdevAdd(t.Context(), qmp.Null{Name: "another", Bytes: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		if pollFor(time.Minute); lookUps != 2 {
			t.Errorf("%d queries after the graph has changed, want 2", lookUps)
		}
	})
}

// sentBy reports whether a function is among the senders of queries.
func sentBy(senders map[string]int, function string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(senders)), func(stack string) bool { return strings.Contains(stack, function) })
}

func TestUpkeepContinuesWithACachedMedium(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWithMedium(t, true)
		w.mirror()
		senders := w.lookUpsIn(time.Minute)
		for _, function := range []string{"NextPeriod", "BeginRotation", "BeginPeriods"} {
			if !sentBy(senders, function) {
				t.Errorf("%s does not run", function)
			}
		}
	})
}

// The process of the replica keeps the medium open until it is restarted.
func TestUpkeepResumesAfterAnEject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWithMedium(t, false)
		w.mirror()
		w.Lock()
		for _, d := range []*qemusim.Definition{w.p.Dom().Live, w.p.Dom().Config} {
			d.Media = []ft.Medium{{Target: "hdc", Drive: true}}
		}
		w.Unlock()
		time.Sleep(settleTime)
		senders := w.lookUpsIn(time.Minute)
		for _, function := range []string{"NextPeriod", "BeginRotation"} {
			if !sentBy(senders, function) {
				t.Errorf("%s does not run", function)
			}
		}
	})
}

func TestSuspendedTrimsLeaveNoBitmaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWithMedium(t, true)
		w.mirror()
		session, err := w.p.OpenSession(t.Context(), protecttest.GuestUUID)
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		trimBitmaps := func() (names []string) {
			nodes, err := protect.On(session).QueryNamedBlockNodes(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range nodes {
				for _, b := range n.Bitmaps {
					if strings.HasPrefix(b.Name, "touched") || strings.HasPrefix(b.Name, "written") {
						names = append(names, b.Name)
					}
				}
			}
			return names
		}
		if trimBitmaps() == nil {
			t.Fatal("the discards are not being recorded")
		}
		w.Lock()
		w.p.MountUncached(installerImage)
		w.Unlock()
		time.Sleep(time.Minute)
		if left := trimBitmaps(); left != nil {
			t.Errorf("QEMU still has the bitmaps %q", left)
		}
	})
}
