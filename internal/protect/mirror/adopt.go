package mirror

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// adopt returns a mirrored guest's metadata, after it has made them name the newest replica that the guest writes to.
//
// An order attaches a replica before the metadata name it. If it is interrupted between the two, the leader knows nothing of a replica
// that could be promoted. The next order to that host commits it. Everybody else calls adopt, which also makes the guest standalone:
// it leaves all its replicas, once the ledger has outdated the newest. Peer and Next still name their hosts, so that an order can
// remove them.
func adopt(ctx context.Context, hv protect.Hypervisor, m protect.Monitor, uuid string, meta ft.PairMark) (ft.PairMark, error) {
	current, _, err := NewPrimary(m).replicas(ctx, meta.Replication.Copied())
	newest := slices.Max(append(current, 0))
	if err != nil || newest <= meta.Replication.Generation {
		return meta, err
	}
	return protect.Apply(ctx, hv, uuid, meta, ft.AdoptReplica{Generation: newest})
}
