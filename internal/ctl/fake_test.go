package ctl

import (
	"context"
	"sync"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

type fake = agenttest.Agent

// runWithLeader is like Run, for an admin. The real engine runs the operations on the fake that the command connects to first.
func runWithLeader(ctx context.Context, o Options) int {
	var once sync.Once
	release := func() {}
	defer func() { release() }()
	connect := o.Connect
	o.Connect = func(at Target) (Cluster, error) {
		c, err := connect(at)
		if err == nil {
			once.Do(func() { release = useEngine(c) })
		}
		return c, err
	}
	return Run(api.As(ctx, o.By, wire.AccessAdmin), o)
}

// useEngine starts the engine of the fake that a cluster embeds.
func useEngine(c Cluster) (release func()) {
	if contact, isContact := c.(through); isContact { // The leader outlives the agent that ftctl talks to.
		c = contact.fleet
	}
	return c.(interface {
		UseEngine(operation.Cluster) func()
	}).UseEngine(c)
}

// wantedReplicas returns all replicas that were requested.
func wantedReplicas(f *fake) (all []ft.ReplicaSpec) {
	for _, r := range agenttest.Sent[wire.WantReplicas](f) {
		all = append(all, r.Specs...)
	}
	return all
}

// endedPairs returns the pairs whose protection was ended.
func endedPairs(f *fake) (all []string) {
	for _, r := range agenttest.Sent[wire.UnprotectRequest](f) {
		all = append(all, r.Pair)
	}
	return all
}
