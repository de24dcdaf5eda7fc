package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
)

// Methods for the external tests.

func (r *Replicas) Check(ctx context.Context, uuid string) {
	r.checkReadiness(ctx, ft.Guest{UUID: uuid})
}

func (r *Replicas) Restart(ctx context.Context, g ft.Guest, ownNames bool) (at wire.Endpoint, err error) {
	err = r.Locked(ctx, g.UUID, func(ctx context.Context) (err error) {
		at, err = r.restart(ctx, g, client{usesUUIDNames: ownNames})
		return err
	})
	return at, err
}

// PollFacts refreshes the facts about a guest's process, as a probe does that has found the given method.
func (d *Driver) PollFacts(ctx context.Context, q protect.QEMU, uuid string, method ft.Method) (files []string, err error) {
	g, err := relayRecord(ctx, d.Relay, uuid)
	d.processes.poll(ctx, q, &g, method)
	return filesIn(d.processes.of(uuid).layouts), err
}
