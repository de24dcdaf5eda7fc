package colo

import (
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// Unblock kills the connections to the secondary that the leader wants promoted. If its primary's host fails in the
// middle of a checkpoint, QEMU waits for the rest of the memory for ever, and its monitor does not answer. Newer libvirts
// do not describe such a guest either, so m are the metadata that the watch has last seen; nil: none.
//
// The part of the checkpoint has only reached QEMU's cache, so the guest continues from its own state.
func (d *Driver) Unblock(r wire.SecondaryRef, m *ft.PairMark, kill func(address string, ports ...int) error) {
	if !isSecondary(m) || m.Name != r.Pair {
		return
	}
	if c := m.Replication; c.Generation == r.Generation && !m.State().Outdated() {
		d.Log.Warn().Err(kill("", c.Ports.All()...)).Str("pair", r.Pair).Msg("the promotion waits: killing the old primary's connections")
	}
}
