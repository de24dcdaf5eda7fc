package rollback

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/domainxml"
)

func TestARollbackAndItsUndo(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.write("root", "aX.Y")
		done := w.rollBack(point)
		w.wantRunning("vda=abc")
		if len(w.files) != 1 || len(done.Notes) > 0 {
			t.Errorf("%d files are left, want only the image; the notes are %q", len(w.files), done.Notes)
		}
		w.rollBack(done.UndoPoint)
		w.wantRunning("vda=aX.Y")
	})
}

// A failover to a replica that still counts as current would silently undo the rollback.
func TestTheReplicasAreOutdatedAtTheCommit(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.write("root", "XYZ")
		w.mustSend(wire.RestorePrepare, point)
		if w.wantRunning("vda=XYZ"); !w.replicasAreCurrent {
			t.Error("the guest has lost its replicas during the transfer")
		}
		w.mustSend(wire.RestoreFinish, point)
		if w.replicasAreCurrent {
			t.Error("the replicas still count as current")
		}
	})
}

func TestWritesAfterThePreparationAreRolledBack(t *testing.T) {
	for name, arrange := range map[string]struct{ before, after func(*world) }{
		"the guest ends cleanly":     {},
		"the guest ends uncleanly":   {after: func(w *world) { w.endsUncleanly = true }},
		"the replica misses a write": {after: func(w *world) { w.unreplicated = extent.Between(block, 5*block) }},
		"the guest was off at first": {before: func(w *world) { w.running = false }, after: func(w *world) { w.running = true }},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				point := w.oneDisk("abc")
				w.write("root", "Xbc")
				if arrange.before != nil {
					arrange.before(w)
				}
				w.mustSend(wire.RestorePrepare, point)
				w.write("root", "XYc.Z")
				if arrange.after != nil {
					arrange.after(w)
				}
				w.mustSend(wire.RestoreFinish, point)
				w.wantRunning("vda=abc")
			})
		})
	}
}

// renumbered removes the second of three disks after a restore point, so that the third gets its name. The second block of the data
// disk is the same as that of the log disk now, so a comparison by name would take it for unchanged.
func (w *world) renumbered(dataSerial, logsSerial string) (point int) {
	w.define(diskXML("vda", "root", ""), diskXML("vdb", "data", dataSerial), diskXML("vdc", "logs", logsSerial))
	w.write("root", "r")
	w.write("data", "dX")
	w.write("logs", "ll")
	point = w.archive.takePoint()
	w.define(diskXML("vda", "root", ""), diskXML("vdb", "logs", logsSerial))
	w.write("logs", "lXY")
	return point
}

func TestRenumberedDisksGetTheirOwnData(t *testing.T) {
	for name, tt := range map[string]struct{ data, logs, restored, undone string }{
		"by serial number": {"data", "logs", "vda=r vdb/data=dX vdc/logs=ll", "vda=r vdb/logs=lXY"},
		"by image":         {"", "", "vda=r vdb=dX vdc=ll", "vda=r vdb=lXY"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				point := w.renumbered(tt.data, tt.logs)
				notes, err := w.preview(point)
				must(t, err)
				wantText(t, notes, "its disk vdb is the restore point's disk vdc", "disk vdb has since been removed, and is added again")
				done := w.rollBack(point)
				w.wantRunning(tt.restored)
				if image := w.imageOf(w.definition, "vdc"); image != imagePath("logs") || strings.Join(done.Notes, "\n") != notes {
					t.Errorf("vdc has the image %s; the notes are %q, and the preview had %q", image, done.Notes, notes)
				}
				w.rollBack(done.UndoPoint)
				w.wantRunning(tt.undone)
			})
		})
	}
}

// All restore points have both names, so the archive would compare the wrong disks without a complaint.
func TestDisksThatHaveSwappedTheirNames(t *testing.T) {
	inWorld(t, func(w *world) {
		w.define(diskXML("vda", "one", "one"), diskXML("vdb", "two", "two"))
		w.write("one", "aa")
		w.write("two", "bb")
		point := w.archive.takePoint()
		w.define(diskXML("vda", "two", "two"), diskXML("vdb", "one", "one"))
		w.write("one", "bX")
		w.write("two", "aY")
		w.mustSend(wire.RestorePrepare, point)
		w.write("one", "bXZ")
		w.failedDefines = 1 // the second attempt finds the guest with its restored names
		w.mustSend(wire.RestoreFinish, point)
		w.wantRunning("vda/one=aa vdb/two=bb")
	})
}

func TestAnotherDiskWithTheSameNameIsNotOverwritten(t *testing.T) {
	inWorld(t, func(w *world) {
		w.define(diskXML("vda", "old", "old"))
		w.write("old", "abc")
		point := w.archive.takePoint()
		w.define(diskXML("vda", "new", "new"))
		w.write("new", "XYZ")
		done := w.rollBack(point)
		w.wantRunning("vda/old=abc")
		wantText(t, strings.Join(done.Notes, "\n"), "is detached; "+imagePath("new")+" is kept")
		if got := w.files[imagePath("new")].content.String(); got != "XYZ" {
			t.Errorf("the detached image has %s", got)
		}
	})
}

