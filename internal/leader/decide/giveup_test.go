package decide

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/failover"
)

// givingUp returns a world in which web does not start on host-b, its old host is back, and host-b was asked to withdraw.
func givingUp(t *testing.T) *world {
	t.Helper()
	w := webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want(begins)
	w.want("promote web at host-b")
	for range failover.FailuresMax {
		w.state.Replies = w.state.Replies.Failed(w.requestOf("web"), errors.New("no network"))
	}
	w.putInstance("host-b", ft.RolePrimary, 3, func(g *ft.Guest) { g.State = ft.GuestShutOff })
	w.after(time.Hour)
	w.want("promote web at host-b") // nothing else could serve
	w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateAlive, false
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), pausedGuest)
	w.want()
	if why := w.state.Attempts["web"].WaitReason; !strings.Contains(why.String(), "is being abandoned") {
		t.Errorf("%q: want to hear that it is being given up", why)
	}
	w.after(giveUpDelay)
	w.want("withdraw web at host-b")
	return w
}

// Only the target's answer gives a failover up, never a wait.
func TestAFailoverIsGivenUpWhenItsTargetWithdraws(t *testing.T) {
	w := givingUp(t)
	w.after(time.Hour)
	w.want("withdraw web at host-b")
	w.state.Replies = w.state.Replies.Refused(w.requestOf("web"), &ft.Refusal{Code: ft.RefusedWithdrawn})
	w.want("failover-result web host-e -> host-b failed")
	if want := "host-b could not start it (no network), and host-e is online again"; w.detail != want {
		t.Errorf("%q, want %q", w.detail, want)
	}
}

func TestATargetThatDoesNotWithdrawIsAskedToPromote(t *testing.T) {
	w := givingUp(t)
	w.state.Replies = w.state.Replies.Stays(w.requestOf("web"), "host-b may have started the guest")
	w.after(time.Hour)
	w.want("withdraw web at host-b", "promote web at host-b")
	if why := w.state.Attempts["web"].WaitReason; !strings.Contains(why.String(), "host-b may have started the guest") || !strings.Contains(why.String(), "virsh undefine web --keep-nvram --keep-tpm --managed-save --snapshots-metadata --checkpoints-metadata on host-b") {
		t.Errorf("%q: want why it waits, and what to do", why)
	}
	w.putInstance("host-b", ft.RolePrimary, 3)
	w.want("failover-result web host-e -> host-b done")
}

func TestNoWithdrawalIsRequestedWhenTheOldHostIsLostAgain(t *testing.T) {
	w := givingUp(t)
	w.dies("host-e")
	w.after(20 * time.Second)
	w.want("promote web at host-b")
}

// A transient guest leaves nothing to report, but its old host must not continue it.
func TestAGuestThatHasEndedOnItsTargetWasFailedOver(t *testing.T) {
	w := givingUp(t)
	w.state.Replies = w.state.Replies.Refused(w.requestOf("web"), &ft.Refusal{Code: ft.RefusedEnded})
	w.want("failover-result web host-e -> host-b done")
}

func TestSharedDisksGoToTheNextReplicaOnlyAfterAWithdrawal(t *testing.T) {
	for _, shared := range []bool{false, true} {
		w := twoReplicas(t)
		w.dies("host-b")
		w.commit(ledger.Entry{Kind: ledger.EntryFailover, Term: w.term, Failover: &ft.Failover{
			Pair: "web", Domain: "web", UUID: uuidOf("web"), From: "host-b", To: "host-d", Generation: 5, ReplicaGeneration: 3, Shared: shared,
			RecordRevision: w.ledger.FailoverRecord("web").Revision,
		}})
		w.step()
		for range failuresBeforeNext {
			w.state.Replies = w.state.Replies.Failed(w.requestOf("web"), errors.New("libvirt does not answer"))
		}
		if shared {
			w.want()
			w.after(giveUpDelay)
			w.want("withdraw web at host-d")
			w.state.Replies = w.state.Replies.Refused(w.requestOf("web"), &ft.Refusal{Code: ft.RefusedWithdrawn})
		}
		w.want("failover-result web host-b -> host-d failed")
	}
}
