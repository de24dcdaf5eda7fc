package main

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/agent"
	"ftagent/internal/config"
)

func shutdownCommand() *cobra.Command {
	var path string
	c := &cobra.Command{
		Use: "prepare-shutdown", Short: "Make the other hosts independent of this one, which shuts down", Args: usageArgs(cobra.NoArgs),
		Long: "Lets the guests of other hosts continue without their replicas here, so that none of their writes waits. One of two voters\n" +
			"also leaves its vote to the other. The packages run it when the host shuts down, before its guests are stopped.\n" +
			"It lasts until the agent is restarted, or for 15 minutes.",
		RunE: func(cmd *cobra.Command, _ []string) error { return prepareShutdown(cmd.Context(), path) },
	}
	c.Flags().StringVarP(&path, "config", "c", config.DefaultPath, "the configuration `file`")
	return c
}

func prepareShutdown(ctx context.Context, path string) error {
	c, err := load(path)
	if err != nil {
		return err
	}
	ask, err := agent.Local(c)
	if err != nil {
		return err
	}
	defer ask.Close()
	return ask.PrepareShutdown(ctx)
}
