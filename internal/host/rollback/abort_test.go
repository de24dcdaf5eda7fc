package rollback

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft/wire"
)

// beginShutdown returns ten seconds after a rollback has asked the guest to shut down within two minutes.
func (w *world) beginShutdown(point int) {
	w.mustSend(wire.RestorePrepare, point)
	finish := w.request(wire.RestoreFinish, point)
	finish.ShutdownS = 120
	must(w.t, w.restorer.Submit(w.t.Context(), finish))
	time.Sleep(10 * time.Second)
}

func TestASingleRollbackIsAbortedDuringTheShutdown(t *testing.T) {
	for name, tt := range map[string]struct {
		shutdownTakes time.Duration
		stops         int
		notes         string
	}{
		"the guest shuts down, and is started again": {shutdownTakes: 30 * time.Second, stops: 1},
		"the guest ignores it, and keeps running":    {shutdownTakes: 24 * time.Hour, notes: mayStillShutDown},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.shutdownTakes = tt.shutdownTakes
				point := w.oneDisk("abc")
				w.write("root", "XYZ")
				w.beginShutdown(point)
				aborted := w.send(wire.RestoreAbort, point)
				wantText(w.t, aborted.Error, "cancelled")
				if got := strings.Join(aborted.Notes, "\n"); got != tt.notes {
					w.t.Errorf("got the notes %q, want %q", got, tt.notes)
				}
				time.Sleep(time.Hour)
				w.wantRunning("vda=XYZ")
				if w.stops != tt.stops || !w.replicasAreCurrent {
					w.t.Errorf("the guest has stopped %d times, want %d; its replicas are current: %t", w.stops, tt.stops, w.replicasAreCurrent)
				}
			})
		})
	}
}

func TestAFinishedRollbackCannotBeAborted(t *testing.T) {
	inWorld(t, func(w *world) {
		point := w.oneDisk("abc")
		w.write("root", "XYZ")
		w.rollBack(point)
		wantText(w.t, fmt.Sprint(w.restorer.Submit(w.t.Context(), w.request(wire.RestoreAbort, point))), "cannot be returned to its old state")
		w.wantRunning("vda=abc")
	})
}

func TestARestartOfTheAgentDuringTheShutdownLeavesTheGuestRunning(t *testing.T) {
	inWorld(t, func(w *world) {
		w.shutdownTakes = 30 * time.Second
		point := w.oneDisk("abc")
		w.write("root", "XYZ")
		w.beginShutdown(point)
		w.stopAgent()
		w.startAgent(w.restorer.o)
		time.Sleep(time.Hour)
		w.wantRunning("vda=XYZ")
	})
}

func TestALateRequestToCloseSparesANewerRestore(t *testing.T) {
	inWorld(t, func(w *world) {
		first, second := w.oneDisk("abc"), w.oneDisk("def")
		w.rollBack(first)
		w.mustSend(wire.RestorePrepare, second)
		wantText(w.t, fmt.Sprint(w.restorer.Submit(w.t.Context(), w.request(wire.RestoreClose, first))), "has another restore")
		w.mustSend(wire.RestoreFinish, second)
		w.wantRunning("vda=def")
	})
}
