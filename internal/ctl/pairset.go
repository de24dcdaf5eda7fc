package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/protect"
)

func (a *app) pairCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "pair",
		Short: "Make two guests a pair, or separate them",
		Long: `Manages pairs of guests whose application does its own replication, such as a database and its
standby. A pair is recorded in the guests' libvirt metadata, which moves with them. These commands do
not move, start or stop any guest. To protect a single guest, use "ftctl protect".`,
		Example: `  ftctl pair set vm-1 --primary host-a/vm-1p --secondary host-b/vm-1s
  ftctl pair unset vm-1`,
	})
	c.AddCommand(a.pairSetCommand(), a.pairUnsetCommand())
	return c
}

func (a *app) pairSetCommand() *cobra.Command {
	var primary, secondary, mechanism, separation string
	set := wire.PairSet{}
	c := &cobra.Command{
		Use:   "set NAME --primary HOST/DOMAIN --secondary HOST/DOMAIN",
		Short: "Make two guests a pair",
		Long: `Makes two guests the primary and the secondary of a pair. Plans move only the secondary. If the pair
already exists with the same guests, its settings are replaced.`,
		Example: `  ftctl pair set vm-1 --primary host-a/vm-1p --secondary host-b/vm-1s
  ftctl pair set db --primary host-a/db-p --secondary host-f/db-s --separation pod --pinned
  ftctl pair set db --primary host-a/db-p --secondary host-f/db-s --separate-by rack,power
  ftctl pair set db --primary host-a/db-p --secondary host-f/db-s --bandwidth 200MiB/s --auto-converge no`,
		Args: oneArg("NAME"),
	}
	f := c.Flags()
	f.StringVar(&primary, "primary", "", "`HOST/DOMAIN` of the primary, which serves and is never moved")
	f.StringVar(&secondary, "secondary", "", "`HOST/DOMAIN` of the secondary, which takes over")
	f.StringVar(&mechanism, "mechanism", "replicated", "how primary and secondary are kept in sync: replicated or colo")
	f.StringVar(&separation, "separation", "", "`LEVEL` at which primary and secondary must differ, if wider than the policy's")
	separateByFlag(c, &set.SeparateBy, "`LABELS` in which primary and secondary must differ, instead of policy.separation: host, or rack,power")
	f.BoolVar(&set.Pinned, "pinned", false, "never move the secondary, only report violations")
	tuning := map[string]*string{}
	for _, t := range []struct{ name, text string }{
		{"bandwidth", "maximum `SPEED` of the pair's migrations, such as 200MiB/s or unlimited (default for all migration flags: the host's configuration)"},
		{"downtime-max", "maximum `TIME` that the guest may pause at the end of a migration, such as 500ms"},
		{"auto-converge", "`yes` or no: slow the guest down if it writes faster than the network copies"},
		{"post-copy", "`yes` or no: use post-copy if a migration takes too long; a network failure then stops the guest, and QEMU before 10.1 cannot encrypt it"},
		{"timeout-per-gib", "`TIME` limit of a migration for each GiB, such as 30s"},
	} {
		tuning[t.name] = f.String(t.name, "", t.text)
	}
	completeFlag(c, "mechanism", []string{"replicated", "colo"})
	completeFlag(c, "separation", []string{"host", "chassis", "rack", "pod", "datacenter"})
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		set.Name = args[0]
		if err := ft.CheckName(set.Name); err != nil {
			return usage(c, "pair: %v", err)
		}
		var err error
		if set.Primary, err = parseInstance(primary); err != nil {
			return usage(c, "--primary: %v", err)
		}
		if set.Secondary, err = parseInstance(secondary); err != nil {
			return usage(c, "--secondary: %v", err)
		}
		if set.Primary == set.Secondary {
			return usage(c, "--primary and --secondary both name %s, but must be different guests", primary)
		}
		if err := set.Mechanism.UnmarshalText([]byte(mechanism)); err != nil {
			return usage(c, "--mechanism: %v", err)
		}
		if separation != "" {
			if err := set.Separation.UnmarshalText([]byte(separation)); err != nil {
				return usage(c, "--separation: %v", err)
			}
		}
		if err := checkOneSeparation(c, set.SeparateBy); err != nil {
			return err
		}
		for _, name := range ft.MigrationOptionNames {
			if !f.Changed(name) {
				continue
			}
			if set.Migration == nil {
				set.Migration = &ft.MigrationOptions{}
			}
			if err := config.SetMigrationOption(set.Migration, name, *tuning[name]); err != nil {
				return usage(c, "--%s: %v", name, err)
			}
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		instances := fmt.Sprintf("primary %s on %s, secondary %s on %s", set.Primary.Domain, set.Primary.Host, set.Secondary.Domain, set.Secondary.Host)
		return a.sendChange(ctx, func(ctx context.Context) error { return cl.SetPair(ctx, set) }, set,
			fmt.Sprintf("pair %s is set: %s", set.Name, instances), fmt.Sprintf("pair %s would be set: %s", set.Name, instances))
	})
}

