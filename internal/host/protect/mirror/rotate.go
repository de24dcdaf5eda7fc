package mirror

import (
	"context"
	"maps"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// Rotate makes a guest's bitmaps forget what its replica has, so that an outage costs only what is written during it. It does nothing
// while an order works on the guest, or once its own disk has failed a request: the bitmap has where that was.
func (e *Driver) Rotate(ctx context.Context, uuid string) error {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	if err := protect.CheckMonitor(ctx, e.Hypervisor, uuid); err != nil {
		return err
	}
	s, err := e.Hypervisor.OpenSession(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	q := protect.On(s)
	var older []qmp.Bitmap
	var generation int
	err = e.Workers.Do(ctx, uuid, worker.Upkeep, func(ctx context.Context) (err error) {
		older, generation, err = e.beginRotation(ctx, q, uuid)
		return err
	})
	if err != nil || len(older) == 0 {
		return err
	}
	if err := e.Relay.Flush(ctx, uuid, generation); err != nil { // it may take long, so it has no turn
		return err
	}
	if failed, err := datapath.HasFailed(ctx, q); err != nil || failed || e.processes.of(uuid).failed {
		return err
	}
	return e.Workers.Do(ctx, uuid, worker.Upkeep, func(ctx context.Context) error { return datapath.EndRotation(ctx, q, older) })
}

func (e *Driver) beginRotation(ctx context.Context, q protect.QEMU, uuid string) (older []qmp.Bitmap, generation int, err error) {
	g, err := lookUp(ctx, e.Relay, uuid)
	if t := e.processes.of(uuid); err != nil || len(g.Replicas) != 1 || t.process != g.Process || t.failed {
		return nil, 0, err
	}
	r := g.Replicas[0]
	disks := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Exports)), func(disk string) bool { return !r.Reads(disk) })
	older, err = datapath.BeginRotation(ctx, q, disks, r.Generation)
	return older, r.Generation, err
}
