package protect

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// WatchOptions configure a Watch. Those without a described default are required, except for Log.
type WatchOptions struct {
	Hypervisor Hypervisor
	Settings   Settings
	// Vouches asks the agent of another host whether a guest there is alive. It returns false if there is no answer.
	Vouches func(ctx context.Context, at ft.HostID, uuid string) bool
	// Free asks the leader to confirm that a primary may leave its secondary for good. Without that the guest stays
	// paused, because the secondary may have been promoted.
	Free func(ctx context.Context, uuid string, mark ft.PairMark) error
	// Silent reports whether a host answers nobody. Nil means that no host is ever silent. It is asked about the host
	// of a secondary's primary, and for mirrored guests about the copy's host, too.
	Silent func(ctx context.Context, at ft.HostID) bool
	// Connections returns this host's TCP connections to a port of an address or, without an address, those of anybody to a
	// port of this host. Nil: there always is one.
	Connections func(address string, port int) ([]uint64, error)
	// Unanswered reports whether what this host sends to a port of an address does not arrive any more. Nil: it always does.
	Unanswered func(address string, port int) (bool, error)
	// Links may be nil: then an agent that starts trusts each copy that its guest is connected to.
	Links Links
	// Renew makes the process of a mirrored guest's copy listen again, with its disks as they are. The refusal
	// ft.RefusedFenced means that the guest must leave this copy. Nil: nobody is asked.
	Renew func(ctx context.Context, uuid string) error
	// Update tells the copy of a mirrored guest what has changed in the guest's definition, and copies disks that were
	// attached since. It is called again and again. Nil: the copy stays as it was made.
	Update func(ctx context.Context, uuid string) error
	// Finish completes the promotion of a COLO secondary if it was interrupted (Secondaries.Finish). Nil: this host has no secondaries.
	Finish func(ctx context.Context, uuid string) error
	// Calm undoes what virsh resume has done to the process of a replica (Secondaries.Calm). The watch waits for it, so it must
	// ask no other host: the half may just have become the primary. Nil: the next Update does it.
	Calm func(ctx context.Context, uuid string) error
	// Hangs asks the agent of another host whether the process of a guest's copy there has stopped answering. An error
	// means that this is not known. Nil: it never hangs.
	Hangs func(ctx context.Context, at ft.HostID, uuid string) (bool, error)
	// OnChange is called when the protection of a half changes, or when it pauses or resumes. It may be nil.
	OnChange func()
	Log      zerolog.Logger
}

// Watch monitors the health of this host's halves through QEMU's answers and events. If a primary has lost its
// secondary, it makes the primary run alone. It ignores libvirt's lifecycle events, because they flap at each
// checkpoint.
type Watch struct {
	o WatchOptions

	mu     sync.Mutex
	looked bool // for halves, at least once
	halves map[string]*half
	held   map[string]int // by UUID: number of orders that work on the guest
	over   map[string]int // by UUID, also before a guest is watched: no secondary up to this generation may be started
}

type half struct {
	stop   func() // ends the watching, and waits for that
	health ft.ReplicationHealth
	mark   ft.PairMark
	old    string   // why its secondary is outdated
	lost   string   // why it must leave its secondary, for the order that works on it
	lacks  []string // its disks that are not copied
	behind string   // why its copy could not be brought up to date
	// fenced is why the copy's host has fenced the copy of generation fencedOf, which the guest must leave.
	fenced   string
	fencedOf int
}

const (
	// watchEvery is how often we look for halves, and query each of them.
	watchEvery = time.Second
	// askWithin limits the wait for QEMU's answer.
	askWithin = 3 * time.Second
	// vouchWithin limits the wait for the other host's answer.
	vouchWithin = 2 * time.Second
)

