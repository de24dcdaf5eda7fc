package mirror_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// Whatever interrupts a first copy, the same replica is completed. One whose process has ended may have lost what it had confirmed.
func TestAnInterruptedResyncGoesOn(t *testing.T) {
	restartRelay := func(w *protecttest.World) {
		w.Hosts["p"].Relay().Stop(false)
		w.Hosts["p"].Relay().Start()
	}
	away := func(d time.Duration) func(*protecttest.World, func()) {
		return func(w *protecttest.World, _ func()) {
			restartRelay(w)
			w.Cut["x"] = true
			time.AfterFunc(d, func() { w.Mu.Lock(); defer w.Mu.Unlock(); w.Cut["x"] = false })
		}
	}
	for name, tt := range map[string]struct {
		fault   func(w *protecttest.World, stopAgent func())
		refused string
	}{
		"the relay is killed":        {fault: func(w *protecttest.World, _ func()) { restartRelay(w) }},
		"the agent is stopped":       {fault: func(_ *protecttest.World, stop func()) { stop() }},
		"both":                       {fault: func(w *protecttest.World, stop func()) { restartRelay(w); stop() }},
		"the other host is away":     {fault: away(15500 * time.Millisecond)},
		"it stays away":              {fault: away(time.Hour), refused: ft.RefusedUnreachable},
		"the replica's process ends": {fault: func(w *protecttest.World, _ func()) { w.Hosts["x"].End(protecttest.GuestUUID) }, refused: ft.RefusedOutdated},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.NewWorld(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 2, 1))
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				q, fault := w.Primary(), sync.OnceFunc(func() { tt.fault(w, stop) })
				q.Before = func(string) {
					if len(q.Jobs) > 0 {
						fault()
					}
				}
				_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", "x"), false)
				if ctx.Err() != nil {
					_, err = w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), true)
				}
				if tt.refused != "" {
					protecttest.WantCode(t, err, tt.refused)
					return
				}
				if got := w.Hosts["p"].Metadata().Replication.Generation; err != nil || got != 1 {
					t.Fatalf("generation %d, %v: want the first", got, err)
				}
				wantMirror(t, w, "x", 2, name)
			})
		})
	}
}
