package config

import (
	"testing"

	"ftagent/internal/ft"
)

// A file that was written by hand or by an earlier version gets the same protection as the file of a new cluster.
func TestAnEmptyFileProtectsGuestsWithoutAnOperator(t *testing.T) {
	c := fileWith(t, "").InEffect(ft.SettingsState{})
	for key, want := range map[string]string{
		"protect.kind":        `"mirror"`,
		"protect.keep_stale":  `"72h"`,
		"protect.on_shutdown": `"move"`,
		"failover.mode":       `"auto"`,
		"policy.reserve":      `"one-failure"`,
		"verify.every":        `"168h"`,
		"verify.windows":      `["* 1-4 * * *"]`,
	} {
		if got := c.shown(key); got != want {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
}