// NewWatch checks the options and starts nothing.
func NewWatch(o WatchOptions) (*Watch, error) {
	if o.Hypervisor == nil || o.Vouches == nil || o.Free == nil || o.Settings.CheckpointDelay <= 0 || o.Settings.HangAfter <= 0 {
		return nil, errors.New("colo watch options: hypervisor, vouches, free and settings are needed")
	}
	if o.OnChange == nil {
		o.OnChange = func() {}
	}
	if o.Silent == nil {
		o.Silent = func(context.Context, ft.HostID) bool { return false }
	}
	if o.Connections == nil {
		o.Connections = func(string, int) ([]uint64, error) { return []uint64{1}, nil }
	}
	if o.Unanswered == nil {
		o.Unanswered = func(string, int) (bool, error) { return false, nil }
	}
	return &Watch{o: o, halves: map[string]*half{}, held: map[string]int{}, over: map[string]int{}}, nil
}

// Hold stops the watch from changing a guest until release is called. The watch still monitors it.
func (w *Watch) Hold(uuid string) (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held[uuid]++
	return sync.OnceFunc(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.held[uuid]--; w.held[uuid] == 0 {
			delete(w.held, uuid)
		}
	})
}

// Health returns the health of one of this host's halves, and false if it is not watched.
func (w *Watch) Health(uuid string) (ft.ReplicationHealth, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.halves[uuid]
	if h == nil {
		return ft.ReplicationHealth{}, false
	}
	return h.health, true
}

// Hung returns the UUIDs of guests on this host whose QEMU does not answer. After a start it fails until each QEMU has
// answered or has had the time to: what is not known yet must not count as well.
func (w *Watch) Hung() ([]string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	hung, known := []string{}, w.looked
	for uuid, h := range w.halves {
		known = known && h.health.Protection != ft.ProtectionUnknown
		if h.health.Hangs {
			hung = append(hung, uuid)
		}
	}
	if !known {
		return nil, &ft.Fault{Code: ft.FaultUnavailable, Text: "the agent has just started, and has not heard all guests yet"}
	}
	slices.Sort(hung)
	return hung, nil
}

// Lost returns why a primary must leave its secondary while an order works on it, or an empty string. The order must
// then leave the secondary or end.
func (w *Watch) Lost(uuid string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if h := w.halves[uuid]; h != nil {
		return h.lost
	}
	return ""
}

// Obsolete notes that the ledger says that no secondary of a primary may be started, up to this generation. The primary
// leaves such a secondary, even if it is well: an agent may have been stopped, or QEMU may not have answered, before that
// was done.
func (w *Watch) Obsolete(uuid string, generation int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.over[uuid] = max(w.over[uuid], generation)
}

// Anew forgets what the ledger said about an earlier pair of a guest, which becomes the primary of a new one. Its secondaries may
// be counted from the beginning again.
func (w *Watch) Anew(uuid string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.over, uuid)
}

// Run watches until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	for {
		w.find(ctx)
		if clock.Sleep(ctx, watchEvery) != nil {
			break
		}
	}
	w.mu.Lock()
	halves := maps.Clone(w.halves)
	w.mu.Unlock()
	for _, uuid := range slices.Sorted(maps.Keys(halves)) {
		halves[uuid].stop()
	}
	return nil
}

// find starts to watch the halves that run here, and stops watching those that no longer do. If libvirt does not
// answer, nothing changes.
func (w *Watch) find(ctx context.Context) {
	ask, cancel := clock.WithTimeout(ctx, askWithin)
	guests, err := w.o.Hypervisor.Guests(ask)
	cancel()
	if err != nil {
		return
	}
	here := map[string]bool{}
	for _, g := range guests {
		if g.Pair == nil || g.Pair.Replication == nil || !g.State.Active() {
			continue
		}
		here[g.UUID] = true
		if !w.knows(g) {
			watched := clock.Go(ctx, func(ctx context.Context) { w.watch(ctx, g.UUID, g.Name) })
			stop := watched
			if w.o.Update != nil {
				updated := clock.Go(ctx, func(ctx context.Context) { w.update(ctx, g.UUID, g.Name) })
				stop = func() { watched(); updated() }
			}
			w.mu.Lock()
			w.halves[g.UUID].stop = stop
			w.mu.Unlock()
		}
	}
	w.mu.Lock()
	w.looked = true
	w.mu.Unlock()
	for _, stop := range w.leave(here) {
		stop()
	}
}

