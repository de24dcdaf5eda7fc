package reported

import (
	"slices"

	"ftagent/internal/ft"
)

// ReportsDeletion reports whether a host has seen a guest being undefined, and does not have it again. A host reports a
// deletion for an hour.
func ReportsDeletion(hv *ft.HostView, uuid string) bool {
	return hv != nil && slices.Contains(hv.Deleted, uuid) && hv.Guest(uuid) == nil
}

// IsDown reports whether a host says that a guest does not run there.
func IsDown(hv *ft.HostView, uuid string) bool {
	if !HasReported(hv) {
		return false
	}
	g := hv.Guest(uuid)
	return g == nil || !g.State.Active()
}

// HasNotStarted reports whether a host says that the guest does not run there, or that only a replica's process does.
func HasNotStarted(hv *ft.HostView, uuid string) bool {
	return IsDown(hv, uuid) || HasReported(hv) && hv.Guest(uuid).IsReplica()
}

// ServedBy reports whether a live host reports the guest as a running primary.
func ServedBy(v *ft.View, host ft.HostID, uuid string) bool {
	hv := v.Host(host)
	if !HasReported(hv) {
		return false
	}
	g := hv.Guest(uuid)
	return IsPrimary(g) && g.State == ft.GuestRunning
}

// RunsOn reports whether the host reports the guest as its own. The paused copy that a destination
// holds during a migration does not count.
func RunsOn(h *ft.HostView, uuid string) bool {
	g := h.Guest(uuid)
	if !h.Known || g == nil {
		return false
	}
	return g.State.Active() && g.State != ft.GuestIncoming
}

// UsesMemoryOn reports whether the guest uses memory on the host, whether it is still arriving or has
// arrived.
func UsesMemoryOn(h *ft.HostView, uuid string) bool {
	g := h.Guest(uuid)
	return g != nil && g.State.Active()
}

// IsOpenedToArchive reports whether any archive may back up a guest.
func IsOpenedToArchive(archives map[string]*ft.Archive, uuid, name string) bool {
	if uuid == "" || ft.IsSelftest(uuid) {
		return false
	}
	for _, archive := range archives {
		if archive.Opened.MayRead(uuid, name) {
			return true
		}
	}
	return false
}

// MigratesTo returns the host to which the running plan has yet to migrate a guest, or an empty string.
func MigratesTo(run *ft.Run, uuid string) ft.HostID {
	if run == nil || run.Outcome != ft.RunRunning {
		return ""
	}
	for i, m := range run.Plan.Moves {
		if !m.Unpaired || run.Moves[i].Phase.Ended() {
			continue
		}
		if p := ft.PairByName(run.Pairs, m.Pair); p != nil && UUIDOfPair(p) == uuid {
			return m.To
		}
	}
	return ""
}

// OnSharedStorage reports whether an instance has disks on shared storage, which are not mirrored. g may be nil.
func OnSharedStorage(g *ft.Guest) bool {
	if g == nil || g.Pair == nil || g.Pair.Replication == nil {
		return false
	}
	return len(g.Pair.Replication.Shared) > 0
}

// StartFailureOn returns why a host cannot start a guest, or nil if no start has failed. It ignores the last report of an
// unreachable host.
func StartFailureOn(hv *ft.HostView, uuid string) *ft.StartFailure {
	if !HasReported(hv) {
		return nil
	}
	if g := hv.Guest(uuid); g != nil {
		return g.StartFailure
	}
	return nil
}
