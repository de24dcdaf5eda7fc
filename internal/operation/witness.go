package operation

import (
	"context"
	"slices"

	"ftagent/internal/ft"
)

// SnapshotWithWitnesses returns the leader's snapshot with Witness set for each host, for commands that explain why hosts
// accept no guests. In the plain snapshot a witness looks like a cordoned host, and only the status distinguishes them.
func SnapshotWithWitnesses(ctx context.Context, c Cluster) (ft.Snapshot, error) {
	s, err := c.Snapshot(ctx)
	if err != nil || !slices.ContainsFunc(s.Hosts, func(h ft.Host) bool { return h.Cordoned }) {
		return s, err
	}
	status, err := c.Status(ctx)
	hosts := status.HostsByName()
	for i, h := range s.Hosts {
		s.Hosts[i].Witness = hosts[h.Name] != nil && hosts[h.Name].IsWitness()
	}
	return s, err
}