// knows updates the metadata of a half, and reports whether it is already watched.
func (w *Watch) knows(g ft.Guest) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	h, known := w.halves[g.UUID]
	if !known {
		h = &half{}
		w.halves[g.UUID] = h
	}
	h.mark, h.old, h.lacks = *g.Pair, outdated(g), lacking(g)
	return known
}

// leave forgets the halves that are no longer here, and returns the functions that stop watching them.
func (w *Watch) leave(here map[string]bool) (stops []func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, uuid := range slices.Sorted(maps.Keys(w.halves)) {
		if !here[uuid] {
			stops = append(stops, w.halves[uuid].stop)
			delete(w.halves, uuid)
			delete(w.over, uuid)
			if w.o.Links != nil {
				_ = w.o.Links.Keep(uuid, "") // what is left over does no harm
			}
		}
	}
	return stops
}

// watch monitors one half until it is gone.
func (w *Watch) watch(ctx context.Context, uuid, name string) {
	log := w.o.Log.With().Str("guest", name).Logger()
	v := &Health{begun: clock.Now(ctx)}
	for ctx.Err() == nil {
		if err := w.session(ctx, uuid, v, log); err != nil && ctx.Err() == nil {
			log.Debug().Err(err).Msg("QEMU of a COLO half: asked again")
		}
		v.Unheard(clock.Now(ctx), w.late(v))
		w.listen(ctx, uuid, v) // the other half can be lost while this QEMU hangs
		w.note(ctx, uuid, v)
		_ = clock.Sleep(ctx, watchEvery) // the loop checks ctx
	}
}

// session handles one connection to QEMU's monitor.
func (w *Watch) session(ctx context.Context, uuid string, v *Health, log zerolog.Logger) error {
	s, err := w.o.Hypervisor.OpenSession(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	events, err := s.Events(ctx)
	if err != nil {
		return err
	}
	v.Unheard(clock.Now(ctx), w.late(v))
	v.Opened(clock.Now(ctx))
	for next := clock.Now(ctx).Add(watchEvery); ; {
		e, err := qmp.NextEvent(ctx, next.Sub(clock.Now(ctx)), events)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case e.Event == "":
			next = clock.Now(ctx).Add(watchEvery)
			w.note(ctx, uuid, v) // QEMU may take long to answer, or hang
		default:
			v.Event(clock.Now(ctx), e)
			switch {
			case v.Lacks(e):
				w.pause(ctx, uuid, s, v, log)
			case e.Event != "COLO_EXIT":
				continue
			}
		}
		ask, cancel := clock.WithTimeout(ctx, askWithin)
		st, err := w.ask(ask, uuid, s)
		cancel()
		if err != nil {
			return err
		}
		v.Poll(clock.Now(ctx), st)
		if st.Running && isReplica(ft.Guest{Pair: w.markOf(uuid)}) {
			w.calm(ctx, uuid, log)
		}
		w.listen(ctx, uuid, v)
		w.renew(ctx, uuid, v, log)
		w.note(ctx, uuid, v)
		w.finish(ctx, uuid, v, log)
		if why := v.Lost(clock.Now(ctx), w.late(v)); why == "" || w.vouched(ctx, uuid, v) {
			if !w.lost(uuid, "") { // else it may be halted
				w.resume(ctx, s, v, log)
			}
		} else if !w.lost(uuid, why) {
			w.rescue(ctx, uuid, s, v, why, log)
		}
	}
}

// late returns how long a primary may wait for its secondary.
func (w *Watch) late(v *Health) time.Duration {
	if v.Mirror {
		return w.o.Settings.leaveAfter()
	}
	return w.o.Settings.CheckpointDelay + w.o.Settings.HangAfter
}

