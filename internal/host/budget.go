package host

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/budget"
)

// diskTimer is a libvirt that can tell how long each running guest has waited for its disks.
type diskTimer interface {
	DiskTimes(ctx context.Context, each func(uuid string, requests uint64, took time.Duration)) error
}

// guestsWaits returns what the budget gives way to: the requests of all guests, and the way of mirrored writes to their replicas. The
// latter shows a full link sooner, and needs no answer from QEMU.
func (h *Host) guestsWaits(ctx context.Context) map[string]budget.Waits {
	all := map[string]budget.Waits{}
	relayed, _ := h.o.Relay.Guests(ctx) // the probes report a relay that is down
	for _, g := range relayed {
		if len(g.Replicas) > 0 {
			all["relay "+g.UUID] = budget.Waits{Requests: g.Counters.Writes, Time: g.Counters.Latency}
		}
	}
	if l, can := h.o.Libvirt.(diskTimer); can {
		add := func(uuid string, requests uint64, took time.Duration) {
			all[uuid] = budget.Waits{Requests: requests, Time: took}
		}
		if err := l.DiskTimes(ctx, add); err != nil {
			h.o.Log.Debug().Err(err).Msg("the latency of some guests is not known")
		}
	}
	return all
}

// BudgetShare returns how fast the resync or verification of a replica on this host may go.
func (h *Host) BudgetShare(ctx context.Context, _ ft.HostID, r wire.ShareRequest) (wire.Share, error) {
	if h.secondaries == nil {
		return wire.Share{}, h.noSecondaries()
	}
	return wire.Share{Limit: h.engine.Budget.Share(ctx, r.UUID, budget.Work{Rate: r.Rate, Short: r.Short})}, nil
}
