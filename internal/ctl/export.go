package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/operation/desired"
)

const exportLong = `Prints the cluster's configuration as YAML, for "ftctl apply": the settings that were set for the whole
cluster, the standing rules and their exemptions, the groups, the replicated pairs, and each protected
guest's number of replicas, start order, autostart, separation, allowed hosts and preferred host.

This backs up the configuration only. It contains neither the disks and definitions of the guests, nor
the hosts' ftagent.toml, certificates and keys.`

func (a *app) exportCommand() *cobra.Command {
	return a.setClusterAction(&cobra.Command{
		Use:     "export",
		Short:   "Print the settings, rules and protected guests as YAML",
		Long:    exportLong,
		Example: "  ftctl export > cluster.yaml",
		Args:    noArgs,
	}, func(ctx context.Context, cl Cluster, _ []string) error {
		current, err := cl.Configuration(ctx)
		if err != nil {
			return err
		}
		for _, pair := range current.Pairs {
			if !pair.IsComplete() {
				a.Warn("the replicated pair %s is left out, because the leader does not know both of its guests; see ftctl pairs", pair.Name)
			}
		}
		export := desired.ExportOf(current)
		if a.Format.IsJSON() {
			return a.Result(export, "")
		}
		file, err := export.YAML()
		if err != nil {
			return err
		}
		return a.Write(file)
	})
}
