package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// A mirrored guest gets disks, memory, CPUs and interfaces while it runs, and its replica follows. For other devices the replica's
// process is restarted, while the guest's writes wait.

const (
	// updateEvery is how often the definition of a mirrored guest is compared with what its replica has, if no event says that it has changed.
	updateEvery = 10 * time.Second
	// lagsAfter is how often in a row that may fail before the pair is degraded: agents restart.
	lagsAfter = 3
)

// hasReplica reports whether the metadata are those of a mirrored guest with a replica in sync, and no order or suspension under way.
func hasReplica(m *ft.PairMark) bool {
	return m.State() == ft.Protected && m.Mechanism == ft.MechanismMirror && m.Replication.Suspended == nil
}

// Update tells the host of a guest's replica what has changed in the guest's definition, and takes the next step in the resync of new
// disks.
func (e *Driver) Update(ctx context.Context, lease protect.Lease, uuid string) error {
	return e.Workers.Do(ctx, uuid, worker.Upkeep, func(ctx context.Context) error { return e.update(ctx, lease, uuid) })
}

func (e *Driver) update(ctx context.Context, lease protect.Lease, uuid string) error {
	g, err := e.Hypervisor.Guest(ctx, uuid)
	if err != nil || !hasReplica(g.Pair) {
		return err
	}
	if err := protect.CheckMonitor(ctx, e.Hypervisor, uuid); err != nil {
		return err
	}
	t, err := e.Open(ctx, lease, e.RefOf(g))
	if err != nil {
		return err
	}
	defer func() { t.Session.Close() }()
	return t.update(ctx, g)
}

// RefOf names the replica of a guest of this host.
func (e *Driver) RefOf(g ft.Guest) wire.SecondaryRef {
	m := g.Pair.Replication
	return wire.SecondaryRef{Term: e.Leader.Highest(), Pair: g.Pair.Name, UUID: g.UUID, Generation: m.Generation, To: m.Peer.Host}
}

func (t *Job) update(ctx context.Context, g ft.Guest) error {
	if writes, err := t.writesToReplica(ctx); err != nil || !writes {
		return err // the guest was restarted, or has just left it, and the probe says so
	}
	if err := t.CheckSameDisks(ctx); err != nil {
		return err
	}
	if err := t.listImages(ctx); err != nil {
		return err
	}
	r, err := t.Peers.Guest(ctx, t.Order.Move.To, g.UUID)
	if err == nil && (r.Unready != "" || r.Holds || !inSync(r)) {
		t.d.SendAgain(g.UUID) // its host mends it with the guest's definition, or refuses that
	}
	if err == nil && r.Reopen && inSync(r) {
		if err := t.reopenForCertificates(ctx); err != nil {
			t.Log.Warn().Err(err).Msg("the replica has not loaded its host's new certificates: trying again")
		}
	}
	if err := t.followDetach(ctx); err != nil {
		return err
	}
	switch disks := t.newDisks(); {
	case len(disks) == 0:
	case !t.Metadata.Replication.Latched:
		return t.awaitsRelay("a new disk is not copied")
	case len(t.detached) > 0: // the guest leaves this replica, and gets another
		return protect.Refuse(ft.RefusedOutdated, "its replica still has the detached %s, and cannot take a new one", ft.NameDisks(t.detached))
	default:
		return t.syncNewDisks(ctx, disks)
	}
	if err := t.SendDefinition(ctx); err != nil {
		return err
	}
	return t.checkNextStart(ctx)
}

// followDetach closes the disks that were detached, if the relay still has one. That ends a verification.
func (t *Job) followDetach(ctx context.Context) error {
	if len(t.detached) == 0 || !t.Metadata.Replication.Latched {
		return nil
	}
	g, err := t.record(ctx)
	if slices.ContainsFunc(t.detached, func(disk string) bool { return g.Disks[disk] > 0 }) {
		_, err = t.dropDetached(ctx)
	}
	return err
}

// SendDefinition sends the guest's definition to the host of its replica, if it has changed since that was last done.
func (t *Job) SendDefinition(ctx context.Context) error {
	m := t.Metadata.Replication
	b, err := t.Describe(ctx, m.Generation, ft.ProtectionProtected)
	if err != nil {
		return err
	}
	media, err := mediaSums(ctx, t.Hypervisor, b.Definition)
	if err != nil {
		return err
	}
	told := sentDefinition(fmt.Sprint(m.Generation, m.Peer.Host, m.Copied(), b.Mark.Replication.Machine, *b.Home, media))
	if worker.Recall[sentDefinition](t.Workers, t.Order.GuestUUID()) == told {
		return nil
	}
	soon, cancel := clock.WithTimeout(ctx, RestartWithin)
	defer cancel()
	if _, err := t.Peers.BuildSecondary(soon, m.Peer.Host, b); err != nil {
		return fmt.Errorf("%s: %w", m.Peer.Host, err)
	}
	worker.Remember(t.Workers, t.Order.GuestUUID(), told)
	return nil
}

// sentDefinition is what the host of a guest's replica was last told about the guest's definition.
type sentDefinition string

// SendAgain makes the next update send the guest's definition, even if that has not changed.
func (e *Driver) SendAgain(uuid string) { worker.Remember(e.Workers, uuid, sentDefinition("")) }
