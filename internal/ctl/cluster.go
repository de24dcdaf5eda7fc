package ctl

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ctl/setup"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

func (a *app) clusterCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "cluster",
		Short: "Create a cluster, invite hosts, or dump its state",
		Long: `To create a cluster, run "ftctl cluster init" on the first host, and then "ftctl cluster invite".
The second command prints a token, which the other hosts pass to "ftctl join". To install the keys
and certificates manually instead, see "ftctl ca issue".`,
		Example: `  ftctl cluster init                     run on the first host
  ftctl cluster invite host-b host-c     print the token for the other hosts`,
	})
	a.configFlag(c)
	c.AddCommand(a.clusterInitCommand(), a.clusterInviteCommand(), a.clusterPrepareCommand(), a.finishUpgradeCommand(), a.dumpCommand())
	return c
}

// addHostFlags adds the flags that describe this host to "ftctl cluster init" or "ftctl join".
func addHostFlags(c *cobra.Command, h *setup.Host) {
	f := c.Flags()
	f.StringVar(&h.Name, "name", "", "`NAME` of this host, unique in the cluster (default: the machine's host name)")
	f.StringVar(&h.Address, "address", "", "`IP` address of this host for the other hosts (default: detected)")
	f.StringVar(&h.ReplicationAddress, "replication-address", "", "`IP` address of this host for replication, for example on a direct link (default: --address)")
	f.StringVar(&h.Labels.Rack, "rack", "", "`RACK` of this host (default: none, and each host is its own fault domain)")
	f.StringVar(&h.Labels.Chassis, "chassis", "", "`CHASSIS` of this host")
	f.StringVar(&h.Labels.Pod, "pod", "", "`POD` of this host")
	f.StringVar(&h.Labels.Datacenter, "datacenter", "", "`DATACENTER` of this host")
	f.BoolVar(&h.Libvirt, "libvirt", false, "install the keys of libvirt and QEMU even without a terminal or --yes; --libvirt=false leaves libvirt as it is")
	f.BoolVar(&h.NoStart, "no-start", false, "only write the files; do not start the agent or prepare libvirt")
}

// completeHost validates the description of this host, and fills in missing values.
func completeHost(c *cobra.Command, h *setup.Host) error {
	h.LeaveLibvirt = c.Flags().Changed("libvirt") && !h.Libvirt
	if h.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("the machine's host name could not be determined (%w); use --name", err)
		}
		h.Name = name
	}
	if err := ft.CheckName(h.Name); err != nil {
		return exit.New(exit.Usage, "--name: "+err.Error(), "")
	}
	if h.Address != "" && net.ParseIP(h.Address) == nil {
		return exit.New(exit.Usage, fmt.Sprintf("--address %q is not an IP address", h.Address), "")
	}
	if h.ReplicationAddress != "" && !net.ParseIP(h.ReplicationAddress).IsGlobalUnicast() {
		return exit.New(exit.Usage, fmt.Sprintf("--replication-address %q is not an IP address that another host can reach", h.ReplicationAddress), "")
	}
	for _, l := range []string{h.Labels.Rack, h.Labels.Chassis, h.Labels.Pod, h.Labels.Datacenter} {
		if err := ft.CheckName(l); l != "" && err != nil {
			return exit.New(exit.Usage, "label: "+err.Error(), "")
		}
	}
	if h.Witness && h.Labels == (ft.Labels{}) { // A witness without labels counts as a rack of its own.
		h.Labels.Rack = h.Name
	}
	return nil
}

// preparesLibvirt is the part of their help that "ftctl cluster init" and "ftctl join" share.
const preparesLibvirt = `The command also prepares libvirt, as "ftctl cluster prepare" does. It lists the changes first, and
asks once. Without a terminal and without --yes, it leaves libvirt as it is.`

