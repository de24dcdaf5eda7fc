package host

import (
	"context"

	"ftagent/internal/ft"
)

// EndRehearsalSwitch ends the network of a rehearsal before this host shuts down. The switch ignores the power button, so
// libvirt-guests would wait minutes for it, and stop the remaining guests that much later.
func (h *Host) EndRehearsalSwitch(ctx context.Context) {
	if h.restorer == nil {
		return
	}
	if err := h.o.Libvirt.Destroy(ctx, ft.RehearsalSwitchUUID); err != nil {
		log := h.log("restore")
		log.Warn().Err(err).Msg("could not stop the switch of a rehearsal")
	}
}
