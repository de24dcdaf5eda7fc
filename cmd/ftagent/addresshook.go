package main

import (
	"github.com/spf13/cobra"

	"ftagent/internal/host/address"
)

func addressHookCommand() *cobra.Command {
	return &cobra.Command{
		Use: address.HelperCommand, Short: "Run one address hook for the agent", Hidden: true, Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return address.InstalledHelper(cmd.ErrOrStderr()).Serve(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}
