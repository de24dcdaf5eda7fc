package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func stoppedWorld(t *testing.T) (w *world, holder ft.LeaseHolder) {
	t.Helper()
	w = requiredWorld(t)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, stoppedAs(ft.StopShutOff))
	w.step()
	w.after(time.Hour)
	return w, ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}
}

func TestAGuestWhoseHostIsLostJustAfterItsStart(t *testing.T) {
	for name, tt := range map[string]struct {
		note  ft.StartNote
		state overview.Service
		force string
	}{
		"the start is under way": {ft.StartNote{Serial: 1}, overview.ServiceDown, "was being started"},
		"the start has failed":   {ft.StartNote{Serial: 1, Ended: true}, overview.ServiceOff, "the guest was shut off"},
	} {
		t.Run(name, func(t *testing.T) {
			w, holder := stoppedWorld(t)
			holder.StartNote = tt.note
			entry := ledger.NoteStart(holder)
			entry.At = w.now
			w.commit(entry)
			if began := w.live(loss{}); began != 0 {
				t.Fatalf("a failover begins after %v", began)
			}
			wantText(t, "ForceReason", w.verdict().ForceReason.String(), tt.force)
			if got := w.guestLines()["web"]; got.State != tt.state {
				t.Errorf("web is %v (%s), want %v", got.State, got.Reason, tt.state)
			}
		})
	}
}

func TestTheNoteOfAStartEndsOnlyOnceTheProcessIsReported(t *testing.T) {
	w, holder := stoppedWorld(t)
	holder.StartNote = ft.StartNote{Serial: 1, Ended: true}
	request := wire.LeaseRequest{Instance: holder, Down: true, Started: true}
	if _, err := w.asks(request); err == nil {
		t.Error("the note has ended while the guest is reported as shut off")
	}
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay)
	if _, err := w.asks(request); err != nil {
		t.Error(err)
	}
}
