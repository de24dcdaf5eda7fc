package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// A mirrored guest's disk must grow together with its replicas, which virsh blockresize cannot do. This file checks an
// operator's request to grow a disk on all hosts before anything is changed. resizesteps.go then executes it. A relay.Guest is
// the record of the process that forwards the guest's writes, and lists the replicas.

// Resize grows a disk of a guest that runs on this host. It grows the replicas first, if there are any. It is safe to repeat.
func (d *Driver) Resize(ctx context.Context, lease protect.Lease, req wire.GrowDisk) (result wire.Resized, err error) {
	err = d.Workers.Do(ctx, req.UUID, worker.Command, func(ctx context.Context) error {
		g, err := d.Hypervisor.Guest(ctx, req.UUID)
		switch {
		case err != nil:
			return err
		case !g.State.Active() || isReplica(g):
			return protect.Refuse(ft.RefusedBusy, "%s is no longer running on %s", g.Name, d.Host)
		case g.Pair != nil && g.Pair.Mechanism.Has(ft.LockStep):
			return protect.Refuse(ft.RefusedMechanism, "the disks of %s cannot grow, because QEMU does not allow that under COLO", g.Name)
		}
		job, err := d.Open(ctx, lease, req.SecondaryRef)
		if errors.As(err, new(*ft.Refusal)) && !isRelayedPrimary(g.Pair) {
			return protect.Refuse(ft.RefusedMechanism, "%s is not mirrored. Use virsh blockresize on %s", g.Name, d.Host)
		} else if err != nil {
			return err
		}
		defer func() { job.Session.Close() }()
		result, err = job.resize(ctx, req)
		return err
	})
	return result, protect.RefuseIfBusy(req.Pair, err)
}

// resize validates a request to grow a disk and, unless req.Check is set, executes it. A size of 0, or the current size, only
// reports the disk's state.
func (j *Job) resize(ctx context.Context, req wire.GrowDisk) (result wire.Resized, err error) {
	if !req.Check {
		if err := j.finishResize(ctx); err != nil { // Complete an earlier resize that was interrupted.
			return result, err
		}
	}
	disk, err := findDisk(ctx, j.primary.QEMU, j.Definition.Guest(), req.Disk)
	if err != nil {
		return result, err
	}
	g, err := j.ensureRelayRecord(ctx)
	result = wire.Resized{Guest: j.Definition.Guest().Name, Disk: req.Disk, FromBytes: disk.Bytes, Bytes: max(disk.Bytes, req.Bytes)}
	for _, replica := range requiredIn(g, j.currentReplicas()) {
		result.Replicas = append(result.Replicas, replica.Host)
	}
	if err != nil || req.Bytes == 0 || req.Bytes == disk.Bytes {
		return result, err
	}
	if err := j.checkResize(ctx, g, disk, req.Growth); err != nil || req.Check {
		return result, err
	}
	memoryOf(j.Workers, req.UUID).resizes.Forget()
	if err := (datapath.Growth{Disk: req.Disk, Bytes: req.Bytes}).Begin(ctx, j.primary.QEMU); err != nil {
		return result, err
	}
	return result, j.finishResize(ctx)
}

// maxDiskBytes is far larger than any real disk, and keeps sums of sizes from overflowing.
const maxDiskBytes = 1 << 50

// checkResize refuses a resize that would shrink the disk, that conflicts with other work, or for which this host or a
// replica's host has too little free space.
func (j *Job) checkResize(ctx context.Context, g relay.Guest, disk foundDisk, to wire.Growth) error {
	switch name := j.Definition.Guest().Name; {
	case to.Bytes < disk.Bytes:
		return protect.Refuse(ft.RefusedDisk, "disk %s of %s is %v in size and cannot be shrunk, because data would be lost. To grow it by an amount, put + before the size",
			disk.Name, name, ft.MiB(disk.Bytes>>20))
	case to.Bytes%512 != 0 || to.Bytes > maxDiskBytes:
		return protect.Refuse(ft.RefusedDisk, "a disk's size must be a whole number of sectors and at most %d TiB", maxDiskBytes>>40)
	case disk.State == datapath.Quorum:
		return protect.Refuse(ft.RefusedBusy, "the disks of %s cannot grow until it has been disconnected from its outdated replica", name)
	}
	if err := j.checkNotBusy(ctx, g); err != nil {
		return err
	}
	const checkOnly = true
	if _, err := disk.makeSpace(ctx, j.Hypervisor, j.Host, to, checkOnly); err != nil {
		return err
	}
	for _, r := range g.Replicas {
		if _, err := j.growReplica(ctx, g, r, to, checkOnly); err != nil {
			return err
		}
	}
	return nil
}

