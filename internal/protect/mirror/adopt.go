package mirror

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// adopt returns a mirrored guest's metadata, after it has made them name the newest replica that the guest writes to.
//
// An order completes a replica in QEMU before the metadata name it. If it is stopped between the two, the leader knows nothing of a
// replica that may be started. The next order to that host finishes the move. Everybody else calls adopt, which also marks the pair as
// unprotected: the guest leaves all its replicas, once the leader has ruled out the newest one. Peer and Next still name the hosts of
// both replicas, for the next order to remove them.
func adopt(ctx context.Context, hv protect.Hypervisor, m protect.Monitor, uuid string, mark ft.PairMark) (ft.PairMark, error) {
	current, _, err := NewPrimary(m).replicas(ctx, mark.Replication.Copied())
	newest := slices.Max(append(current, 0))
	if err != nil || newest <= mark.Replication.Generation {
		return mark, err
	}
	return protect.Apply(ctx, hv, uuid, mark, ft.AdoptReplica{Generation: newest})
}
