package ctl

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

const configLong = `Shows and changes the settings that apply to the whole cluster. A value that you set is stored in the
cluster state, takes effect on all hosts without a restart, and overrides the value in each host's
ftagent.toml. The files are not changed, and apply again when you unset the value.

"man ftagent.toml" describes the settings. Those that "ftctl config list" does not show can be set
only in the files.`

func (a *app) configCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "config",
		Short: "Show and change the settings of the whole cluster",
		Long:  configLong,
		Example: `  ftctl config list
  ftctl config get failover.mode
  ftctl config set protect.replicas 2
  ftctl config unset protect.replicas`,
	})
	c.AddCommand(a.configListCommand(), a.configGetCommand(), a.configSetCommand(), a.configUnsetCommand())
	return c
}

func (a *app) configListCommand() *cobra.Command {
	return a.setClusterAction(&cobra.Command{
		Use:   "list",
		Short: "List the settings, and where each value comes from",
		Long: `Lists the settings that apply to the whole cluster. The source of a value is "cluster" if it was set
with "ftctl config set", "file" if it is in the leader's ftagent.toml, and otherwise "default".`,
		Example: "  ftctl config list",
		Args:    noArgs,
	}, func(ctx context.Context, cl Cluster, _ []string) error {
		all, err := cl.Config(ctx)
		if err != nil {
			return err
		}
		return a.Print(all, func(p *ui.Page) { p.Config(all) })
	})
}

// configValueAnswer is `ftctl config get -o json`.
type configValueAnswer struct {
	Version int `json:"version"`
	wire.Setting
}

func (a *app) configGetCommand() *cobra.Command {
	return a.setClusterAction(&cobra.Command{
		Use:   "get KEY",
		Short: "Print the value of one setting",
		Long: `Prints only the value of a setting, in the form that "ftctl config set" accepts.
With -o json, it also prints where the value comes from.`,
		Example:           "  ftctl config get failover.mode",
		Args:              oneArg("KEY"),
		ValidArgsFunction: completeSettingKey,
	}, func(ctx context.Context, cl Cluster, args []string) error {
		all, err := cl.Config(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all.Settings, func(s wire.Setting) bool { return s.Key == args[0] })
		if i < 0 {
			return noSuchSetting(args[0])
		}
		setting := all.Settings[i]
		return a.Print(configValueAnswer{Version: 1, Setting: setting}, func(p *ui.Page) { p.Linef("%s", setting.Value) })
	})
}

// noSuchSetting returns the error for a key that is not among the leader's cluster settings.
func noSuchSetting(key string) error {
	if config.IsFileKey(key) {
		return exit.New(exit.Usage, key+" is not a cluster setting, so ftctl cannot read it", "look in the ftagent.toml of each host; a setting that is not there has its default")
	}
	if err := config.CheckClusterKey(key); err != nil {
		return exit.New(exit.Usage, err.Error(), "ftctl config list")
	}
	return exit.New(exit.Refused, "the leader does not know the setting "+key, "upgrade ftagent on all hosts")
}

func (a *app) configSetCommand() *cobra.Command {
	return a.setClusterAction(a.changeFlags(&cobra.Command{
		Use:   "set KEY VALUE",
		Short: "Set a value for the whole cluster",
		Long: `Sets a value for the whole cluster, after checking it as "ftagent validate" checks a file. This
requires the admin role.

Write VALUE as in ftagent.toml. A string needs no quotes, and the names of a list can be separated by
commas. Give several KEY VALUE pairs to change the settings together, either all of them or none.`,
		Example: `  ftctl config set failover.mode confirm --reason "network maintenance"
  ftctl config set policy.separation rack,power --dry-run
  ftctl config set verify.every 14d verify.windows '["* 1-4 * * 6", "* 1-4 * * 0"]'`,
		Args:              keyValuePairs,
		ValidArgsFunction: completeSettingKey,
	}), func(ctx context.Context, cl Cluster, args []string) error {
		values := map[string]string{}
		for pair := range slices.Chunk(args, 2) {
			if _, isRepeated := values[pair[0]]; isRepeated {
				return usage(a.command, "%q is given twice", pair[0])
			}
			values[pair[0]] = pair[1]
		}
		return a.changeConfig(ctx, cl, wire.ConfigRequest{Set: values})
	})
}

// keyValuePairs requires one or more pairs of arguments.
func keyValuePairs(c *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return usage(c, "%q: KEY and VALUE are missing", c.CommandPath())
	case len(args)%2 != 0:
		return usage(c, "%q: the VALUE after %q is missing", c.CommandPath(), args[len(args)-1])
	}
	return nil
}

func (a *app) configUnsetCommand() *cobra.Command {
	return a.setClusterAction(a.changeFlags(&cobra.Command{
		Use:   "unset KEY...",
		Short: "Remove a cluster value, so that the files apply again",
		Long: `Removes the cluster values of one or more settings. Each host then uses the value in its own
ftagent.toml, or the default. This requires the admin role.`,
		Example: "  ftctl config unset failover.mode",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage(c, "%q: KEY is missing", c.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: completeSettingKey,
	}), func(ctx context.Context, cl Cluster, args []string) error {
		return a.changeConfig(ctx, cl, wire.ConfigRequest{Unset: args})
	})
}

// changeConfig sends a request that changes cluster settings, and prints the result. With --dry-run, the leader only checks the
// request.
func (a *app) changeConfig(ctx context.Context, cl Cluster, r wire.ConfigRequest) error {
	if a.isDryRun {
		ctx = api.DryRun(ctx)
	}
	r.By, r.Reason = a.o.By, a.target.Reason
	response, err := cl.ChangeConfig(ctx, r)
	if err != nil {
		return err
	}
	for _, warning := range response.Warnings {
		a.Warn("%s", warning)
	}
	return a.Print(response, func(p *ui.Page) { p.ConfigChange(response, a.isDryRun) })
}

// completeSettingKey offers the names of the cluster settings as the first argument.
func completeSettingKey(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return config.ClusterKeys(), cobra.ShellCompDirectiveNoFileComp
}
