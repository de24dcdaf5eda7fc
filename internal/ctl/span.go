package ctl

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/text"
)

// span makes a flag for a duration accept days: 2d, 1d12h.
type span struct{ pflag.Value }

func (s span) Set(typed string) error {
	d, err := text.ParseDuration(strings.TrimSpace(typed))
	if err != nil {
		return fmt.Errorf("%q is not a valid duration: write such as 30m, 2h or 1d", typed)
	}
	return s.Value.Set(d.String())
}

// acceptDays does this for all flags of a command and of those below it.
func acceptDays(c *cobra.Command) {
	accept := func(f *pflag.Flag) {
		if _, done := f.Value.(span); done || f.Value.Type() != "duration" {
			return
		}
		f.Value = span{f.Value}
		if f.DefValue == time.Duration(0).String() {
			f.DefValue = "" // the help shows no default
		}
	}
	c.PersistentFlags().VisitAll(accept)
	c.Flags().VisitAll(accept)
	for _, sub := range c.Commands() {
		acceptDays(sub)
	}
}
