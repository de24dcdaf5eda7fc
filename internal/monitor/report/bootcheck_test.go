package report

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestOnlyAConfirmedBootIsAPlainDate(t *testing.T) {
	at := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	for boot, want := range map[ft.TestBootOutcome]string{
		{At: at, Result: wire.TestBootAnswered}:                Date(at),
		{At: at, Result: wire.TestBootRan}:                     Date(at) + " not confirmed",
		{At: at, Result: wire.TestBootSilent, Error: "silent"}: Date(at) + " failed",
	} {
		if got := Check(bootCheck(&boot)); got != want {
			t.Errorf("%s: got %q, want %q", boot.Result, got, want)
		}
	}
}
