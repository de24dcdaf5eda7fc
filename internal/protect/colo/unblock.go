package colo

import (
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// UnblockAfter is how long a promotion may take before its secondary is taken to be blocked.
const UnblockAfter = 2 * time.Second

// Unblock ends the connections to the secondary that the leader wants promoted. If its primary's host fails in the
// middle of a checkpoint, QEMU waits for the rest of the memory for ever, and its monitor does not answer. Newer libvirts
// do not describe such a guest either, so m are the metadata that the watch has last seen; nil: none.
func Unblock(r wire.SecondaryRef, m *ft.PairMark, sever func(address string, ports ...int) error, log zerolog.Logger) {
	if m == nil || m.Name != r.Pair || m.Role != ft.RoleSecondary || m.Mechanism != ft.MechanismCOLO {
		return
	}
	if c := m.Replication; c.Generation == r.Generation && !c.Outdated {
		log.Warn().Err(sever("", c.Ports.All()...)).Str("pair", r.Pair).Msg("the promotion waits: severing the old primary's connections")
	}
}
