package ctl

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
)

// formatFlag implements the -o flag of a command that has one more format than the others.
type formatFlag struct {
	*ui.Format
	own ui.Format
}

// Set parses the flag's value.
func (f formatFlag) Set(s string) error {
	if s == f.own.String() {
		*f.Format = f.own
		return nil
	}
	if err := f.Format.Set(s); err != nil {
		return errors.New(err.Error() + ", " + f.own.String())
	}
	return nil
}

// addFormat overrides the global -o flag of c with one that also accepts the format own.
func (a *app) addFormat(c *cobra.Command, own ui.Format) {
	c.Flags().VarP(formatFlag{&a.Format, own}, "output", "o", "print a table, wide table, json, yaml or "+own.String())
	completeFlag(c, "output", append(slices.Clone(ui.FormatNames), own.String()))
}
