package mirror_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// outdatedOnX is a guest that has continued without its first replica, on x.
type outdatedOnX struct {
	*protecttest.World
	t       *testing.T
	x       *protecttest.Host
	earlier map[string]qemusim.Content // what that replica has
}

func withOutdatedOnX(t *testing.T, d qemusim.Definition, test func(outdatedOnX)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, d)
		x := w.Hosts["x"]
		giveSecret(nil, x)
		mustOrder(t, w, "", "x")
		dropLost(t, w, 1)
		w.Hosts["p"].Apply(t, ft.GoStandalone{})
		w.Lock()
		w.Settle()
		w.Primary().Said = nil
		w.Unlock()
		test(outdatedOnX{World: w, t: t, x: x, earlier: x.Dom().Contents()})
	})
}

// resyncHalfway stops the guest's agent when the resync has overwritten a part of the replica.
func (o outdatedOnX) resyncHalfway() {
	o.t.Helper()
	ctx, stop := context.WithCancel(o.t.Context())
	defer stop()
	q := o.Primary()
	q.Before = func(command string) {
		if len(q.Jobs) > 0 {
			q.Fail[command] = "the agent is gone" // The simulated jobs end when they are queried.
			stop()
		}
	}
	_, _ = o.Execute(ctx, o.t, protecttest.MirrorOrder("", "x"), false) // It is stopped.
	q.Before = nil
	clear(q.Fail)
	if !o.x.Dom().IsMixed() {
		o.t.Fatal("the resync has not changed the replica")
	}
}

// failOver ends the guest's process, and starts the guest from its first replica.
func (o outdatedOnX) failOver() error {
	o.Lock()
	o.Hosts["p"].End(protecttest.GuestUUID)
	o.Started = func(q *qemusim.QEMU) { q.Idle = true }
	o.Unlock()
	ref := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 102, Outdated: 1}
	return o.x.Secondaries.Promote(o.t.Context(), ref, protecttest.Lease())
}

func (o outdatedOnX) wantEarlierState(what string, err error) {
	o.t.Helper()
	d := o.x.Dom()
	if err != nil || d.QEMU.Run != "running" {
		o.t.Fatalf("%s: the guest does not run: %v", what, err)
	}
	if d.IsMixed() || !maps.Equal(d.Contents(), o.earlier) {
		o.t.Errorf("%s: the guest runs from disks that are not the earlier state", what)
	}
}

// reported returns the earlier state in the report of x.
func (o outdatedOnX) reported() *ft.EarlierState {
	return o.Engine(o.t, "x").WithReadiness(o.x.Described(o.t)).Earlier
}

func TestTheEarlierStateIsStartedAfterAnUnfinishedResync(t *testing.T) {
	shapes := map[string]qemusim.Definition{"two disks and variables": withVariables(2), "encrypted": encryptedGuest()}
	events := map[string]func(outdatedOnX){
		"nothing else happens":          func(outdatedOnX) {},
		"the replica's agent restarts":  func(o outdatedOnX) { o.x.RestartAgent(o.t) },
		"the replica is outdated again": func(o outdatedOnX) { o.x.Apply(o.t, ft.Outdate{}) },
		"the resync is interrupted and resumed": func(o outdatedOnX) {
			if err := o.Engine(o.t, "p").Reopen(o.t.Context(), protecttest.GuestUUID, 2); err != nil {
				o.t.Fatal(err)
			}
		},
		"the replica's host shuts down": func(o outdatedOnX) {
			if err := o.Engine(o.t, "x").PrepareShutdown(o.t.Context()); err != nil || o.x.QEMU() != nil {
				o.t.Fatalf("the replica's process was not ended: %v", err)
			}
		},
	}
	for shape, d := range shapes {
		for event, happen := range events {
			withOutdatedOnX(t, d, func(o outdatedOnX) {
				t := o.t
				o.resyncHalfway()
				if got := o.reported(); got == nil || *got != (ft.EarlierState{Generation: 1}) {
					t.Errorf("%s: the report has the earlier state %+v", shape, got)
				}
				happen(o)
				o.wantEarlierState(shape+", "+event, o.failOver())
			})
		}
	}
}

