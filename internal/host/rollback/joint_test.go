package rollback

import (
	"fmt"
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// asMember sends a request of an operation to a member of a joint restore, and returns when the host waits or has ended.
func (w *world) asMember(operation string, do wire.RestoreAction, point int, until ft.RestoreStage) error {
	request := w.request(do, point)
	request.Joint = wire.JointRestore{Members: []string{guestUUID, "another"}, Operation: operation, Until: until}
	if err := w.restorer.Submit(w.t.Context(), request); err != nil {
		return err
	}
	for {
		progress := w.restorer.All()[0]
		if progress.Request == request.ID && (progress.Waiting || progress.Halted || progress.Stage == ft.RestoreReady || progress.Stage == ft.RestoreDone) {
			return nil
		}
		<-w.changed
	}
}

// committedMember returns the restore point of a member that operation "first" has brought to its commit.
func (w *world) committedMember() (point int) {
	point = w.oneDisk("abc")
	w.write("root", "XYZ")
	must(w.t, w.asMember("first", wire.RestorePrepare, point, ""))
	must(w.t, w.asMember("first", wire.RestoreFinish, point, ft.RestoreStopping))
	must(w.t, w.asMember("first", wire.RestoreContinue, point, ft.RestoreCompleting))
	if w.running || !w.replicasAreCurrent {
		w.t.Errorf("before its commit, the guest runs: %t; its replicas are current: %t", w.running, w.replicasAreCurrent)
	}
	must(w.t, w.asMember("first", wire.RestoreContinue, point, ft.RestoreCommitting))
	w.wantBarred("vda=XYZ")
	return point
}

func (w *world) wantBarred(disks string) {
	w.t.Helper()
	isBanned := w.copyStates.IsBeingRewritten(guestUUID)
	if got := w.disks(); got != disks || w.running || !isBanned || w.replicasAreCurrent {
		w.t.Errorf("the guest has %s, want %s; it runs: %t; starts are banned: %t; its replicas are current: %t", got, disks, w.running, isBanned, w.replicasAreCurrent)
	}
}

func TestAMemberIsWrittenAndStartedOnlyOnRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.committedMember()
		must(t, w.asMember("first", wire.RestoreContinue, point, ft.RestoreWriting))
		w.wantBarred("vda=abc")
		wantText(t, fmt.Sprint(w.asMember("first", wire.RestoreAbort, point, "")), "cannot be returned to its old state")
		must(t, w.asMember("second", wire.RestoreContinue, point, ""))
		w.wantRunning("vda=abc")
	})
}

func TestOnlyTheOperationThatBarredAMemberCanAbort(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.committedMember()
		wantText(t, fmt.Sprint(w.asMember("second", wire.RestoreAbort, point, "")), "cannot be returned to its old state")
		must(t, w.asMember("first", wire.RestoreAbort, point, ""))
		w.wantRunning("vda=XYZ")
	})
}

func TestABarredMemberKeepsItsUndoPointInAnotherRestore(t *testing.T) {
	inWorld(t, func(w *world) {
		other := w.oneDisk("def")
		w.committedMember()
		undo := w.restorer.All()[0].UndoPoint
		must(t, w.asMember("second", wire.RestorePrepare, other, ""))
		w.wantBarred("vda=XYZ")
		must(t, w.asMember("second", wire.RestoreFinish, other, ft.RestoreWriting))
		w.wantBarred("vda=def")
		if got := w.restorer.All()[0].UndoPoint; got != undo || undo == 0 {
			t.Errorf("the undo point is %d, and was %d", got, undo)
		}
	})
}

func TestOnlyForceReleasesABarredMember(t *testing.T) {
	inWorld(t, func(w *world) {
		request := w.request(wire.RestoreClose, w.committedMember())
		wantText(t, fmt.Sprint(w.restorer.Submit(w.t.Context(), request)), "other guests may be from another time")
		w.wantBarred("vda=XYZ")
		request.Force = true
		must(t, w.restorer.Submit(w.t.Context(), request))
		if w.running || w.copyStates.IsBeingRewritten(guestUUID) {
			t.Errorf("the guest runs (%t), or still cannot be started", w.running)
		}
	})
}

// Without its record, a repeated command would roll the member back again while another one is on a lost host.
func TestAStartedMemberIsReportedWhileOthersMayWait(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.committedMember()
		must(t, w.asMember("first", wire.RestoreContinue, point, ""))
		if time.Sleep(2 * finishedRetention); len(w.restorer.All()) != 1 {
			t.Fatal("the restore is forgotten")
		}
		request := w.request(wire.RestoreRecord, point)
		request.Joint.Shared.AllStarted = true
		must(t, w.restorer.Submit(w.t.Context(), request))
		if time.Sleep(2 * finishedRetention); len(w.restorer.All()) != 0 {
			t.Error("the restore is still reported")
		}
		w.wantRunning("vda=abc")
	})
}

// Each member alone would fit.
func TestTheGrowthOfAllMembersOnAHostMustFit(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.overwritten()
		w.files[imagePath("root")].snapshot()
		w.pools = map[string]int{mainPool: 12, sparePool: 100}
		must(t, w.asMember("first", wire.RestorePrepare, point, ""))
		files := w.restorer.o.Files
		prepared, err := statefile.Load[record](files, filePrefix+guestUUID+fileSuffix)
		if err != nil || prepared.Halted {
			t.Fatal(err, prepared.Error)
		}
		must(t, statefile.Save(files, filePrefix+"another"+fileSuffix, prepared))
		must(t, w.asMember("first", wire.RestorePrepare, point, ""))
		wantText(t, w.restorer.All()[0].Error, "because root.qcow2 grows")
	})
}
