package setup

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// RotateGossipKey replaces the gossip key, or continues an unfinished replacement. It does not wait for the hosts in without.
func (m *Machine) RotateGossipKey(ctx context.Context, without []string) error {
	cl, err := m.Connect()
	if err != nil {
		return err
	}
	var r wire.KeyringRequest
	for _, h := range without {
		r.Without = append(r.Without, ft.HostID(h))
	}
	change, err := cl.ChangeKeyring(ctx, r)
	if err != nil {
		return err
	}
	if change.Step == wire.KeySettled {
		m.say("All hosts use the new gossip key, and the old one is no longer accepted.")
		return nil
	}
	m.say("The new gossip key is in use. The old one stays valid until these hosts have the new one:")
	for _, h := range change.Waits {
		m.say("  %s: %s", h.Host, h.Error)
	}
	return nil
}
