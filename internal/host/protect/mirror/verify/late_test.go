package verify

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
)

// reconnecting is a relay that keeps each check waiting, and has no guest to sweep.
type reconnecting struct{ Relay }

func (reconnecting) EndCheck(context.Context, string) error { return nil }

func (reconnecting) Guests(ctx context.Context) ([]relay.Guest, error) {
	if _, sweeps := ctx.Deadline(); sweeps {
		return nil, nil
	}
	return nil, relay.ErrDown
}

func TestAVerificationGivesWayToALateComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := new(protect.Engine)
		engine.Workers = worker.NewPool(nil)
		v := NewVerifier(VerifierOptions{Bandwidth: func() int64 { return 0 }, Engine: engine, Relay: reconnecting{}, Files: new(statefile.Memory), Changed: func() {}})
		go func() { _ = v.Run(t.Context()) }()
		web := wire.SecondaryRef{UUID: "u", Pair: "web"}
		verify := func() error {
			defer time.Sleep(time.Second)
			_, err := v.Verify(wire.VerifyOrder{SecondaryRef: web, Began: time.Now()})
			return err
		}
		if err := verify(); err != nil {
			t.Fatal(err)
		}
		comparing, end := context.WithCancel(t.Context())
		go func() { _ = v.CompareLate(comparing, web, nil) }()
		synctest.Wait()
		if is := v.Newest(web.UUID); !strings.Contains(is.Error, "was interrupted by") {
			t.Errorf("the verification is %+v, want it ended", is)
		}
		if no, _ := errors.AsType[*ft.Refusal](verify()); no == nil || no.Code != ft.RefusedBusy {
			t.Errorf("during the comparison: got %v, want busy", no)
		}
		end()
		synctest.Wait()
		if err := verify(); err != nil {
			t.Errorf("after the comparison: %v", err)
		}
	})
}
