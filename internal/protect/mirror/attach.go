package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror/datapath"
	"ftagent/internal/relay"
	"ftagent/internal/wire"
)

// targetOf describes a replica to the relay. order names its disks, in the order of its exports. The relay writes to those that the
// attached guest has, and to the firmware's variables.
func targetOf(g relay.Guest, host ft.HostID, generation int, at wire.Endpoint, order []string, tls bool) relay.Target {
	return relay.Target{
		Generation: generation, Host: string(host), Address: at.Address, Port: at.Ports.NBD, TLS: tls,
		Exports: exportsOf(g, order), Beats: BeatsExport(g.UUID),
	}
}

// exportsOf names the export of each disk of a replica that the guest still has.
func exportsOf(g relay.Guest, order []string) map[string]string {
	all := map[string]string{protect.VariablesExport: protect.OwnName(g.UUID, protect.VariablesExport)}
	for n, disk := range order {
		all[disk] = protect.OwnName(g.UUID, protect.ExportOf(n))
	}
	maps.DeleteFunc(all, func(disk, _ string) bool { return g.Disks[disk] == 0 })
	return all
}

// describeRelay describes this host's relay to the host of a replica. name is Options.RelayName.
func describeRelay(name func() (string, error)) (r *wire.Relay, err error) {
	if r = new(wire.Relay); name != nil {
		r.Name, err = name()
	}
	return r, err
}

// attach makes the relay offer all disks of a guest, and puts it under those that do not have it yet. A guest whose record the relay
// has lost is refused: see job.record.
func attach(ctx context.Context, r relay.Control, q protect.QEMU, pair string, guest ft.GuestSpec) (relay.Guest, error) {
	disks, err := datapath.WithVariables(ctx, q, guest.Disks)
	if err != nil {
		return relay.Guest{}, err
	}
	g, err := offer(ctx, r, q, relay.Attachment{UUID: guest.UUID, Pair: pair}, disks)
	if err != nil {
		return g, err
	}
	return g, datapath.Insert(ctx, q, g, disks)
}

// offer makes the relay offer exactly these disks. who has the guest's UUID and pair.
func offer(ctx context.Context, r relay.Control, q protect.QEMU, who relay.Attachment, disks []ft.DiskSpec) (g relay.Guest, err error) {
	a, err := datapath.Describe(ctx, q, disks)
	if err != nil {
		return g, err
	}
	secret := a.Secret
	a.UUID, a.Pair, a.Secret = who.UUID, who.Pair, "" // with it, a relay that has lost the replicas would go on without them
	err = patiently(ctx, func() (err error) { g, err = r.Attach(ctx, a); return err })
	if err == nil && secret != "" && g.Secret != secret { // the new record is of no use to QEMU
		return relay.Guest{}, errors.Join(relay.ErrNoGuest, r.Detach(ctx, who.UUID))
	}
	return g, err
}

// lookUp returns the relay's record of a guest that runs; zero if it has none.
func lookUp(ctx context.Context, r relay.Control, uuid string) (relay.Guest, error) {
	var all []relay.Guest
	err := patiently(ctx, func() (err error) { all, err = r.Guests(ctx); return err })
	if i := slices.IndexFunc(all, func(g relay.Guest) bool { return g.UUID == uuid && !g.Ended }); i >= 0 {
		return all[i], err
	}
	return relay.Guest{}, err
}

// relayBackWithin is how long the relay may take to restart.
const relayBackWithin = 10 * time.Second

// patiently repeats a call of the relay while that restarts.
func patiently(ctx context.Context, call func() error) error {
	for began := clock.Now(ctx); ; {
		err := call()
		if !errors.Is(err, relay.ErrDown) || clock.Now(ctx).Sub(began) >= relayBackWithin || clock.Sleep(ctx, protect.LookAgain) != nil {
			return err
		}
	}
}

// checkCanConnect refuses a guest whose graph would have to change while libvirt works on its disks.
func (t *job) checkCanConnect(ctx context.Context) error {
	all, err := datapath.Observe(ctx, t.p.QEMU, t.Definition.Guest().Disks)
	if err != nil || datapath.All(all, datapath.Relayed) {
		return err
	}
	return t.p.CheckNoJob(ctx)
}

// connect puts the relay under all disks of the guest, from whatever graph it has, and returns them with the firmware's variables. It
// ends all resyncs. What is known about the changes since the last replica stays known.
func (t *job) connect(ctx context.Context) (g relay.Guest, disks []ft.DiskSpec, err error) {
	if err := t.checkCanConnect(ctx); err != nil {
		return g, nil, err
	}
	if err := t.removeQuorums(ctx); err != nil {
		return g, nil, err
	}
	if !t.Metadata.Replication.Latched {
		if err := t.Apply(ctx, ft.Reconfigure(func(m *ft.Replication) { m.Latched = true })); err != nil {
			return g, nil, err
		}
	}
	err = t.Retry(ctx, func() (err error) {
		if disks, err = t.dropDetached(ctx); err != nil {
			return err
		}
		if g, err = attach(ctx, t.d.Relay, t.p.QEMU, t.Metadata.Name, t.Definition.Guest()); err != nil || t.Metadata.State().HasReplica() {
			return err
		}
		return datapath.TrackAbove(ctx, t.p.QEMU, disks, t.Metadata.Replication.Generation)
	})
	return g, disks, err
}

// dropDetached ends all resyncs, and closes the disks that were detached, which libvirt could not do below our nodes. The relay forgets
// them, also those whose names other disks have now. It returns the disks that the guest has, with the firmware's variables.
func (t *job) dropDetached(ctx context.Context) ([]ft.DiskSpec, error) {
	q := t.p.QEMU
	disks, err := datapath.WithVariables(ctx, q, t.Definition.Guest().Disks)
	if err == nil {
		err = datapath.EndResync(ctx, q, 0)
	}
	if err != nil {
		return nil, err
	}
	closed, err := datapath.CloseDetached(ctx, q)
	if len(closed) > 0 {
		t.Log.Info().Strs("disks", closed).Msg("disks that the guest does not use are closed")
	}
	all, err2 := datapath.Observe(ctx, q, disks)
	g, err3 := t.record(ctx)
	if err = errors.Join(err, err2, err3); err != nil {
		return nil, err
	}
	var used []ft.DiskSpec
	for i, d := range all {
		if d.State != datapath.Plain && g.Disks[d.Name] > 0 {
			used = append(used, disks[i])
		}
	}
	if len(used) < len(g.Disks) {
		_, err = offer(ctx, t.d.Relay, q, g.Attachment, used)
	}
	return disks, err
}

// disconnect puts the disks of a standalone guest back where libvirt expects them.
func (t *job) disconnect(ctx context.Context) error {
	if err := t.removeQuorums(ctx); err != nil {
		return err
	}
	return t.Retry(ctx, func() error {
		q := t.p.QEMU
		disks, plain, err := t.plain(ctx)
		if err == nil && !plain {
			err = t.p.CheckNoJob(ctx)
		}
		if err == nil {
			err = datapath.EndResync(ctx, q, 0)
		}
		if err != nil {
			return err
		}
		return datapath.Remove(ctx, q, disks)
	})
}

// plain returns the guest's disks with the firmware's variables, and whether all are where libvirt expects them.
func (t *job) plain(ctx context.Context) ([]ft.DiskSpec, bool, error) {
	disks, err := datapath.WithVariables(ctx, t.p.QEMU, t.Definition.Guest().Disks)
	if err != nil {
		return nil, false, err
	}
	all, err := datapath.Observe(ctx, t.p.QEMU, disks)
	return disks, datapath.All(all, datapath.Plain), err
}
