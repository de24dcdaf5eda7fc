// Command host is ftagent run with an in-memory hypervisor. The tests of mixed versions also build it with the agent of the
// previous release, so it may only use what that has.
//
//	host remote VERSION ADDRESS FILE   runs one agent, whose hypervisor belongs to the process at ADDRESS
//	host site VERSION FILE...          runs several agents and their hypervisors, which can mirror guests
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
	run := runRemote
	if os.Args[1] == "site" {
		run = runSite
	}
	if err := run(ctx, os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "host:", err)
		os.Exit(1)
	}
}

// runRemote runs an agent. args are the address of its hypervisor, and its configuration file.
func runRemote(ctx context.Context, version string, args []string) error {
	c, err := readConfig(args[1])
	if err != nil {
		return err
	}
	h, err := remote.Dial(args[0], string(c.Host.Name))
	if err != nil {
		return err
	}
	return runAgent(ctx, version, c, h)
}

func readConfig(file string) (*config.Config, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return config.Parse(file, text)
}

// runAgent runs an agent until ctx ends.
func runAgent(ctx context.Context, version string, c *config.Config, h agent.Hypervisor) error {
	text, err := os.ReadFile(c.Gossip.KeyFile)
	if err != nil {
		return err
	}
	keys, err := config.Keyring(text)
	if err != nil {
		return err
	}
	epoch, err := agent.NextEpoch(c.Cluster.DataDir, time.Now())
	if err != nil {
		return err
	}
	o := agent.Options{
		Config: c, Hypervisor: h, Keys: keys, Version: version, Epoch: epoch, Root: fstest.MapFS{},
		Log: zerolog.New(os.Stderr).Level(zerolog.InfoLevel).With().Timestamp().Str("host", string(c.Host.Name)).Logger(),
	}
	if _, isLocal := h.(siteHost); isLocal {
		o.BootID = fmt.Sprint("boot-", epoch)
		o.Root = fstest.MapFS{"etc/libvirt/hooks/qemu.d/50-ftagent": {Data: []byte("#!/bin/sh\n"), Mode: 0o755}}
	}
	a, err := agent.New(o)
	if err != nil {
		return err
	}
	return a.Run(ctx)
}
