package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// shutdownStepTimeout is the timeout for each step that prepares a shutdown. The shutdown continues even if a step fails.
const shutdownStepTimeout = 10 * time.Second

// shutdownAPI prepares an orderly shutdown of this host.
type shutdownAPI struct {
	guests *guestAPI
	peers  *peers
}

// PrepareShutdown cordons this host, and removes the other hosts' dependence on its vote and its replicas. Protected guests
// that are running here from now on start again when the host boots. It is called a second time after guests have moved away,
// because those leave new replicas on this host.
func (b shutdownAPI) PrepareShutdown(ctx context.Context) error {
	b.guests.log.Info().Msg("this host is shutting down")
	b.guests.BeginShutdown()
	b.guests.reportSoon.kick()
	b.guests.protection.EndVerifications(ctx)
	b.guests.protection.EndRehearsalSwitch(ctx)
	return errors.Join(b.recordRunning(ctx), b.withdrawVote(ctx), b.withdrawReplicas(ctx), b.recordImages(ctx))
}

// recordRunning records which protected guests are running, so that they start again after the boot. The lease enforcer also
// records this, but the guests may already have been stopped by its next check.
func (b shutdownAPI) recordRunning(ctx context.Context) error {
	if !b.guests.protection.Protects() {
		return nil
	}
	guests, err := b.guests.hypervisor.Guests(ctx)
	b.guests.protection.Leases().RecordRunning(guests)
	b.guests.reportSoon.kick()
	return err
}

// withdrawVote waits until the leader has removed this host's vote, if this host is one of two voters and the other is alive.
// Otherwise the other voter would lose its quorum when this host shuts down.
func (b shutdownAPI) withdrawVote(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shutdownStepTimeout)
	defer cancel()
	c := b.guests.Cluster
	for {
		partner, hasPartner := c.Voter.Partner()
		if !hasPartner || len(c.Voter.Voters()) == 1 || !c.IsAlive(partner.Host) {
			return nil
		}
		if clock.Sleep(ctx, leader.ReportGap) != nil {
			return fmt.Errorf("%s is still a voter, so %s will have no leader until %[1]s is online again", c.Host, partner.Host)
		}
	}
}

// withdrawReplicas asks the host of each guest that has a replica here to continue without that replica. A replica must never
// declare itself outdated without its guest's host agreeing, because it is the only copy if that host is dead.
func (b shutdownAPI) withdrawReplicas(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shutdownStepTimeout)
	defer cancel()
	if !b.guests.protection.Protects() {
		return nil
	}
	guests, err := b.guests.hypervisor.Guests(ctx)
	type replica struct {
		ft.Guest
		err error
	}
	var all []replica
	for _, g := range slices.DeleteFunc(guests, func(g ft.Guest) bool { return !isRequiredReplica(g) }) {
		all = append(all, replica{Guest: g})
	}
	membership.AskEach(all, func(r *replica) {
		replication := r.Pair.Replication
		r.err = b.peers.To(replication.Peer.Host).DropReplica(ctx, wire.SecondaryRef{By: b.guests.Host, Pair: r.Pair.Name, UUID: r.UUID, Generation: replication.Generation})
	})
	for _, r := range all {
		if r.err != nil {
			err = errors.Join(err, fmt.Errorf("%s on %s may still be waiting for its replica on this host: %w", r.Name, r.Pair.Replication.Peer.Host, r.err))
		}
	}
	return err
}

func (b shutdownAPI) recordImages(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shutdownStepTimeout)
	defer cancel()
	return b.guests.protection.RecordImages(ctx)
}

// isRequiredReplica reports whether g is a running replica that its guest's writes must wait for, which means that a relay may
// be writing to it. A replica whose earlier state was restored names no primary, so no guest waits for it.
func isRequiredReplica(g ft.Guest) bool {
	if !g.IsReplica() || !g.State.Active() {
		return false
	}
	m := g.Pair.Replication
	return m != nil && m.ReplicaRequired && m.Peer.Host != ""
}
