package migrations

import "ftagent/internal/ft"

// Metadata returns the current form of the pair metadata of a guest or a replica. It is applied whenever metadata is read from
// libvirt, so no report and no failover can come before it. The next change of the metadata stores the result.
//
// Version 0.2 mirrored guests without the relay. Their QEMU acknowledged a write even if it had failed on the replica, so such a
// replica may be missing writes although its metadata say that it is in sync. It therefore becomes outdated, and its guest needs
// a resync. Package quorums disconnects a running guest from that replica.
func Metadata(m ft.PairMetadata) (ft.PairMetadata, error) {
	switch state := m.State(); {
	case !WithoutRelay(&m):
		return m, nil
	case state == ft.ReplicaInSync:
		return m.Apply(ft.Outdate{})
	case state.HasReplica() && state != ft.Diskless: // A guest whose own disk has failed cannot run without its replica.
		return m.Apply(ft.GoStandalone{Resync: true})
	}
	return m, nil
}

// WithoutRelay reports whether m belongs to a mirrored guest that has had a replica but has never used the relay, or to such a
// replica. m may be nil.
func WithoutRelay(m *ft.PairMetadata) bool {
	if m == nil || m.Replication == nil || !m.Mechanism.Has(ft.DiskReplica) {
		return false
	}
	return m.Replication.Generation > 0 && !m.Replication.ReplicaRequired
}