// note stores the verdict, and calls OnChange if it has changed.
func (w *Watch) note(ctx context.Context, uuid string, v *Health) {
	w.mu.Lock()
	h := w.halves[uuid]
	changed := false
	if h != nil {
		v.Marked(h.mark)
		v.outdated, v.behind, v.fenced = h.old, h.lags(), ""
		if h.fencedOf == h.mark.Replication.Generation {
			v.fenced = h.fenced
		}
		if w.over[uuid] >= h.mark.Replication.Generation && h.mark.Role == ft.RolePrimary && h.mark.Replication.State == ft.ProtectionProtected {
			v.Obsolete()
		}
		if v.State == ft.ProtectionMoving && w.held[uuid] == 0 { // left by an order that failed
			v.State = ft.ProtectionProtected
		}
		was := h.health
		h.health = v.Judge(clock.Now(ctx), w.late(v))
		changed = was.Protection != h.health.Protection || was.Stands != h.health.Stands
	}
	w.mu.Unlock()
	if changed {
		w.o.OnChange()
	}
}

// noCopy is the generation of a guest that never had a copy.
const noCopy = -1

// ask queries QEMU's state. For a mirrored guest it translates the state into COLO's terms.
func (w *Watch) ask(ctx context.Context, uuid string, m Monitor) (State, error) {
	st, err := Ask(ctx, m)
	mark := w.markOf(uuid)
	if err != nil || mark == nil || mark.Mechanism != ft.MechanismMirror {
		return st, err
	}
	if mark.Role == ft.RolePrimary {
		idle := !w.holds(uuid)
		current, _, err := NewPrimary(m).copies(ctx, mark.Replication.Copied())
		if err != nil {
			return st, err
		}
		st.Joined = slices.Max(append(current, 0))
		if len(current) > 0 && st.Joined != mark.Replication.Generation { // an order has just given it another one, or was stopped
			newest, _, err := w.same(ctx, uuid)
			if newest.Replication != nil && idle {
				newest, err = adopt(ctx, w.o.Hypervisor, m, uuid, newest)
			}
			if err != nil || newest.Replication == nil {
				return st, err
			}
			mark = &newest
		}
		if st.Generation = mark.Replication.Generation; slices.Contains(current, st.Generation) {
			st.Mode = "primary"
		} else if st.Generation == 0 {
			st.Generation = noCopy
		}
		return st, nil
	}
	return st.of(ft.Guest{Pair: mark}), nil
}

// markOf returns the metadata of a half, or nil if it is gone.
func (w *Watch) markOf(uuid string) *ft.PairMark {
	w.mu.Lock()
	defer w.mu.Unlock()
	if h := w.halves[uuid]; h != nil {
		mark := h.mark
		return &mark
	}
	return nil
}

// listen checks whether the host of a secondary's primary is silent. For a mirrored guest it also checks the host of
// the copy, and whether the two are connected.
func (w *Watch) listen(ctx context.Context, uuid string, v *Health) {
	mark := w.markOf(uuid)
	if mark == nil {
		return
	}
	mirror, m := mark.Mechanism == ft.MechanismMirror, mark.Replication
	v.Silence(clock.Now(ctx), m.Peer.Host != "" && (mirror || mark.Role == ft.RoleSecondary) && w.o.Silent(ctx, m.Peer.Host))
	if !mirror || m.State != ft.ProtectionProtected && m.State != ft.ProtectionMoving || m.Ports.NBD == 0 {
		v.NoCopy()
		return
	}
	known := true
	if mark.Role == ft.RolePrimary && w.o.Hangs != nil {
		soon, cancel := clock.WithTimeout(ctx, vouchWithin)
		hung, err := w.o.Hangs(soon, m.Peer.Host, uuid)
		cancel()
		if known = err == nil; known {
			v.Hung(clock.Now(ctx), hung)
		}
	}
	address := m.Peer.Address
	if mark.Role == ft.RoleSecondary {
		address = ""
	}
	all, err := w.o.Connections(address, m.Ports.NBD)
	v.Closed(clock.Now(ctx), err == nil && len(all) == 0)
	if mark.Role == ft.RolePrimary {
		cut, err := w.o.Unanswered(address, m.Ports.NBD)
		v.Cut(clock.Now(ctx), err == nil && cut)
	}
	v.Waits(clock.Now(ctx), known && err == nil)
	switch {
	case mark.Role == ft.RoleSecondary:
		w.forget(uuid, v)
	case m.State == ft.ProtectionProtected:
		w.compare(uuid, v, all)
	}
}
