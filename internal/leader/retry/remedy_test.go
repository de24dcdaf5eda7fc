package retry

import (
	"testing"

	"ftagent/internal/ft"
)

// If a check of the destination fails, another destination may do. If the problem is the guest or its
// source, no destination helps.
func TestRemediesOfChecks(t *testing.T) {
	elsewhere := Options{CanGoElsewhere: true, CanReplan: true}
	for code, want := range map[string]Options{
		ft.RefusedCPU: elsewhere, ft.RefusedMachine: elsewhere, ft.RefusedVersion: elsewhere, ft.RefusedPages: elsewhere,
		ft.RefusedNetwork: elsewhere, ft.RefusedDisk: elsewhere, ft.RefusedPorts: elsewhere,
		ft.RefusedHostDevice: {}, ft.RefusedBlocked: {}, ft.RefusedJournal: {CanRepeat: true}, ft.RefusedRestarted: {CanRepeat: true}, ft.RefusedAborted: {},
	} {
		if got := OptionsOf(code); got != want {
			t.Errorf("%s: %+v, want %+v", code, got, want)
		}
	}
}
