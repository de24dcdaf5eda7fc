package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/config"
	"ftagent/internal/host/freeze"
	"ftagent/internal/machine/virt"
)

// thawCommand returns the command that systemd runs after each exit of the agent.
func thawCommand(stderr io.Writer) *cobra.Command {
	var path string
	c := &cobra.Command{
		Use: "thaw", Short: "Thaw the guests that the agent has left frozen", Hidden: true, Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return thaw(cmd.Context(), path, stderr) },
	}
	c.Flags().StringVarP(&path, "config", "c", config.DefaultPath, "the configuration `file`")
	return c
}

func thaw(ctx context.Context, path string, stderr io.Writer) error {
	c, err := parse(path)
	if err != nil { // The agent cannot start with this file, so nothing else would thaw the guests.
		c = config.Default()
	}
	log := logger(c.Log, stderr)
	hypervisor, err := hypervisorOf(c, log)
	libvirt, hasGuests := hypervisor.(*virt.Client)
	if err != nil || !hasGuests {
		return err
	}
	freezer := freeze.New(freeze.Options{Libvirt: libvirt, Markers: statefile.Dir(c.Cluster.DataDir), Log: log})
	if len(freezer.Marked()) == 0 {
		return nil
	}
	defer clock.Go(ctx, func(ctx context.Context) { _ = libvirt.Run(ctx) })() // ThawLeft reports that libvirt is not reachable.
	return freezer.ThawLeft(ctx)
}
