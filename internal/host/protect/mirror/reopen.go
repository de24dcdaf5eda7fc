package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// The relay on a guest's host sends the guest's writes to NBD exports of the replica. A replica is open while it may still
// accept them. It stops being open for good when it declares itself outdated (it may be missing writes), or when it revokes its
// primary to take over in a failover.

// Reopen closes a replica's exports and opens them again, for a relay that has lost its connection. When it returns, no request
// from an earlier connection can still be executed, so none can overwrite newer data. A refusal with the code RefusedOutdated
// means that the replica has declared itself outdated.
func (r *Replicas) Reopen(ctx context.Context, req wire.ReopenRequest) error {
	return r.Locked(ctx, req.UUID, func(ctx context.Context) error {
		g, writer, err := r.trustedReplica(ctx, req)
		if err != nil {
			return err
		}
		if g.State.Active() {
			if err := r.closeExports(ctx, g); err != nil {
				return err
			}
		}
		_, err = r.startAndExport(ctx, g, writer)
		if err == nil && !g.State.Active() { // A process that was already running may be about to receive the guest.
			r.ejectRemoteMedia(ctx, g.UUID)
		}
		return err
	})
}

// trustedReplica returns the replica that a request names, and the client that writes to it. It refuses a replica whose images
// must not be exported again. The caller has exclusive access to the replica.
func (r *Replicas) trustedReplica(ctx context.Context, req wire.ReopenRequest) (g ft.Guest, writer client, err error) {
	if g, err = r.replicaOf(ctx, req.SecondaryRef); err == nil {
		err = r.checkOpen(ctx, g)
	}
	if err != nil {
		return g, writer, err
	}
	writer = client{peer: req.Peer, usesUUIDNames: g.Pair.Replication.ReplicaRequired, relay: &req.Relay}
	return g, writer, r.outdateIfUntrusted(ctx, g)
}

// checkOpen refuses a replica that is outdated or has revoked its primary. Such a replica's images are never exported again
// under the same generation. The caller has exclusive access to the replica.
func (r *Replicas) checkOpen(ctx context.Context, g ft.Guest) error {
	outcome, err := r.OutcomeOf(g)
	if err != nil || outcome == copystate.Undecided && !g.Pair.State().Outdated() {
		return err
	}
	// A replica that has revoked its primary becomes outdated only if its failover was given up.
	return r.outdateSelf(ctx, g, "it may be missing writes")
}

// closeExports stops a replica's NBD server, and returns when the requests that QEMU has begun have finished. It refuses a
// process that has received the guest's memory.
func (r *Replicas) closeExports(ctx context.Context, g ft.Guest) error {
	return r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) error {
		st, err := protect.QueryState(ctx, m)
		if err != nil {
			return err
		}
		if st.Run != qmp.RunInMigrate && st.Run != qmp.RunPostMigrate {
			return protect.Refuse(ft.RefusedBusy, "the replica process of %s on %s holds the guest's memory", g.Name, r.Host)
		}
		return qmp.IgnoreRefusal(qmp.On(m).NBDServerStop(ctx))
	})
}
