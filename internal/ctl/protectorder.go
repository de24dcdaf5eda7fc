package ctl

import (
	"slices"

	"ftagent/internal/ft"

	"github.com/spf13/cobra"
)

// startFlags adds --priority and --after to a command. The returned function yields their values, with nil for a flag that was
// not given.
func (a *app) startFlags(c *cobra.Command) func() ft.StartSpec {
	f := c.Flags()
	priority := f.Int("priority", 0, "a guest with a higher `NUMBER` (-1000 to 1000) starts earlier, and gets capacity first")
	after := f.StringArray("after", nil, "start only when this protected `GUEST` is up; may be repeated; '' for none")
	return func() (spec ft.StartSpec) {
		if f.Changed("priority") {
			spec.Priority = priority
		}
		if f.Changed("after") {
			spec.After = new(slices.DeleteFunc(*after, func(name string) bool { return name == "" }))
		}
		return spec
	}
}
