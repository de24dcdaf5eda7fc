package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// Pause has libvirt pause a mirrored guest, also while its writes wait for the replica.
func (e *Driver) Pause(ctx context.Context, uuid string, m protect.Session) error {
	if pending, err := e.Stop(ctx, uuid, m); pending || err != nil {
		return err
	}
	return protect.KeepPaused(ctx, m)
}

// Resume continues a paused guest. The relay decides about its replicas.
func (e *Driver) Resume(ctx context.Context, g ft.Guest, m protect.Monitor) (newest int, err error) {
	if s, err := protect.Ask(ctx, m); err != nil || s.Running { // waits for a pause that QEMU has not answered yet
		return 0, err
	}
	if err := e.checkNoGap(ctx, protect.On(m), g.UUID); err != nil {
		return 0, err
	}
	if err := protect.On(m).Resume(ctx); err != nil {
		return 0, err
	}
	_ = announceGuest(ctx, protect.On(m)) // it may have come in a switchover, and runs also without this
	return 0, nil
}
