package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// As TestDrillHasNoTimeLimitUnderANewLeader, but the new leader does not hear that its first entry was committed.
func TestFirstBatchOfATermIsInterrupted(t *testing.T) {
	w := beginDrill(t)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), paused)
	w.want("promote web at host-b") // the old leader has asked the secondary to serve
	w.hosts["host-e"].mute = true   // its libvirt does not answer
	w.term, w.state = 4, leader.State{}
	w.after(drillPauseTimeout)

	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	next, actions := Step(w.now, w.state, w.view())
	if len(actions) == 0 || actions[0].Propose == nil || actions[0].Propose.Kind != ledger.EntryFailover {
		t.Fatalf("%+v: want the new leader to take the failover over", actions)
	}
	w.commit(*actions[0].Propose)       // committed,
	w.state = w.state.Interrupted(next) // but Propose timed out, or a later entry of the batch failed

	w.step()
	if f := w.ledger.FailoverRecord("web").Failover; f.Phase != ft.FailoverIntent {
		t.Errorf("phase %v, void %v, %q: the drill was given up although its secondary was asked to serve", f.Phase, f.Void, f.Detail)
	}
}