// parseInstance parses HOST/DOMAIN. Neither name may contain a slash, which libvirt does not allow in a domain's name either.
func parseInstance(s string) (ft.Instance, error) {
	host, domain, ok := strings.Cut(s, "/")
	if s == "" {
		return ft.Instance{}, fmt.Errorf("missing: want HOST/DOMAIN")
	}
	hasBothNames := ok && host != "" && domain != ""
	if !hasBothNames || strings.Contains(domain, "/") {
		return ft.Instance{}, fmt.Errorf("%q is not valid: want HOST/DOMAIN, such as host-a/vm-1p", s)
	}
	if err := ft.CheckName(host); err != nil {
		return ft.Instance{}, fmt.Errorf("host: %w", err)
	}
	return ft.Instance{Host: ft.HostID(host), Domain: domain}, nil
}

// unsetAnswer is the JSON of the commands that remove a pair or a group.
type unsetAnswer struct {
	Unset string `json:"unset"` // the name of the pair or group
}

func (a *app) pairUnsetCommand() *cobra.Command {
	return a.setClusterAction(a.changeFlags(&cobra.Command{
		Use:   "unset NAME",
		Short: "Separate a pair into two ordinary guests",
		Long: `Removes the pair from both guests' metadata. The guests keep running, and ftagent no longer manages
them.

For a mirrored or COLO guest, use "ftctl unprotect" instead. This command would also delete that
guest's replica, so it asks for confirmation first.`,
		Example: "  ftctl pair unset vm-1",
		Args:    oneArg("NAME"),

		ValidArgsFunction: a.completeArgs(pairNames),
	}), a.unsetPair)
}

// unsetPair implements "ftctl pair unset". For a mirrored or COLO guest, removing the pair deletes the replica, so it asks
// first.
func (a *app) unsetPair(ctx context.Context, cl Cluster, args []string) error {
	s, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	pair := args[0] // The name need not be in the status, because the leader also knows pairs of which only metadata remains.
	p, err := operation.Lookup(s, pair)
	if p != nil {
		pair = p.Name
	} else if err != nil && ft.CauseOf(err) != ft.CauseNoPair {
		return err
	}
	unset := func(ctx context.Context) error { return cl.UnsetPair(ctx, pair) }
	// The pair consists of two separate guests, so no replica is deleted.
	if p == nil || !p.Mechanism.IsMirroredOrCOLO() {
		return a.sendChange(ctx, unset, unsetAnswer{pair}, "pair "+pair+" was removed; its guests keep running", "pair "+pair+" would be removed; its guests would keep running")
	}
	name, deleted := p.Called(), protect.DescribeDeletion(*p)
	if err := checkWithDryRun(ctx, unset); err != nil {
		return err
	}
	protect.NoteRemovals(ctx, cl, a.noteLog(ctx), &s, *p)
	if a.isDryRun {
		return a.printDryRun(unsetAnswer{pair}, "this would delete %s", deleted)
	}
	if err := a.Confirm(ctx, "Delete "+deleted+"?", nothingChanged, "this would remove the protection of a guest: use "+text.Command("ftctl unprotect", name)); err != nil {
		return err
	}
	done := name + " is no longer protected"
	if p.Stopped == "" {
		done += "; it keeps running"
	}
	return a.sendChange(ctx, unset, unsetAnswer{pair}, done, "")
}
