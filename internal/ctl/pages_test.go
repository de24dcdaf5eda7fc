package ctl

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Each command becomes a manual page, so it needs a description beyond its one line, and an example.
func TestEveryCommandIsWorthAPage(t *testing.T) {
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Name() == "completion" || c.Name() == "help" || c.Hidden {
			return // from cobra, or another spelling
		}
		if c.Short == "" || len(strings.Fields(c.Long)) < 15 {
			t.Errorf("%s: a long text of %d words says too little", c.CommandPath(), len(strings.Fields(c.Long)))
		}
		if !strings.Contains(c.Example, c.CommandPath()) {
			t.Errorf("%s: no example of it", c.CommandPath())
		}
		for line := range strings.Lines(c.Long) {
			if n := len(strings.TrimRight(line, "\n")); n > 110 {
				t.Errorf("%s: a line of %d characters: %s", c.CommandPath(), n, line)
			}
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(Command())
}

// The help groups the commands by purpose.
func TestEveryCommandHasAGroup(t *testing.T) {
	for _, c := range Command().Commands() {
		if c.GroupID == "" && !c.Hidden {
			t.Errorf("%s stands in no group of root's", c.CommandPath())
		}
	}
}
