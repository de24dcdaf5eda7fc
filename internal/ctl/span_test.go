package ctl

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// Every flag for a duration accepts days.
func TestDays(t *testing.T) {
	n := 0
	var each func(c *cobra.Command)
	each = func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			n++
			if err := f.Value.Set(" 1d12h"); err != nil || f.Value.String() != "36h0m0s" {
				t.Errorf("%s --%s: %v, %v", c.CommandPath(), f.Name, f.Value, err)
			}
			if err := f.Value.Set("2"); err == nil {
				t.Errorf("%s --%s accepts a number without a unit", c.CommandPath(), f.Name)
			}
		})
		for _, sub := range c.Commands() {
			each(sub)
		}
	}
	each(Command())
	if n < 7 {
		t.Errorf("%d flags for a duration", n)
	}
}

func TestSinceTakesATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, got := withWindows(), time.Duration(0)
		f.OnEvents = func(filter wire.EventFilter) ([]ft.Event, error) { got = filter.Since; return nil, nil }
		for typed, want := range map[string]time.Duration{
			"0": 0, "90m": 90 * time.Minute, "2 hours ago": 2 * time.Hour, "yesterday": 24 * time.Hour,
			time.Now().Add(-50 * time.Hour).Format(time.DateTime): 50 * time.Hour,
		} {
			if said := ftctl(t.Context(), f, "events", "--since", typed); said.code != exit.Done || got != want {
				t.Errorf("%s: got %v and %+v, want %v", typed, got, said, want)
			}
		}
		if said := ftctl(t.Context(), f, "events", "--since", "2999-01-01"); said.code != exit.Usage {
			t.Errorf("got %+v for a time in the future", said)
		}
	})
}
