package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// probe watches one half of a mirrored guest. No write depends on it: the relay holds them, and package latch releases a lost
// replica. The probe says how the half stands, and makes the metadata follow.
type probe struct {
	protect.Half
	d *Driver
	v health

	tracking tracking

	failed  string // which of the guest's own disks has failed a request, and how, until Reconcile has dealt with that
	rescued bool   // the last Driver.GoDiskless has succeeded, with a replica that is sole
	warned  string // the last error of Reconcile
	trims   trims
	disks   *ft.DiskChanges
	percent int // ft.ReplicationHealth.Compared
}

// NewProbe returns the probe of a guest or a replica.
func (e *Driver) NewProbe(h protect.Half) protect.Probe {
	return &probe{Half: h, d: e, v: health{Health: protect.Health{Begun: h.Begun}}}
}

func (w *probe) Opened(time.Time) { w.d.processes.opened(w.UUID) }

func (w *probe) Forget() { w.d.ForgetUpdates(w.UUID) }

// Replaced has nothing to do: the relay remembers what a missed event could have said.
func (*probe) Replaced(time.Time) {}

func (w *probe) Event(ctx context.Context, _ protect.Session, e qmp.Event) (urgent bool) {
	w.d.processes.event(w.UUID, e)
	data := w.v.Event(clock.Now(ctx), e)
	disk, own := datapath.DiskOf(data.Node)
	if e.Event != qmp.EventQuorumBad || !own {
		return e.Event == qmp.EventDeviceDeleted
	}
	if w.failed = disk + ": " + data.Error; data.Type != "read" {
		w.v.OwnDisk = w.failed
	}
	return true
}

// Reconcile has a guest whose own disk has failed go on from its replica, and frees what any other has discarded.
func (w *probe) Reconcile(ctx context.Context, s protect.Session) {
	r, latched := w.v.replica()
	switch failed := w.failed != "" || w.v.QEMU.Run == qmp.RunIOError; {
	case w.v.Role != ft.RolePrimary || w.Workers.Has(w.UUID, worker.Switchover):
	case w.v.relayed == nil: // it is not known yet whether there is a replica
	case latched && (failed || r.Sole && !w.rescued):
		w.warn(w.rescue(ctx, r), "a disk has failed, and the guest cannot go on from its replica yet: trying again")
	case !r.Sole && !w.Held():
		w.failed = ""
		w.warn(w.tendTrims(ctx, s), "blocks that the guest has discarded may stay allocated")
	}
}

func (w *probe) rescue(ctx context.Context, r relay.Replica) error {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	err := w.d.GoDiskless(ctx, w.d.Lease(w.UUID), w.UUID, w.failed)
	if w.rescued = err == nil && r.Sole; err == nil {
		w.failed = ""
	}
	return err
}

// warn logs an error of Reconcile, unless it is the same as the last time.
func (w *probe) warn(err error, what string) {
	if err != nil && err.Error() != w.warned {
		w.Log.Warn().Err(err).Msg(what)
	}
	w.warned = fmt.Sprint(err)
}

func (w *probe) Poll(ctx context.Context, s protect.Session) error {
	ask, cancel := clock.WithTimeout(ctx, protect.AskWithin)
	defer cancel()
	st, err := protect.Ask(ask, s)
	if err != nil {
		return err
	}
	w.v.QEMU, w.v.Answered = st, clock.Now(ctx)
	if isReplica(ft.Guest{Pair: w.Metadata()}) && w.d.Replicas != nil {
		beats, err := w.d.Replicas.Beats(ask, w.UUID, s)
		if err != nil {
			return err
		}
		w.v.beats.note(clock.Now(ctx), beats)
		w.d.Replicas.keepNote(ask, w.UUID, beats)
		if st.Running {
			w.d.Replicas.TendProcess(ctx, w.UUID)
		}
	}
	if w.Offline(ctx); w.v.relayDown.IsZero() {
		w.d.processes.poll(ctx, protect.On(s), w.v.relayed)
		w.lookAtDisks(ctx, protect.On(s))
		w.lookAtTracking(ctx, protect.On(s))
		return nil
	}
	again, cancel := clock.WithTimeout(ctx, protect.AskWithin) // the relay has taken its time
	defer cancel()
	a, err := datapath.Describe(again, protect.On(s), nil)
	if err == nil && a.Secret == "" { // a process that was started while the relay is down
		w.v.relayed, w.v.relayDown = &relay.Guest{}, time.Time{}
	}
	return err
}

// Offline looks at the other half, which needs no answer from this one's QEMU.
func (w *probe) Offline(ctx context.Context) {
	switch meta := w.Metadata(); {
	case meta == nil:
	case meta.Role == ft.RolePrimary:
		w.v.beats = beatsHeard{}
		w.askRelay(ctx, *meta)
	case meta.State().CanTakeOver():
		w.askKernel(ctx, meta.Replication.Peer.Host)
	}
}

// askRelay finds out what the relay knows of a guest.
func (w *probe) askRelay(ctx context.Context, meta ft.PairMark) {
	ask, cancel := clock.WithTimeout(ctx, protect.VouchWithin)
	defer cancel()
	all, err := w.d.Relay.Guests(ask)
	if protect.Since(&w.v.relayDown, clock.Now(ctx), err != nil); err != nil {
		return
	}
	var g relay.Guest
	if i := slices.IndexFunc(all, func(g relay.Guest) bool { return g.UUID == w.UUID && !g.Ended }); i >= 0 {
		g = all[i]
	}
	named, _ := g.Replica(meta.Replication.Generation)
	if named.Latched != meta.State().HasReplica() || newestLatched(g) > meta.Replication.Generation { // an order may just have written them
		if _, err := w.Reload(ctx); err != nil {
			return
		}
	}
	w.v.relayed = &g
}

// askKernel finds out whether the host of a guest whose beats are missing is still there.
func (w *probe) askKernel(ctx context.Context, at ft.HostID) {
	if !w.v.beats.mustAsk(clock.Now(ctx)) {
		return
	}
	if silent, err := w.Peers.KernelSilent(ctx, at); err == nil {
		w.v.beats.asked(clock.Now(ctx), silent)
	}
}

func (w *probe) Described(g ft.Guest) {
	w.v.SetMetadata(*g.Pair)
	w.disks = g.DiskChanges(w.disks)
	w.v.Shortfall, w.percent = w.d.ShortfallOf(g), w.d.comparedPercent(g)
	w.v.LeftBecause = cmp.Or(w.v.LeftBecause, w.d.Latches.Why(w.UUID, w.v.Generation))
}

func (w *probe) Outdated() { w.v.outdated = w.v.Generation }

func (w *probe) Verdict(now time.Time) ft.ReplicationHealth {
	h := w.v.Judge(now)
	h.Disks, h.Compared = w.disks, w.percent
	h.Tracked = w.tracking.known
	return h
}

func (w *probe) MustLeave(time.Time) (why string, certain bool) { return w.v.MustLeave(), true }

func (w *probe) Leave(ctx context.Context, _ protect.Session, l protect.Link, why string) (protect.Departure, error) {
	for _, r := range w.v.relayed.Replicas {
		if r.Generation > l.Generation { // the ledger has not outdated it
			break
		}
		if err := w.d.Relay.Release(ctx, w.UUID, r.Generation); err != nil {
			return protect.Departure{}, err
		}
	}
	w.v.LeftBecause = why
	return protect.Departure{Newest: l.Generation, Resync: w.v.Useless != ""}, nil
}
