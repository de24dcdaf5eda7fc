package ctl

import (
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
)

// This file has the flags --allowed-hosts and --prefer.

const allowedHostsName = "allowed-hosts"

// allowedHostsFlag adds --allowed-hosts to a command.
func allowedHostsFlag(c *cobra.Command, allowed *ft.AllowedHosts, usage string) {
	c.Flags().Var((*allowedHosts)(allowed), allowedHostsName, usage)
}

// allowedHosts implements pflag.Value for --allowed-hosts. If the flag is repeated, its selectors add up.
type allowedHosts ft.AllowedHosts

func (v *allowedHosts) String() string { return ft.AllowedHosts(*v).String() }

func (v *allowedHosts) Type() string { return "SELECTORS" }

func (v *allowedHosts) Set(s string) error {
	if s != "" {
		for selector := range strings.SplitSeq(s, ",") {
			*v = append(*v, strings.TrimSpace(selector))
		}
	}
	return ft.AllowedHosts(*v).Check()
}

// hostsFlags adds --allowed-hosts, --prefer and --no-clients to a command. The returned function yields their values, with nil for a flag that
// was not given.
func hostsFlags(c *cobra.Command) func() ft.HostsSpec {
	allowed := ft.AllowedHosts{} // A nil list would be sent as null, which means that nothing changes.
	allowedHostsFlag(c, &allowed, "keep the guest and its replicas on the hosts that match one of these `SELECTORS`: host-a,licence=windows; '' for all hosts")
	preferred := c.Flags().String("prefer", "", "the `HOST` on which the guest should normally run; '' for its current host")
	noClients := c.Flags().Bool(noClientsName, false, "no client needs the guest's address, so it is protected without an address hook; --no-clients=false withdraws this")
	return func() (spec ft.HostsSpec) {
		if c.Flags().Changed(allowedHostsName) {
			spec.Allowed = &allowed
		}
		if c.Flags().Changed("prefer") {
			spec.Preferred = new(ft.HostID(*preferred))
		}
		if c.Flags().Changed(noClientsName) {
			spec.NoClients = noClients
		}
		return spec
	}
}
