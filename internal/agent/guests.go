package agent

import (
	"context"

	"github.com/rs/zerolog"

	"ftagent/internal/lease"
	"ftagent/internal/livemigrate"
	"ftagent/internal/membership"
	"ftagent/internal/promote"
	"ftagent/internal/wire"
)

// guestAPI is what other hosts, and the leader, do with the guests of this host.
type guestAPI struct {
	*membership.Cluster
	hypervisor Hypervisor
	terms      *livemigrate.TermGate
	askLeader  func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error)
	reportSoon signal
	log        zerolog.Logger
	// The following are as in Agent.
	colo        *coloParts
	leases      *lease.Keeper
	switchovers *switchovers
	promotions  *promote.Runner
}