func TestTheQuestionNamesAnotherImageThatIsOverwritten(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.define(diskXML("vda", "moved", ""))
		w.write("moved", "XYZ")
		delete(w.files, imagePath("root"))
		notes, err := w.preview(point)
		must(t, err)
		wantText(t, notes, imagePath("moved")+" of its disk vda is overwritten; the restore point was taken from "+imagePath("root"))
		w.rollBack(point)
		if got := w.files[imagePath("moved")].content.String(); got != "abc" {
			t.Errorf("the moved image has %s", got)
		}
	})
}

func TestARemovedTPMReturnsWithItsState(t *testing.T) {
	inWorld(t, func(w *world) {
		w.define(diskXML("vda", "root", ""), `<tpm model="tpm-crb"><backend type="emulator" version="2.0"/></tpm>`)
		w.write("root", "a")
		w.tpm = []byte("keys")
		point := w.archive.takePoint()
		w.define(diskXML("vda", "root", ""))
		w.tpm = nil
		w.rollBack(point)
		wantText(t, w.definition+string(w.tpm), `<tpm model="tpm-crb">`, "keys")
	})
}

func TestTheDisksAreRestoredWithoutTheTPMState(t *testing.T) {
	inWorld(t, func(w *world) {
		w.define(diskXML("vda", "root", ""), `<tpm model="tpm-crb"><backend type="emulator" version="2.0"/></tpm>`)
		w.write("root", "a")
		w.tpm = []byte("keys")
		w.archive.hasNoPassphrase = true
		point := w.archive.takePoint()
		w.write("root", "b")
		done := w.rollBack(point)
		wantText(t, strings.Join(done.Notes, "\n")+string(w.tpm), "its TPM state is not restored", "keys")
	})
}

func TestAnImageThatAnotherGuestUsesIsNotOverwritten(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.write("root", "XYZ")
		w.otherUsers = map[string]string{imagePath("root"): "child"}
		w.wantRefusal(point, "guest child also uses the image "+imagePath("root"))
		w.wantRunning("vda=XYZ")
	})
}

// A renamed guest keeps the file that libvirt would choose for the new guest's UEFI variables.
func TestANewGuestDoesNotGetTheVariablesOfARenamedNamesake(t *testing.T) {
	inWorld(t, func(w *world) {
		const taken = domainxml.NVRAMDir + "db_VARS.fd"
		w.define(diskXML("vda", "root", ""))
		w.definition = strings.Replace(w.definition, "</os>", `<loader readonly="yes" type="pflash">/usr/share/OVMF/OVMF_CODE.fd</loader></os>`, 1)
		w.write("root", "abc")
		request := w.request(wire.RestorePrepare, w.archive.takePoint())
		request.New = true
		w.definition, w.running = "", false
		w.otherUsers = map[string]string{taken: "db-deleted-01010101"}

		w.mustSubmit(request)
		request.ID, request.Do = "finish", wire.RestoreFinish
		w.mustSubmit(request)
		if got, err := w.NVRAMFile(w.definition); err != nil || got.Image != taken+".ftagent-host-a" {
			t.Errorf("the guest's variables are in %q (%v), want a file of its own", got.Image, err)
		}
	})
}

func TestAnotherChipsetIsRefusedBeforeAnyChange(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.write("root", "XYZ")
		w.definition = strings.Replace(w.definition, "q35", "i440fx", 1)
		w.wantRefusal(point, `needs the machine type "pc-q35-7.2"`)
		w.wantRunning("vda=XYZ")
	})
}

// The guest may be unable to start, and the leader knows of saved memory only if the guest is protected.
func TestTheRefusalOfASavedGuestSaysHowToDiscardItsMemory(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.running, w.isSaved = false, true
		w.wantRefusal(point, "run on "+string(w.restorer.o.Host)+": virsh managedsave-remove db")
	})
}

func TestAForgottenImageServerDoesNotKeepTheGuestDown(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.write("root", "XYZ")
		w.mustSend(wire.RestorePrepare, point)
		w.hasForgottenServer = true
		w.mustSend(wire.RestoreFinish, point)
		w.wantRunning("vda=abc")
	})
}

func TestAReplacedRestoreCannotFinish(t *testing.T) {
	inWorld(t, func(w *world) {
		first := w.oneDisk("abc")
		second := w.oneDisk("XYZ")
		w.mustSend(wire.RestorePrepare, first)
		w.mustSend(wire.RestorePrepare, second)
		err := w.restorer.Submit(w.t.Context(), w.request(wire.RestoreFinish, first))
		wantText(t, fmt.Sprint(err), fmt.Sprintf("has another restore, from restore point %d", second))
		w.wantRunning("vda=XYZ")
	})
}
