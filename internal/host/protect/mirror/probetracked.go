package mirror

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// tracking says whether the guest's changes since an outdated replica are known. An outdated replica has stopped receiving
// writes. If a dirty bitmap or an activity log has recorded the writes since then, it can catch up quickly; otherwise its
// resync is a long copy. The leader uses this (ft.ReplicationHealth.Tracked) to tell the two apart. It is only a hint: the
// resync finds out for itself what to send.
type tracking struct {
	known       bool
	hosts       []ft.HostID // hosts lists the hosts of the replicas that can catch up, for a guest with a set of several replicas.
	nextCheckAt time.Time   // nextCheckAt is when to check again.
}

// bitmapCheck is the result of a check whether QEMU has the bitmaps for an outdated replica. That can change only with the block
// graph, or through work on the guest.
type bitmapCheck struct {
	found    bool
	graph    qmp.Graph
	revision worker.Revision
}

const trackingEvery = 5 * time.Second

// refreshTracking updates p.tracking. It sends no query to QEMU while the guest has no outdated replica to catch up.
func (p *probe) refreshTracking(ctx context.Context, q protect.QEMU) {
	meta := p.Metadata()
	now := clock.Now(ctx)
	switch {
	case isRelayedPrimary(meta) && meta.Replication.HasSet():
		p.refreshSetTracking(ctx, q, meta.Replication.Replicas().Where(func(r ft.Replica) bool { return r.Outdated }))
	case meta == nil || !meta.State().Standalone(): // The guest is not waiting for a replica.
		p.tracking, p.bitmapChecks = tracking{}, nil
	case meta.Replication.Peer.Host == "": // The guest has had no replica since its failover.
		p.tracking = tracking{known: memoryOf(p.Workers, p.UUID).formerPrimaryImages.Get().appliesTo(*meta.Replication)}
	case !now.Before(p.tracking.nextCheckAt) && !p.Held():
		p.tracking = tracking{known: p.hasChanges(ctx, q, meta.Replication.Generation), nextCheckAt: now.Add(trackingEvery)}
	}
}

// refreshSetTracking updates p.tracking for the outdated members of a replica set.
func (p *probe) refreshSetTracking(ctx context.Context, q protect.QEMU, outdated ft.Replicas) {
	if outdated == nil {
		p.tracking, p.bitmapChecks = tracking{}, nil
	}
	if now := clock.Now(ctx); outdated != nil && !now.Before(p.tracking.nextCheckAt) && !p.Held() {
		p.tracking = tracking{nextCheckAt: now.Add(trackingEvery)}
		for _, r := range outdated {
			if p.canCatchUp(ctx, q, r) {
				p.tracking.hosts = append(p.tracking.hosts, r.Host)
			}
		}
	}
}

// canCatchUp reports whether the guest's changes since an outdated replica are known.
func (p *probe) canCatchUp(ctx context.Context, q protect.QEMU, r ft.Replica) bool {
	if isInherited(r) { // Its images date from before the guest moved to this host.
		return memoryOf(p.Workers, p.UUID).formerPrimaryImages.Get().generation == r.Generation
	}
	return p.hasChanges(ctx, q, r.Generation)
}

// hasChanges reports whether the changes to all disks since the replica of a generation are known, from QEMU's bitmaps or from
// an activity log.
func (p *probe) hasChanges(ctx context.Context, q protect.QEMU, generation int) bool {
	if memoryOf(p.Workers, p.UUID).foundLog.Get().awaitsOrder(generation) {
		return true
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	revision := p.Workers.Revision(clock.Now(ctx), p.UUID)
	graph, err := q.Graph(ctx)
	if err != nil {
		return false
	}
	last := p.bitmapChecks[generation]
	if revision.NoWorkSince(last.revision) && graph.Equal(last.graph) {
		ctx = qmp.Periodic(ctx)
	}
	found, err := p.hasBitmaps(ctx, q, generation)
	if err != nil {
		return qmp.IsWithheld(err) && last.found
	}
	if p.bitmapChecks == nil {
		p.bitmapChecks = map[int]bitmapCheck{}
	}
	p.bitmapChecks[generation] = bitmapCheck{found: found, graph: graph.Graph, revision: revision}
	return found
}

// hasBitmaps reports whether QEMU has recorded the changes to all disks since the replica of a generation.
func (p *probe) hasBitmaps(ctx context.Context, q protect.QEMU, generation int) (bool, error) {
	doc, err := p.Hypervisor.RunningXML(ctx, p.UUID)
	if err != nil {
		return false, err
	}
	def, err := p.Hypervisor.ReadSpec(doc)
	if err != nil {
		return false, err
	}
	_, known, err := datapath.Changed(ctx, q, def.Guest().Disks, generation)
	return known, err
}
