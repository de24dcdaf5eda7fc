// Command host is ftagent run with an in-memory hypervisor that belongs to another process. The test of mixed versions
// also builds it with the agent of the previous release, so it may only use what that has.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing/fstest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/agent"
	"ftagent/internal/config"
	"ftagent/test/mixed/remote"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "host:", err)
		os.Exit(1)
	}
}

// run runs an agent with the given version and configuration, and with the hypervisor at the given address.
func run(ctx context.Context, version, file, hypervisor string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	c, err := config.Parse(file, text)
	if err != nil {
		return err
	}
	text, err = os.ReadFile(c.Gossip.KeyFile)
	if err != nil {
		return err
	}
	keys, err := config.Keyring(text)
	if err != nil {
		return err
	}
	h, err := remote.Dial(hypervisor, string(c.Host.Name))
	if err != nil {
		return err
	}
	epoch, err := agent.NextEpoch(c.Cluster.DataDir, time.Now())
	if err != nil {
		return err
	}
	a, err := agent.New(agent.Options{
		Config: c, Hypervisor: h, Keys: keys, Version: version, Epoch: epoch, Root: fstest.MapFS{},
		Log: zerolog.New(os.Stderr).Level(zerolog.InfoLevel).With().Timestamp().Str("host", string(c.Host.Name)).Logger(),
	})
	if err != nil {
		return err
	}
	return a.Run(ctx)
}
