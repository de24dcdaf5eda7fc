package mirror

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
)

// tracking is ft.ReplicationHealth.Tracked, by which the leader tells a catch-up from a long copy. The order finds out for itself what to send.
type tracking struct {
	known bool
	next  time.Time // when to look again
}

const trackingEvery = 5 * time.Second

// lookAtTracking asks nothing while the guest has a replica, or is getting one.
func (w *probe) lookAtTracking(ctx context.Context, q protect.QEMU) {
	meta, now := w.Metadata(), clock.Now(ctx)
	switch {
	case meta == nil || !meta.State().Standalone():
		w.tracking = tracking{}
	case meta.Replication.Peer.Host == "":
		w.tracking = tracking{known: worker.Recall[leftImages](w.Workers, w.UUID).holdFor(*meta.Replication)}
	case !now.Before(w.tracking.next) && !w.Held():
		w.tracking = tracking{w.hasChanges(ctx, q, meta.Replication.Generation), now.Add(trackingEvery)}
	}
}

// hasChanges reports whether QEMU is known to have recorded the changes to all disks since the replica of a generation.
func (w *probe) hasChanges(ctx context.Context, q protect.QEMU, generation int) bool {
	ctx, cancel := clock.WithTimeout(ctx, protect.AskWithin)
	defer cancel()
	doc, err := w.Hypervisor.RunningXML(ctx, w.UUID)
	if err != nil {
		return false
	}
	def, err := w.Hypervisor.ReadSpec(doc)
	if err != nil {
		return false
	}
	_, known, err := datapath.Changed(ctx, q, def.Guest().Disks, generation)
	return err == nil && known
}