func (a *app) clusterPrepareCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "prepare",
		Short: "Prepare this host's libvirt for the cluster",
		Long: `Makes the changes that this host's libvirt still needs. "ftctl cluster init" and "ftctl join" do the
same, so you need this command only if they have skipped that step or failed in it, or if you have
set up the host in another way. It lists the changes first, and asks once. It can:

  - install the keys and certificates of libvirt and QEMU
  - enable libvirt's TLS socket, and restart libvirtd, or virtproxyd with modular daemons
  - raise the limit on libvirt's worker threads
  - enable libvirt-guests, and let it shut guests down but not start them
  - start the storage pool and the network "default", if the host has no other

Running guests are not disturbed. The command never replaces certificates of your own, and opens no
port in the firewall.`,
		Example: `  ftctl cluster prepare --dry-run
  ftctl cluster prepare --yes`,
		Args: noArgs,
	}
	return a.setAction(a.changeFlags(c), func(ctx context.Context, _ []string) error { return a.machine().Prepare(ctx) })
}

func (a *app) clusterInitCommand() *cobra.Command {
	var h setup.Host
	var voters []string
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster with this host as the first one",
		Long: `Creates a cluster with this host as its first member. The command creates the cluster's certificate
authority (CA) and gossip key, this host's certificate and the configuration, and starts the agent.
The CA is in the directory ca/ next to the configuration, and only root can read it. Keep a copy of
that directory in a safe place.

` + preparesLibvirt + `

The voters are the hosts that elect the leader. By default, the leader chooses them as hosts join:
it picks three hosts in different fault domains, and replaces any that are lost. With --voters, you
choose 1, 2, 3 or 5 hosts, which may join later. To change the voters afterwards, use "ftctl voters".

Without --rack, each host is its own fault domain. With --rack, a replica is never placed in the same
rack as its guest, and every host that joins must name its rack.`,
		Example: `  ftctl cluster init
  ftctl cluster init --dry-run                                 only list the changes
  ftctl cluster init --rack r1 --voters host-a,host-c,host-e   three voters; two of them join later`,
		Args: noArgs,
	}
	addHostFlags(c, &h)
	c.Flags().StringSliceVar(&voters, "voters", nil, "`HOSTS` that elect the leader (default: the leader chooses)")
	separation := c.Flags().String("separation", "", "keep guests and their replicas apart by this `LEVEL` (default: rack, or host without a label)")
	completeFlag(c, "separation", []string{"host", "chassis", "rack", "pod", "datacenter"})
	return a.setAction(a.changeFlags(c), func(ctx context.Context, _ []string) (err error) {
		if c.Flags().Changed("separation") {
			if h.Separation, err = ft.ParseLevel(*separation); err != nil {
				return usage(c, "--separation %q: want host, chassis, rack, pod or datacenter", *separation)
			}
		}
		if err := completeHost(c, &h); err != nil {
			return err
		}
		return a.machine().Init(ctx, h, voters)
	})
}

