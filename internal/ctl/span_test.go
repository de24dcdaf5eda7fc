package ctl

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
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
