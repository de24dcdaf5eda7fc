package main

import (
	"github.com/spf13/cobra"

	"ftagent/internal/machine/lvm"
)

func volumesCommand() *cobra.Command {
	return &cobra.Command{
		Use: "volumes", Short: "Answer one request of the agent about thin LVM volumes", Hidden: true, Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return lvm.Serve(cmd.Context(), lvm.Installed, cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}
