package voting

import (
	"context"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/leader/control/fencing"
	"ftagent/internal/leader/control/loop"
)

// Options are what the types of this package need from the agent.
type Options struct {
	Cluster *membership.Cluster
	Core    *loop.Core
	Config  *config.Live
	Peers   Peers
	Terms   Terms
	Devices fencing.Devices
	// Release is the version of this agent.
	Release string
	// Guests returns the guests of this host, with their health.
	Guests func(context.Context) ([]ft.Guest, error)
	// Report makes this host send its report soon. It does not block.
	Report func()
	Log    zerolog.Logger
}

// Peers reaches the other hosts.
type Peers interface {
	// To returns an API client for another host.
	To(ft.HostID) *api.Client
}

// Terms stores the highest leader's term that this host has seen, so that the host can refuse orders from a deposed leader.
type Terms interface {
	Highest() ft.Term
	// Admit returns an error for a term below the highest one, and stores a term above it.
	Admit(ft.Term) error
}
