package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file answers the requests that hosts send to the archive: to list restore points, to take, hold or check one, or to send one back for a
// restore. They arrive on the connections that the archive keeps open (see reverseconns.go). A host can access only the guests that
// the archive's invitation to the cluster covers. A recovery instance is a guest that was booted on the archive from a restore point.

// guestWorkerTimeout is how long a host's request waits for a newly protected guest to appear in the catalog.
const guestWorkerTimeout = 3 * time.Second

// serveHostRequest executes a host's request. No request can change the content of a restore point, or make it expire sooner.
func (a *Archive) serveHostRequest(ctx context.Context, conn *stream.Conn, host ft.HostID, request stream.HostRequest) {
	reply := func(answer any, err error) error {
		if err != nil {
			return err
		}
		return conn.Send(answer)
	}
	// While sends keepalives until the function returns.
	err := conn.WithKeepalives(func() error {
		switch request.Task {
		case stream.ListGuests:
			a.refreshDeletions(ctx)
			return reply(a.guestNames(), nil)
		case stream.ListRecoveryInstances:
			return reply(a.recoveryInstances(ctx))
		default: // the task is about one guest
		}
		worker, err := a.guestWorkerOf(ctx, request.Source.UUID)
		switch {
		case err != nil:
			return err
		case request.Task == stream.ListPoints:
			isChecking := !worker.currentState().checkRequestedAt.IsZero() // read first, so that a finished check is in the list
			guest, err := describeGuest(ctx, worker.guest)
			guest.IsChecking = isChecking
			return reply(guest, err)
		case request.Task == stream.HoldPoint:
			return reply(worker.placeHold(request.Take, request.Check > 0))
		case request.Task == stream.CheckPoints:
			return reply(worker.requestCheck(request.Check > 0), nil)
		case request.Task == stream.TakePoint && request.Check > 0:
			return reply(wire.PointProgress{}, worker.checkRequests(ctx, request.Check))
		case request.Task == stream.TakePoint:
			return reply(worker.requestPoint(request.Take))
		case request.Task == stream.Restored:
			worker.pullEarly()
			return reply(nil, nil)
		case request.Task == stream.Rehearsed:
			return reply(nil, a.recordRehearsal(worker.guest, host, request))
		case !a.site.SendBack:
			return errors.New("send_back = false forbids sending restore points to the cluster")
		}
		worker.log.Info().Str("host", string(host)).Str("task", fmt.Sprintf("%.20s", request.Task)).Int("point", request.Source.Point).
			Msg("a host has requested data of a restore point")
		err = sendBack(ctx, conn, worker.guest, request, reply)
		if errors.Is(err, store.ErrDamaged) { // The cluster's next listing must show the damage.
			_, _ = worker.refreshSummary() // runUpkeep reports an unreadable directory
			a.wakeReports.signal()
		}
		return err
	})
	if err != nil {
		conn.Fail(err)
	}
	conn.Linger()
}

// sendBack executes a request that restores a guest into the cluster. It holds the guest's restore points meanwhile, so that
// none is deleted.
func sendBack(ctx context.Context, conn *stream.Conn, g store.Guest, request stream.HostRequest, reply func(any, error) error) error {
	release, err := g.Hold()
	if err != nil {
		return err
	}
	defer release()
	source, err := restore.OpenSource(ctx, g, request)
	switch {
	case err != nil:
		return err
	case request.Task == stream.Describe:
		pin := g.PinForRestore
		if request.ForCopy {
			pin = g.PinForCopy
		}
		_ = pin(source.Point.Number) // a full disk must not prevent a restore
		description, err := source.Describe(ctx)
		return reply(description, orDamage(ctx, g, source.Point, err))
	case request.Task == stream.Verify:
		return reply(nil, g.Verify(ctx, source.Point))
	case request.Task == stream.StopRecoveryInstance && source.RecoveryInstance != nil:
		return reply(source.RecoveryInstance.ShutDown(ctx))
	case request.Task == stream.RecoveryInstanceReturned && source.RecoveryInstance != nil:
		return reply(nil, source.RecoveryInstance.MarkReturned(ctx, request.Mark))
	case request.Task == stream.SendAll, request.Task == stream.SendDiffering, request.Task == stream.SendChanged:
		err := source.Send(ctx, conn, request)
		if errors.Is(err, store.ErrUnreadable) {
			return orDamage(ctx, g, source.Point, err)
		}
		return err
	}
	return fmt.Errorf("the task %.20q is not known; upgrade the archive", request.Task)
}