func (a *app) clusterInviteCommand() *cobra.Command {
	var lifetime time.Duration
	var listen, address string
	var hosts int
	c := &cobra.Command{
		Use:               "invite [HOST...]",
		ValidArgsFunction: a.completeArgs(deadHosts), // Any other host to invite is new, so its name is not known.
		Short:             "Print a token with which hosts can join",
		Long: `Prints a token for "ftctl join", and waits until the named hosts have joined or the token has
expired. Each host can use the token once. If you name no hosts, the token is valid for the first
host that uses it (or the first N, with --hosts N), so treat it like a password. Ctrl-C invalidates
the token.

Run the command as root on the host that has the certificate authority (see "ftctl cluster init").
New hosts must be able to reach TCP port 7948 on that host.

A host that joins with the name of a dead host replaces it, and the old host's certificates become
invalid. The name of a live host cannot be reused.`,
		Example: `  ftctl cluster invite host-b            let host-b join within half an hour
  ftctl cluster invite host-b host-c     let both hosts join with one token
  ftctl cluster invite --hosts 5         let any five hosts join`,
	}
	f := c.Flags()
	f.DurationVar(&lifetime, "for", 30*time.Minute, "`TIME` until the token expires")
	f.IntVar(&hosts, "hosts", 1, "let `N` hosts join")
	f.StringVar(&listen, "listen", ":"+setup.JoinPort, "listen on `ADDRESS:PORT`")
	f.StringVar(&address, "address", "", "`IP` address of this host for the new hosts (default: the gossip address)")
	return a.setAction(a.changeFlags(c), func(ctx context.Context, names []string) error {
		if lifetime <= 0 || hosts < 1 {
			return usage(c, "--for %v, --hosts %d: want more than 0", lifetime, hosts)
		}
		if len(names) > 0 && f.Changed("hosts") {
			return usage(c, "--hosts: omit it if you name the hosts")
		}
		var named []ft.HostID
		for _, n := range names {
			if err := ft.CheckName(n); err != nil {
				return usage(c, "%v", err)
			}
			if !slices.Contains(named, ft.HostID(n)) {
				named = append(named, ft.HostID(n))
			}
		}
		if len(named) > 0 {
			hosts = len(named)
		}
		return a.machine().Invite(ctx, lifetime, hosts, named, listen, address)
	})
}

func (a *app) joinCommand() *cobra.Command {
	var h setup.Host
	c := &cobra.Command{
		Use:   "join TOKEN",
		Short: "Add this host to a cluster",
		Long: `Adds this host to a cluster, using a token from "ftctl cluster invite". The command fetches a
certificate and the gossip key, writes the configuration, and starts the agent. The host's private
key is generated locally and never leaves the host. If the cluster has racks, --rack is required.

` + preparesLibvirt + `
Otherwise it ends with the checks of "ftctl doctor", and prints what still needs attention.

Run the command as root on a host that is not in a cluster yet. The host inherits the following
settings if the inviting host has changed them, and keeps all of its other settings:

  ` + strings.Join(config.Inherited(), "\n  ") + `

A witness (--witness) is a machine that votes but runs no guests. It makes failover possible between
only two hosts, and needs neither libvirt nor QEMU. Without a label, it counts as a rack of its own.`,
		Example: `  ftctl join ft1-…
  ftctl join ft1-…  --rack r2
  ftctl join ft1-…  --witness`,
		Args: oneArg("TOKEN"),
	}
	addHostFlags(c, &h)
	c.Flags().BoolVar(&h.Witness, "witness", false, "join as a witness, which votes but runs no guests")
	a.configFlag(c)
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		if h.Witness && (h.Libvirt || h.ReplicationAddress != "") {
			return usage(c, "a witness runs no guests: omit --libvirt and --replication-address")
		}
		t, err := pki.ParseToken(args[0])
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		if err := a.machine().CheckNotInCluster(); err != nil {
			return err
		}
		if err := completeHost(c, &h); err != nil {
			return err
		}
		m := a.machine()
		awaited, err := m.Join(ctx, t, h)
		if err != nil || a.isDryRun {
			return err
		}
		if hasStarted := !h.NoStart && m.Start != nil; hasStarted && m.CanConfirm {
			return a.checkAfterJoin(ctx, awaited)
		}
		ui.Tellf(a.Stdout, "See:  ftctl status\n")
		return nil
	})
}

// machine returns the object that manages this machine's keys and configuration files.
func (a *app) machine() *setup.Machine {
	return &setup.Machine{
		ConfigFile: a.o.ConfigFile, Root: a.o.Root, Version: a.o.Version, Stdout: a.Stdout, Stderr: a.Stderr, DryRun: a.isDryRun,
		Connect: func() (setup.Cluster, error) { return a.cluster() }, Start: a.o.Start, ReloadLibvirt: a.o.ReloadLibvirt,
		Run: a.o.RunProgram, CanConfirm: a.Yes || ui.Terminal(a.Stdin),
		Confirm: func(ctx context.Context, question, declined string) error {
			return a.askToConfirm(ctx, declined, "%s", question)
		},
	}
}
