package ctl

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/phrase"
)

func (a *app) snapshotCommand() *cobra.Command {
	c := a.group(&cobra.Command{
		Use:   "snapshot",
		Short: "Save the state of the cluster to a file",
		Long: `A snapshot has everything on which a plan depends: policy, hosts, pairs and rules. It also
lists the guests. With --snapshot FILE, a command gives the same result at any time on any
machine. Use it to try things out, to ask for help, or to record why something was done.`,
		Example: "  ftctl snapshot save now.json\n  ftctl rebalance --dry-run --snapshot now.json",
	})
	c.AddCommand(a.snapshotSaveCommand())
	return c
}

func (a *app) snapshotSaveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "save [FILE|-]",
		Short: "Save a snapshot",
		Long: `Writes the snapshot as JSON to FILE, or to standard output without FILE or with -. The
same state always gives the same bytes.`,
		Example: `  ftctl snapshot save now.json
  ftctl snapshot save | ftctl rebalance --dry-run --snapshot - --approach move`,
		Args: maybeArg,
	}
	return a.runs(c, func(ctx context.Context, args []string) error {
		if a.Format == ui.FormatWide || a.Format == ui.FormatYAML {
			return usage(c, "-o %v: a snapshot is JSON", a.Format)
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		s, err := cl.Snapshot(ctx)
		if err != nil {
			return err
		}
		live, err := a.status(ctx)
		if err != nil {
			return err
		}
		out := withGuests(s, live).Canonical()
		if len(args) == 0 || args[0] == "-" {
			return a.Write(out)
		}
		if err := replaceFile(args[0], out); err != nil {
			return fmt.Errorf("the snapshot was not saved to %s: %w", args[0], text.WithoutPath(err))
		}
		a.Warn("saved %s and %s to %s", phrase.Count(len(s.Hosts), "host"), phrase.Count(len(s.Pairs), "pair"), args[0])
		return nil
	})
}

// replaceFile replaces a file atomically: the old one stays until the new one is complete. If it is not a regular file,
// such as /dev/stdout, it is written to.
func replaceFile(name string, data []byte) error {
	if i, err := os.Stat(name); err == nil && !i.Mode().IsRegular() {
		return os.WriteFile(name, data, 0o644)
	}
	return atomicfile.Write(name, data, 0o644)
}
