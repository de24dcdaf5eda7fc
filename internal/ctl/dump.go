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

func (a *app) dumpCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dump [FILE|-]",
		Short: "Write what the cluster knows of hosts and guests to a file",
		Long: `Writes everything on which a plan depends as JSON: policy, hosts, guests, replicas and
rules. The dump has no disks and no memory of any guest. Without FILE, or with -, it goes
to standard output. The same state always gives the same bytes.

With --from-dump FILE, a command gives the same result at any time on any machine. Use
that to try things out, to ask for help, or to record why something was done.`,
		Example: `  ftctl cluster dump now.json
  ftctl cluster dump | ftctl rebalance --dry-run --from-dump - --approach move`,
		Args: maybeArg,
	}
	return a.runs(c, func(ctx context.Context, args []string) error {
		if a.Format == ui.FormatWide || a.Format == ui.FormatYAML {
			return usage(c, "-o %v: a dump is JSON", a.Format)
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
			return fmt.Errorf("the dump was not saved to %s: %w", args[0], text.WithoutPath(err))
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
