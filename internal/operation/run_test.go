package operation

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// stopper is an executor that remembers whose work is to be stopped.
type stopper struct {
	local
	isMeant func(name string) bool
}

func (s *stopper) StopWork(_ context.Context, _ wire.Operation, isMeant func(string) bool) error {
	s.isMeant = isMeant
	return nil
}

func TestACancellationDoesNotStopTheNewProtectionOfAGuest(t *testing.T) {
	for kind, stopsWeb := range map[Kind]bool{Stoppable: true, Closing: false} {
		x := &stopper{local: local{read: func(context.Context) (overview.Status, error) { return overview.Status{}, nil }}}
		r := NewRun(x, Running, Discard)
		r.Saved.Shared = &SharedSwitch{Protection: wire.ProtectRequest{Guest: "web"}}
		step := Step{Name: "the work", Kind: kind, Do: func(ctx context.Context, r *Run) error {
			x.task.Cancel = &ledger.TaskCancel{Cause: ft.CauseCancelled, StopsWork: true}
			_, err := r.AwaitWork(ctx, 0, func() bool { return false })
			return err
		}}
		stop := func(ctx context.Context, r *Run) error {
			return r.StopGuests(ctx, []Guest{{Name: "web", Pair: "web"}, {Name: "db", Pair: "db"}})
		}
		err := r.Complete(t.Context(), func(context.Context, *State) (Effect, error) { return Effect{Steps: []Step{step}, Stop: stop}, nil })
		if x.isMeant("web") != stopsWeb || !x.isMeant("db") {
			t.Errorf("kind %d: web is stopped: %t, db is stopped: %t (%v)", kind, x.isMeant("web"), x.isMeant("db"), err)
		}
	}
}

func TestALongWaitDoesNotUseUpAShorterLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Local(func(context.Context) (overview.Status, error) { return overview.Status{}, nil }, Running, ft.AuditInfo{}, Discard)
		began := time.Now()
		const firstWait = 45 * time.Second
		err := r.Try(t.Context(), func() error {
			if time.Since(began) < firstWait {
				return Again(errors.New("the replica is catching up"), PairChangeTimeout)
			}
			return Again(errors.New("the view is not settled"), SettleTimeout)
		})
		if took := time.Since(began); err == nil || took != firstWait+SettleTimeout {
			t.Errorf("got %v after %v", err, took)
		}
	})
}