func TestTheUndoContinuesAfterAnyFailedCommand(t *testing.T) {
	tier.Check(t)
	for n, more := 0, true; more && !t.Failed(); n++ {
		withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
			t := o.t
			o.resyncHalfway()
			q, commands, failed := o.x.QEMU(), 0, ""
			q.Before = protecttest.Breaking(q, n, false, nil, &commands, &failed)
			err := o.failOver()
			more = commands > n
			if err != nil {
				q.Before = nil
				clear(q.Fail)
				o.x.RestartAgent(t)
				err = o.failOver()
			}
			o.wantEarlierState("after a failure of "+failed, err)
		})
	}
}

func TestAMixtureIsNeverStarted(t *testing.T) {
	for name, happen := range map[string]func(outdatedOnX, *ft.PairMetadata){
		"the replica's process is killed": func(o outdatedOnX, _ *ft.PairMetadata) { o.x.End(protecttest.GuestUUID) },
		"a power failure brings back the old metadata": func(o outdatedOnX, old *ft.PairMetadata) {
			o.x.Crash()
			o.x.Dom().Config.Pair = old
			o.x.RestartAgent(o.t)
		},
		"someone cancels the job of one disk": func(o outdatedOnX, _ *ft.PairMetadata) {
			if err := o.x.QEMU().QMP(o.t.Context(), "block-job-cancel", map[string]any{"device": "undo-save-" + o.x.Dom().Live.Disks[1].Target}, nil); err != nil {
				o.t.Fatal(err)
			}
		},
	} {
		withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
			t := o.t
			old := o.x.Metadata()
			o.resyncHalfway()
			happen(o, old)
			if refusal := new(ft.Refusal); !errors.As(o.failOver(), &refusal) || o.x.Metadata().Role == ft.RolePrimary {
				t.Errorf("%s: the failover is not refused", name)
			}
		})
	}
}

func TestACompleteResyncLeavesNoUndoFiles(t *testing.T) {
	for name, fillsUp := range map[string]bool{"with enough space": false, "the file system fills up": true} {
		withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
			t := o.t
			o.Primary().Before = func(string) {
				if fillsUp && o.x.Metadata().State() == ft.ReplicaSyncing {
					o.x.ScratchBytes = 0
				}
			}
			mustOrder(t, o.World, "", "x")
			wantMirror(t, o.World, "x", 2, name)
			q := o.x.QEMU()
			if !slices.Contains(q.Said, "blockdev-mirror undo-tee-vda") {
				t.Errorf("%s: the earlier state was not saved", name)
			}
			if len(q.Jobs) > 0 || slices.ContainsFunc(q.Nodes(), func(n string) bool { return strings.HasPrefix(n, "undo-") }) {
				t.Errorf("%s: the jobs %v and the nodes %v are left", name, q.Jobs, q.Nodes())
			}
		})
	}
}

func TestAHostThatCannotKeepTheEarlierStateRefusesOnlyIfTheOrderSaysSo(t *testing.T) {
	withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
		t := o.t
		o.x.ScratchBytes = 0
		order := protecttest.MirrorOrder("", "x")
		order.KeepEarlier = true
		_, err := o.Execute(t.Context(), t, order, false)
		protecttest.WantCode(t, err, ft.RefusedOverwrite)
		if m := o.x.Metadata(); m.State() != ft.ReplicaOutdated || m.Replication.Generation != 1 || !maps.Equal(o.x.Dom().Contents(), o.earlier) {
			t.Fatalf("the refusal has changed the replica: %+v", m.Replication)
		}
		o.resyncHalfway()
		if got := o.reported(); got == nil || *got != (ft.EarlierState{Loss: ft.EarlierNoSpace}) {
			t.Errorf("the report has the earlier state %+v", got)
		}
		if sentInFull(o.World) {
			t.Error("the refusal has cost the resync its bitmap")
		}
	})
}