// allowedWorkers returns the workers of the guests that the archive's invitation covers. The archive may also have restore points from
// an earlier cluster, which this cluster must not access.
func (a *Archive) allowedWorkers() (all []*guestWorker) {
	a.workersMu.Lock()
	defer a.workersMu.Unlock()
	for uuid, worker := range a.guestWorkers {
		if a.cluster.allowedGuests.MayRead(uuid, worker.name()) {
			all = append(all, worker)
		}
	}
	return all
}

// guestWorkerOf returns the worker of a guest that the invitation covers. If there is none yet, it triggers a refresh of the
// catalog (the leader's list of guests to back up), and waits for up to guestWorkerTimeout.
func (a *Archive) guestWorkerOf(ctx context.Context, uuid string) (*guestWorker, error) {
	for began := time.Now(); time.Since(began) < guestWorkerTimeout && ctx.Err() == nil; _ = clock.Sleep(ctx, guestWorkerTimeout/6) {
		all := a.allowedWorkers()
		if i := slices.IndexFunc(all, func(worker *guestWorker) bool { return worker.guest.UUID == uuid }); i >= 0 {
			return all[i], nil
		}
		a.wakeReports.signal()
	}
	return nil, errors.New("the guest has no restore points, and the cluster does not offer it for backup")
}

// guestNames returns the latest name of each guest that the invitation covers and that has a restore point, by UUID.
func (a *Archive) guestNames() map[string]string {
	names := map[string]string{}
	for _, worker := range a.allowedWorkers() {
		if name := worker.currentState().name; name != "" {
			names[worker.guest.UUID] = name
		}
	}
	return names
}

// recoveryInstances returns the recovery instances of the covered guests whose data have not been returned to the cluster.
func (a *Archive) recoveryInstances(ctx context.Context) ([]ft.RecoveryInstance, error) {
	var guests []store.Guest
	for _, worker := range a.allowedWorkers() {
		guests = append(guests, worker.guest)
	}
	return restore.Unreturned(ctx, guests...)
}

// describeGuest returns a guest's restore points and recovery instances, and the resources that a restored guest would need.
func describeGuest(ctx context.Context, g store.Guest) (wire.ArchivedGuest, error) {
	history, err := restore.HistoryOf(g)
	if err != nil {
		return wire.ArchivedGuest{}, err
	}
	newest, _ := restore.At(history.Points, time.Time{}) // the zero time selects the newest intact restore point
	guest := wire.ArchivedGuest{
		Name: history.Name, UUID: g.UUID, Pair: newest.Pair, Start: newest.Start, Autostart: newest.Autostart, Wanted: newest.Wanted, Retired: g.Retired(), Deleted: g.Deleted(), Points: Summaries(history),
	}
	// A restore reports the error if the definition is unreadable.
	if original, err := (restore.Request{Guest: g, Point: newest}).Original(); err == nil {
		guest.Demand = original.Demand()
		guest.MACs = original.MACs()
		for _, network := range original.Networks() {
			guest.Networks = append(guest.Networks, wire.GuestNetwork(network))
		}
	}
	var diskBytes, storedBytes uint64
	for _, disk := range newest.Disks {
		diskBytes += disk.Bytes
	}
	for _, bytes := range history.Bytes {
		storedBytes += bytes
	}
	guest.Demand.DiskGiB = int64(min(diskBytes, storedBytes) >> 30)
	guest.RecoveryInstances, _ = restore.Unreturned(ctx, g) // restore points can be listed without libvirt
	return guest, nil
}
