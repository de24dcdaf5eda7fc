package protect

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// UnblockAfter is how long a promotion may take before its secondary is taken to be blocked.
const UnblockAfter = 2 * time.Second

// Unblock ends the connections to the COLO secondary that the leader wants promoted. If its primary's host fails in the
// middle of a checkpoint, QEMU waits for the rest of the memory for ever, and its monitor does not answer. Newer libvirts
// do not describe such a guest either, so the ports are those that the watch has last seen.
func (w *Watch) Unblock(r wire.SecondaryRef, sever func(address string, ports ...int) error) {
	var m ft.PairMark
	w.mu.Lock()
	if h := w.halves[r.UUID]; h != nil {
		m = h.mark
	}
	w.mu.Unlock()
	if m.Name != r.Pair || m.Role != ft.RoleSecondary || m.Mechanism != ft.MechanismCOLO || m.Replication.Generation != r.Generation || m.Replication.Outdated {
		return
	}
	w.o.Log.Warn().Err(sever("", m.Replication.Ports.All()...)).Str("pair", r.Pair).Msg("the promotion waits: severing the old primary's connections")
}