func TestAFailedStartOfAResyncKeepsTheOldCopy(t *testing.T) {
	withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
		t := o.t
		o.Started = func(q *qemusim.QEMU) { q.Fail["blockdev-create"] = "Input/output error" }
		order := protecttest.MirrorOrder("", "x")
		order.KeepEarlier = true
		_, err := o.Execute(t.Context(), t, order, false)
		protecttest.WantCode(t, err, ft.RefusedOverwrite)
		o.wantEarlierState("after the refusal", o.failOver())
	})
}

func TestAReplicaWhoseQEMUDoesNotStartKeepsTheOldCopy(t *testing.T) {
	withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
		t := o.t
		o.x.Fail["start"] = errors.New("cannot allocate memory")
		_, err := o.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false)
		if err == nil || !strings.Contains(err.Error(), "cannot allocate memory") {
			t.Fatalf("%v, want libvirt's error", err)
		}
		delete(o.x.Fail, "start")
		o.wantEarlierState("after the failed start", o.failOver())
	})
}

func TestAnOldCopyThatQEMUCannotOpenIsReplaced(t *testing.T) {
	withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
		o.x.BadHeaders = map[string]bool{o.x.Dom().Config.Disks[1].Image: true}
		mustOrder(o.t, o.World, "", "x")
		wantMirror(o.t, o.World, "x", 2, "after the replacement")
	})
}

func TestAFailedOrderKeepsTheOldCopyOnAHostThatMissesItsQuery(t *testing.T) {
	withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
		t := o.t
		o.x.Apply(t, ft.Outdate{})
		o.Cut["x"] = true // It keeps its copy, which the metadata no longer name.
		mustOrder(t, o.World, "", "y")
		o.Cut["x"] = false
		dropLost(t, o.World, 2)
		o.Hosts["p"].Apply(t, ft.GoStandalone{})
		o.x.ScratchBytes = 0
		order := protecttest.MirrorOrder("", "x")
		order.KeepEarlier = true
		_, err := o.Execute(t.Context(), t, order, false) // The hosts of this world answer no queries.
		protecttest.WantCode(t, err, ft.RefusedOverwrite)
		if d := o.x.Dom(); d == nil || !maps.Equal(d.Contents(), o.earlier) {
			t.Fatal("the old copy is lost")
		}
	})
}

func TestAReplicaThatCannotUndoItsResyncDoesNotBlockTheNextOne(t *testing.T) {
	for name, breaks := range map[string]func(*qemusim.QEMU){
		"its QEMU hangs":   func(q *qemusim.QEMU) { q.Hangs = true },
		"its QEMU refuses": func(q *qemusim.QEMU) { q.Fail["blockdev-reopen"] = "No space left on device" },
	} {
		withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
			t := o.t
			o.resyncHalfway()
			dropLost(t, o.World, 2)
			q := o.x.QEMU()
			breaks(q)
			order := protecttest.MirrorOrder("", "x")
			order.KeepEarlier = true
			_, err := o.Execute(t.Context(), t, order, false)
			protecttest.WantCode(t, err, ft.RefusedOverwrite)
			if o.x.QEMU() != q {
				t.Errorf("%s: the process with the earlier state has ended, although another host was preferred", name)
			}
			mustOrder(t, o.World, "", "x")
			if o.x.Metadata().State() != ft.ReplicaInSync || !maps.Equal(o.x.Dom().Contents(), o.Hosts["p"].Dom().Contents()) {
				t.Errorf("%s: the guest has no complete replica", name)
			}
		})
	}
}

func TestAnOutdatedReplicaThatHangsIsResynced(t *testing.T) {
	withOutdatedOnX(t, withVariables(2), func(o outdatedOnX) {
		t := o.t
		o.x.QEMU().Hangs = true
		mustOrder(t, o.World, "", "x")
		wantMirror(t, o.World, "x", 2, "after the hang")
	})
}
