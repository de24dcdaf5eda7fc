package virtsim

import (
	"context"

	"ftagent/internal/ft"
)

// SetAttachments sets the networks of all guests of the host.
func (h *Host) SetAttachments(all ...ft.Attachment) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.attachments = all
}

// Attachments returns the networks of a guest.
func (h *Host) Attachments(context.Context, string) []ft.Attachment {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	return h.attachments
}
