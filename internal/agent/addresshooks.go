package agent

import (
	"context"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/address"
	"ftagent/internal/host/worker"
)

// buildAddressHooks builds the reconciler that makes the network addresses of protected guests follow them.
func (a *Agent) buildAddressHooks() {
	protection := a.guests.protection
	hooks := a.o.AddressHooks
	if hooks == nil || !protection.Protects() {
		hooks = noAddressHooks{}
	}
	o := address.Options{
		Host: a.Host, Hooks: hooks, Store: statefile.Dir(a.cfg.Cluster.DataDir), Listing: protection.Workers().Newest, Describe: protection.DescribeCopy,
		Epochs: a.epochsOfLiveHosts, Changed: a.reportSoon.kick, Log: a.component("address"),
	}
	a.guests.addresses = address.NewReconciler(o)
	protection.Workers().OnEvent(func(context.Context, worker.Listing) { a.guests.addresses.Wake() })
}

// epochsOfLiveHosts returns the epoch of each live host's agent, which increases with every start of that agent.
func (a *Agent) epochsOfLiveHosts() map[ft.HostID]uint64 {
	epochs := map[ft.HostID]uint64{}
	for _, received := range a.Gossip.Availabilities() {
		if m, known := a.Gossip.Member(received.Host); known && m.State == ft.StateAlive {
			epochs[received.Host] = received.ReportVersion.Epoch
		}
	}
	return epochs
}

// noAddressHooks implements address.Hooks for a host without hooks.
type noAddressHooks struct{ address.Hooks }

func (noAddressHooks) Find(string) address.Hook { return address.Hook{} }
