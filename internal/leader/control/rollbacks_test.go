package control

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"ftagent/internal/cluster/consensus"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/backups"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/view"
)

// watchedRaft is a cluster with one voter that calls a function for each proposed entry.
type watchedRaft struct {
	loop.Raft
	onPropose func()
}

func (watchedRaft) Ledger() ledger.Ledger { return ledger.Ledger{Version: ft.LedgerNewest} }
func (watchedRaft) Voters() []ft.HostID   { return []ft.HostID{"host-a"} }

func (r watchedRaft) Propose(context.Context, ledger.Entry) error {
	r.onPropose()
	return nil
}

// The restore of a lost, unprotected guest protects it again with several entries. A step of the leader that saw only some of
// them would overwrite the others.
func TestNoStepRunsWhileARestoreRetiresOldCopies(t *testing.T) {
	voter, err := consensus.New(consensus.Options{Host: "host-a", Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		l := &Controller{Cluster: &membership.Cluster{Voter: voter}, deciding: semaphore.NewWeighted(1)}
		proposed := 0
		raft := watchedRaft{onPropose: func() {
			proposed++
			if l.deciding.TryAcquire(1) {
				l.deciding.Release(1)
				t.Errorf("a step could begin while entry %d is written", proposed)
			}
		}}
		l.Core = loop.New(loop.Options{Host: "host-a", Raft: raft, Now: time.Now, Wake: func() {}, Settings: func() leader.Settings { return leader.Settings{} }})
		l.Archives = backups.New(backups.Options{Cluster: l.Cluster, Core: l.Core})
		guest := ft.Guest{Name: "web", UUID: "uuid-web", State: ft.GuestRunning}
		view := &ft.View{Hosts: []ft.HostView{{Host: "host-b", State: ft.StateDead, Known: true, Guests: []ft.Guest{guest}}}}
		request := wire.RestoreRequest{Do: wire.RestoreFinish, Guest: guest.Name, UUID: guest.UUID, Host: "host-a", New: true}

		if !l.deciding.TryAcquire(1) { // A step begins.
			t.Fatal("no step can begin")
		}
		done := make(chan error)
		go func() {
			_, err := l.writeRetirementRound(t.Context(), view, request, "web")
			done <- err
		}()
		synctest.Wait()
		if proposed > 0 {
			t.Errorf("%d entries were written during a step", proposed)
		}
		l.deciding.Release(1) // The step ends.
		if err := <-done; err != nil || proposed < 2 {
			t.Errorf("got %v and %d entries, want several entries", err, proposed)
		}
	})
}

// majorityRaft is a watchedRaft that has a majority.
type majorityRaft struct{ watchedRaft }

func (majorityRaft) HasMajority() bool { return true }

// acceptingHosts accepts every step of a restore.
type acceptingHosts struct{ Hosts }

func (acceptingHosts) Restore(context.Context, wire.RestoreOrder) error { return nil }

// A host answers a request to close a restore before it sends its next report. A command that follows at once must not find the
// closed restore, or it would try to complete that one instead of beginning its own.
func TestAClosedRestoreIsNoLongerListed(t *testing.T) {
	voter, err := consensus.New(consensus.Options{Host: "host-a", Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		const uuid = "6f0c2a54-6d5e-4b0b-9d57-0a1b2c3d4e5f"
		l := &Controller{Cluster: &membership.Cluster{Voter: voter}, peers: acceptingHosts{}}
		l.Core = loop.New(loop.Options{
			Host: "host-a", Raft: majorityRaft{}, Now: time.Now, Wake: func() {},
			Settings: func() leader.Settings { return leader.Settings{} },
			Inputs: func() view.Inputs {
				return view.Inputs{Members: []ft.Member{{Host: "host-a", State: ft.StateAlive}}, MaxAge: time.Minute}
			},
		})
		l.Archives = backups.New(backups.Options{Cluster: l.Cluster, Core: l.Core})
		l.Begin(1)
		report := func(seq uint64, restores ...ft.RestoreProgress) {
			availability := ft.Availability{Host: "host-a", ReportVersion: ft.ReportVersion{Epoch: 1, Seq: seq}}
			if err := l.AcceptReport(ft.Report{Availability: availability, GuestsKnown: true, Restores: restores}); err != nil {
				t.Error(err)
			}
		}
		report(1, ft.RestoreProgress{Guest: "web", UUID: uuid, Host: "host-a", Stage: ft.RestoreDone})
		lateReport := time.AfterFunc(time.Second, func() { report(2) })
		defer lateReport.Stop()

		request := wire.RestoreRequest{ID: "close", Do: wire.RestoreClose, Guest: "web", UUID: uuid, Host: "host-a"}
		if _, err := (API{l}).Restore(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		if open := l.Restores(new(l.View())); len(open) > 0 {
			t.Errorf("the leader still lists %+v", open)
		}
	})
}
