package protect

import (
	"context"

	"ftagent/internal/ft"
)

// libvirt allows only one domain of each name on a host, and a secondary has the name of its guest. A copy of a deleted guest must
// not keep a new guest of the same name from being protected or restored, so it is renamed. It keeps its data, and can still be failed over.

// FreeName makes sure that no other domain on this host has the name of a guest that is to get a new secondary here, or to be
// restored here.
func (h *Secondaries) FreeName(ctx context.Context, name, uuid string) error {
	for _, other := range h.Workers.Newest().Guests {
		if other.Name != name || other.UUID == uuid {
			continue
		}
		return h.Locked(ctx, other.UUID, func(ctx context.Context) error {
			g, st, exists, err := h.Inspect(ctx, other.UUID) // The list may be older than a rename or a failover.
			if err != nil || !exists || g.Name != name {
				return err
			}
			return h.renameDeleted(ctx, g, st)
		})
	}
	return nil
}

// renameDeleted stops and renames g. It refuses unless g is a copy of a guest that the ledger lists as deleted, because any other
// replica may be protecting its guest. It also refuses if someone has started the guest from g. The caller has exclusive access to g.
func (h *Secondaries) renameDeleted(ctx context.Context, g ft.Guest, st State) error {
	isDeleted, err := h.isCopyOfDeleted(ctx, g)
	if err != nil {
		return err
	}
	if !isDeleted || st.Running {
		return Refuse(ft.RefusedClash, "%s has another guest with the name %s (%s)", h.Host, g.Name, g.UUID)
	}
	name := ft.NameWhenDeleted(g.Name, g.UUID)
	h.Log.Info().Str("guest", g.Name).Str("name", name).Msg("renaming the copy of a deleted guest, because another guest has its name")
	if g.State.Active() {
		err = h.Drivers.of(g).Terminate(ctx, g)
	}
	if err == nil {
		err = h.Hypervisor.Rename(ctx, g.UUID, name)
	}
	if err != nil && ctx.Err() == nil && !Unanswered(err) { // For example, the copy has saved memory. Another host must take the guest.
		return Refuse(ft.RefusedClash, "the copy of the deleted %s on %s cannot be renamed: %v", g.Name, h.Host, err)
	}
	return err
}

// isCopyOfDeleted reports whether g is a secondary or a stale copy of a guest that was deleted and is not being recovered.
func (h *Secondaries) isCopyOfDeleted(ctx context.Context, g ft.Guest) (bool, error) {
	if !g.IsReplica() || h.Drivers.of(g) == nil || h.Record == nil {
		return false, nil
	}
	record, err := h.Record(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: h.Host, Generation: g.Pair.Replication.Generation})
	isDeleted := record.UUID == g.UUID && !record.LastKnown.Deleted.IsZero()
	return isDeleted && !record.FailoverInProgress(), err
}