// checkNotBusy refuses to resize a disk while something else is changing the guest's disks or replicas.
func (j *Job) checkNotBusy(ctx context.Context, g relay.Guest) error {
	if err := j.checkOwnDisks(); err != nil {
		return err
	}
	st, err := j.primary.QEMU.QueryStatus(ctx)
	disks, observeErr := datapath.Observe(ctx, j.primary.QEMU, j.Definition.Guest().Disks)
	if err = errors.Join(err, observeErr); err != nil {
		return err
	}
	name := j.Definition.Guest().Name
	if !st.Running && st.State != qmp.RunPaused {
		return protect.Refuse(ft.RefusedBlocked, "%s is not running, because its QEMU is in the state %s", name, st.State)
	}
	needsResync := func(r relay.Replica) bool {
		if !r.Required || !j.currentReplicas().Has(r.Generation) {
			return true
		}
		return len(j.newDisks()) > 0 || j.unreplicatedDisk(disks) != ""
	}
	if slices.ContainsFunc(g.Replicas, needsResync) {
		return protect.Refuse(ft.RefusedBusy, "%s is being resynced", name)
	}
	return j.checkNoOperatorJob(ctx)
}

// growReplica asks a replica's host to grow its image or, if checkOnly is set, only whether it could.
func (j *Job) growReplica(ctx context.Context, g relay.Guest, r relay.Replica, to wire.Growth, checkOnly bool) (wire.Grown, error) {
	reopen, err := j.driver.reopenRequest(g, r.Generation)
	if err != nil {
		return wire.Grown{}, err
	}
	var answer wire.Grown
	err = j.limitRestart(ctx, ft.HostID(r.Host), func(ctx context.Context) (err error) {
		answer, err = j.Peers.GrowReplica(ctx, ft.HostID(r.Host), wire.GrowReplica{ReopenRequest: reopen, Growth: to, Check: checkOnly})
		return err
	})
	if errors.Is(err, errReplicaLost) || j.driver.RecordRefusal(g.UUID, r.Generation, err) {
		err = protect.Refuse(ft.RefusedBusy, "the replica of %s on %s needs a resync", j.Definition.Guest().Name, r.Host)
	}
	return answer, err
}

// foundDisk is a disk of a guest or a replica, as both its definition and its QEMU describe it.
type foundDisk struct {
	datapath.Disk
	spec ft.DiskSpec
	qemu protect.QEMU
}

// findDisk returns the replicated disk with a target name. It refuses a disk on shared storage.
func findDisk(ctx context.Context, q protect.QEMU, g ft.GuestSpec, target string) (foundDisk, error) {
	if slices.ContainsFunc(g.Shared, func(disk ft.SharedDisk) bool { return disk.Target == target }) {
		return foundDisk{}, protect.Refuse(ft.RefusedDisk, "disk %s of %s has no replica, because it is on shared storage. Use virsh blockresize", target, g.Name)
	}
	all, err := datapath.Observe(ctx, q, g.Disks)
	if err != nil {
		return foundDisk{}, err
	}
	var names []string
	for i, d := range all {
		names = append(names, d.Name)
		if d.Name == target {
			return foundDisk{d, g.Disks[i], q}, nil
		}
	}
	return foundDisk{}, &ft.Fault{Code: ft.FaultInput, Text: g.Name + " has no writable disk " + text.Shell(target), Hint: "it has " + ft.NameDisks(names)}
}

// makeSpace prepares the disk's storage for a larger size or, if checkOnly is set, only checks that it could. dirty reports
// that the added range will not read as zeroes.
func (f foundDisk) makeSpace(ctx context.Context, hv protect.Hypervisor, host ft.HostID, to wire.Growth, checkOnly bool) (dirty bool, err error) {
	needs, err := datapath.GrowthNeeds(ctx, f.qemu, f.spec, f.Disk, to.Bytes)
	undefinedData, queryErr := datapath.GrowsWithUndefinedData(ctx, f.qemu, f.Disk)
	if err = errors.Join(err, queryErr); err != nil {
		return false, err
	}
	needs.Overcommit = to.Overcommit
	needs.Check = checkOnly
	if dirty, err = hv.MakeSpace(ctx, needs); err != nil && ctx.Err() == nil {
		err = cannotGrow(f.Name, host, err)
	}
	return dirty || undefinedData, err
}

func cannotGrow(disk string, host ft.HostID, cause error) error {
	return protect.Refuse(ft.RefusedDisk, "disk %s cannot grow on %s: %v", disk, host, cause)
}
