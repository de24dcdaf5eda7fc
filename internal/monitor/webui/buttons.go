package webui

import (
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// The templates get all their buttons from the methods in this file. Each role therefore sees only the buttons that it may use,
// and an agent's read-only web UI has none.

// ForGuest returns the buttons of a guest, the most commonly used first.
func (v *view) ForGuest(g *overview.GuestStatus) []offer {
	if !v.Acts {
		return nil
	}
	var hardware *wire.GuestHardware
	if v.One != nil {
		hardware = v.One.Hardware.Found
	}
	return v.actions.permitted(guestOffers(&v.S, g, keyOf(g, v.sharedNames), hardware))
}

// ForSelection returns the buttons for the guests that are selected in a table.
func (v *view) ForSelection() []offer { return v.actions.permitted(selectionOffers(&v.S)) }

// ForPoint returns the buttons of a restore point of the guest that is shown.
func (v *view) ForPoint(p Point) []offer {
	return v.actions.permitted(rollbackOffers(v.One.GuestStatus, keyOf(v.One.GuestStatus, v.sharedNames), []Point{p}))
}

// ForHost returns the buttons of a host.
func (v *view) ForHost(h *overview.HostStatus) []offer {
	return v.actions.permitted(hostOffers(&v.S, h))
}

// ForPlan returns the buttons of the placement view.
func (v *view) ForPlan() []offer { return v.actions.permitted(planOffers(&v.S, v.Plan)) }

// ForPause returns the Resume button that is shown while moves are paused.
func (v *view) ForPause() []offer { return v.actions.permitted([]offer{resumeOffer()}) }
