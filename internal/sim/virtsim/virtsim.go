// Package virtsim is an in-memory hypervisor for tests of complete agents and for the demo. Its migrations can be scripted to
// fail.
//
// A Cluster simulates the machines and the network between them. Each Host has the methods of virt.Client. Its guests run in
// qemusim on the real clock, so the agent's real drivers protect them.
package virtsim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/qemusim"
)

// ErrNoGuest means that the host does not have a guest with this uuid.
var ErrNoGuest = qemusim.ErrNoGuest

// ErrSilent is the error of every call to a frozen host.
var ErrSilent = errors.New("hypervisor does not answer")

// ErrUnknownOutcome means that the source could not see the end of a migration.
var ErrUnknownOutcome = errors.New("connection lost: the outcome of the migration is unknown")

// Cluster is a set of hosts between which guests can migrate.
type Cluster struct {
	// Rewritten is called with the world locked whenever a rollback changes the images of a guest. flushed has the image's
	// bytes after a flush, and is nil before it.
	Rewritten func(on ft.HostID, uuid string, content qemusim.Content, flushed []byte)

	world *qemusim.World // its lock also guards the cluster and its hosts
	hosts map[ft.HostID]*Host
	// speed is how much memory a migration copies per second.
	speed       ft.MiB
	slower      time.Duration // see SlowCopies
	versions    ft.Versions   // the default for guests and hosts
	checksDisks bool          // see CheckDisks
	moves       []string      // "guest from -> to", in the order of their switch-overs
}

// NewCluster makes a cluster whose migrations copy this much memory per second.
func NewCluster(speed ft.MiB) *Cluster {
	c := &Cluster{hosts: map[ft.HostID]*Host{}, speed: max(1, speed), versions: ft.Versions{Libvirt: 9000000, QEMU: 7002000}}
	c.world = &qemusim.World{
		Time:    wallClock{began: time.Now(), Cluster: c},
		Epoch:   time.Now(),
		Reaches: func(a, b ft.HostID) bool { return !c.hosts[a].unlinked && !c.hosts[b].unlinked },
		Changed: func(h *qemusim.Host) { c.hosts[h.Name].changed() },
	}
	return c
}

// SetVersions sets the versions of libvirt and QEMU that the hosts report, in place of those of Debian 12.
func (c *Cluster) SetVersions(v ft.Versions) {
	c.world.Lock()
	defer c.world.Unlock()
	c.versions = v
}

// Host is one hypervisor. Use Cluster.Add to make one.
type Host struct {
	name          ft.HostID
	c             *Cluster
	facts         ft.NodeFacts
	kvm           *qemusim.Host   // has the guests
	jobs          map[string]*job // outgoing migrations, by UUID
	changes       chan struct{}
	listener      atomic.Pointer[func(edited string)]
	frozen        bool
	unlinked      bool // cut off from the QEMU processes on all other hosts
	script        Script
	starts        []ft.Migration
	stubborn      int // how many more aborts are refused
	needs         map[string]ft.GuestNeeds
	offer         ft.HostOffer
	attachments   []ft.Attachment
	noPostCopy    bool
	postCopyTakes time.Duration
	deleted       []string
	hook          hook
	journals      map[string][]byte // what was flushed to the images of a rollback, by path
}

// Script says how the next migrations to a host fail. With the zero value they succeed.
type Script struct {
	Refuse error // libvirt refuses immediately with this error
	// Break ends the migration half way: the guest stays on its source.
	Break error
	// LoseAnswer lets the migration succeed, or fail if Break is set, but the caller gets ErrUnknownOutcome.
	LoseAnswer bool
	// Stall stops the progress of the migration until the job is aborted.
	Stall bool
	// BreakPostCopy is how many times the connection of a post-copy migration breaks, including attempts to resume it
	// that fail.
	BreakPostCopy int
	// ResumeAfter is how long an attempt to resume a post-copy migration waits for the destination's QEMU.
	ResumeAfter time.Duration
	// NoPostCopy makes QEMU refuse a migration that may use post-copy.
	NoPostCopy bool
	// KeepSource leaves the guest running on its source too. This must never happen in reality, but our reaction can be
	// tested.
	KeepSource bool
}

// job is an outgoing migration.
type job struct {
	guest       *qemusim.Definition
	state       ft.GuestState // the guest's state when the migration began
	total, done uint64
	started     time.Time
	abort       chan struct{}
	inQEMU      bool          // QEMU handles its packets at the destination
	postCopy    bool          // it may be switched to post-copy
	switched    chan struct{} // closed by StartPostCopy
	broken      bool          // a post-copy migration whose connection broke
}

// end aborts the job. The cluster's lock is held.
func (j *job) end() {
	select {
	case <-j.abort:
	default:
		close(j.abort)
	}
}

// Add adds a host to the cluster.
func (c *Cluster) Add(name ft.HostID, facts ft.NodeFacts) *Host {
	c.world.Lock()
	defer c.world.Unlock()
	h := &Host{name: name, c: c, facts: facts, kvm: c.world.Host(name, ""), jobs: map[string]*job{}, needs: map[string]ft.GuestNeeds{}, changes: make(chan struct{}, 1)}
	h.kvm.Answers = h.Ping
	h.kvm.Hook = h.hook.prepare
	h.kvm.Released = h.hook.release
	h.hook.allowed = map[string]time.Time{}
	c.hosts[name] = h
	return h
}

// Moves returns the switch-overs so far: "vm-1s host-b -> host-c".
func (c *Cluster) Moves() []string {
	c.world.Lock()
	defer c.world.Unlock()
	return slices.Clone(c.moves)
}

// Where returns the hosts on which a guest is active, sorted by name.
func (c *Cluster) Where(uuid string) []ft.HostID {
	c.world.Lock()
	defer c.world.Unlock()
	var out []ft.HostID
	for n, h := range c.hosts {
		if d := h.kvm.Domain(uuid); d != nil && d.State().Active() && d.State() != ft.GuestIncoming {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return out
}

// Start defines a guest with one disk and one network interface, in place of any with its UUID. Without a state, it runs.
func (h *Host) Start(g ft.Guest) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	def := qemusim.Ordinary(g.UUID, g.Name, 1, 1).In(h.kvm.GuestDir())
	def.Pair = g.Pair
	def.Group = g.Group
	def.Demand = g.Demand
	def.CopyGiB = g.CopyGiB
	h.place(def, g.State)
}

// place replaces a guest by one in this state. The cluster's lock is held.
func (h *Host) place(def qemusim.Definition, state ft.GuestState) {
	h.kvm.Remove(def.UUID)
	d := h.kvm.Run(def)
	switch state {
	case ft.GuestPaused:
		d.QEMU.Run = "paused"
	case ft.GuestIncoming:
		d.QEMU.Run = "inmigrate"
	case ft.GuestShutOff:
		h.kvm.End(def.UUID)
	default:
	}
}

// Remove removes a guest with its images, and ends its migration.
func (h *Host) Remove(uuid string) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	if j := h.jobs[uuid]; j != nil {
		j.end()
	}
	delete(h.jobs, uuid)
	h.kvm.Remove(uuid)
}

// Delete is Remove with libvirt's event, as after virsh destroy and virsh undefine.
func (h *Host) Delete(uuid string) {
	h.c.world.Lock()
	h.deleted = append(h.deleted, uuid)
	h.c.world.Unlock()
	h.Remove(uuid)
}

// Deleted returns the guests that Delete has removed.
func (h *Host) Deleted() []string {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	return h.deleted
}

// Freeze makes the hypervisor stop answering, or answer again.
func (h *Host) Freeze(on bool) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.frozen = on
	h.changed()
}

// Next sets how migrations to this host behave from now on.
func (h *Host) Next(s Script) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.script = s
}

// RefuseAborts makes the hypervisor refuse the next aborts of jobs.
func (h *Host) RefuseAborts(n int) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.stubborn = n
}

// RefusePostCopy makes the hypervisor refuse to switch migrations to post-copy.
func (h *Host) RefusePostCopy() {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.noPostCopy = true
}

// SlowPostCopy sets how long the rest of a guest's memory takes after the switch to post-copy.
func (h *Host) SlowPostCopy(by time.Duration) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.postCopyTakes = by
}

// Starts returns how many migrations this host was asked to start.
func (h *Host) Starts() int {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	return len(h.starts)
}

// Asked returns the migrations that this host was asked to start.
func (h *Host) Asked() []ft.Migration {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	return slices.Clone(h.starts)
}

// OnEvent registers a function that is called for each change, in addition to the Changes channel. Only RaiseEvent names an
// edited guest; other events behave as if the edit's own event had arrived too late.
func (h *Host) OnEvent(heard func(edited string)) { h.listener.Store(&heard) }

func (h *Host) changed() { h.RaiseEvent("") }

// RaiseEvent raises an event of libvirt. edited is the UUID of a guest whose devices or definition have changed, or empty.
func (h *Host) RaiseEvent(edited string) {
	if heard := h.listener.Load(); heard != nil {
		(*heard)(edited)
	}
	select {
	case h.changes <- struct{}{}:
	default:
	}
}

// Run blocks until ctx ends, because there is no connection to maintain.
func (h *Host) Run(ctx context.Context) error { <-ctx.Done(); return nil }

// Changes receives an element when something has changed.
func (h *Host) Changes() <-chan struct{} { return h.changes }

// IsNoGuest reports whether err is ErrNoGuest.
func (h *Host) IsNoGuest(err error) bool { return errors.Is(err, ErrNoGuest) }

// Driver returns the driver's name, as virt.Client does.
func (h *Host) Driver() string { return "sim" }

// enter takes the cluster's lock, or fails if the host is frozen.
func (h *Host) enter(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	h.c.world.Lock()
	if h.frozen {
		h.c.world.Unlock()
		return fmt.Errorf("%s: %w", h.name, ErrSilent)
	}
	return nil
}

// find takes the lock, and returns a guest.
func (h *Host) find(ctx context.Context, uuid string) (*qemusim.Domain, error) {
	if err := h.enter(ctx); err != nil {
		return nil, err
	}
	d := h.kvm.Domain(uuid)
	if d == nil {
		h.c.world.Unlock()
		return nil, fmt.Errorf("%s on %s: %w", uuid, h.name, ErrNoGuest)
	}
	return d, nil
}

// Ping fails while the host is frozen.
func (h *Host) Ping(ctx context.Context) error {
	if err := h.enter(ctx); err != nil {
		return err
	}
	h.c.world.Unlock()
	return nil
}

// Facts returns the facts that were passed to Add.
func (h *Host) Facts(ctx context.Context) (ft.NodeFacts, error) {
	if err := h.enter(ctx); err != nil {
		return ft.NodeFacts{}, err
	}
	defer h.c.world.Unlock()
	return h.facts, nil
}

// Guests returns the guests sorted by name.
func (h *Host) Guests(ctx context.Context) ([]ft.Guest, error) {
	all, err := h.kvm.Guests(ctx)
	slices.SortStableFunc(all, func(a, b ft.Guest) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// Guest returns one guest.
func (h *Host) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	g, err := h.kvm.Guest(ctx, uuid)
	if errors.Is(err, ErrNoGuest) {
		err = fmt.Errorf("%s on %s: %w", uuid, h.name, err)
	}
	return g, err
}

// GuestHardware describes a guest.
func (h *Host) GuestHardware(ctx context.Context, uuid string) (wire.GuestHardware, error) {
	return h.kvm.GuestHardware(ctx, uuid)
}

// SetPair writes a guest's pair metadata, or removes it if m is nil.
func (h *Host) SetPair(ctx context.Context, uuid string, m *ft.PairMetadata) error {
	return h.kvm.SetPair(ctx, uuid, m)
}

// SetGroup writes a guest's group metadata, or removes it if m is nil.
func (h *Host) SetGroup(ctx context.Context, uuid string, m *ft.GroupMetadata) error {
	d, err := h.find(ctx, uuid)
	if err != nil {
		return err
	}
	defer h.c.world.Unlock()
	for _, def := range []*qemusim.Definition{d.Config, d.Live} {
		if def != nil {
			def.Group = m
		}
	}
	h.changed()
	return nil
}

// SetAutostart sets whether a guest starts with its host. As in libvirt, that is not migrated with the guest.
func (h *Host) SetAutostart(ctx context.Context, uuid string, on bool) error {
	return h.kvm.SetAutostart(ctx, uuid, on)
}

// Job returns the progress of the guest's outgoing migration.
func (h *Host) Job(ctx context.Context, uuid string) (ft.Progress, bool, error) {
	if _, err := h.find(ctx, uuid); err != nil {
		return ft.Progress{}, false, err
	}
	defer h.c.world.Unlock()
	j := h.jobs[uuid]
	if j == nil {
		return ft.Progress{}, false, nil
	}
	return ft.Progress{
		Elapsed: time.Since(j.started), TotalBytes: j.total, DoneBytes: j.done,
		RemainingBytes: j.total - j.done, Iteration: 1, BytesPerSecond: uint64(h.c.speed) << 20, Broken: j.broken,
	}, true, nil
}

// StartPostCopy makes the guest's outgoing migration arrive immediately.
func (h *Host) StartPostCopy(ctx context.Context, uuid string) error {
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer h.c.world.Unlock()
	j := h.jobs[uuid]
	switch {
	case j == nil:
		return errors.New("post-copy can only be started while outgoing migration is in progress")
	case !j.postCopy || h.noPostCopy:
		return errors.New("switching to post-copy requires migration to be started with VIR_MIGRATE_POSTCOPY flag")
	}
	select {
	case <-j.switched:
	default:
		close(j.switched)
	}
	return nil
}

// Needs returns what was set with SetNeeds.
func (h *Host) Needs(ctx context.Context, uuid string) (ft.GuestNeeds, error) {
	d, err := h.find(ctx, uuid)
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	defer h.c.world.Unlock()
	n := h.needs[uuid]
	if h.c.checksDisks {
		n.Disks = diskNeeds(d.Definition())
	}
	n.Autostart = d.Autostart
	n.Locations = h.kvm.LocationsOf(d.Definition())
	n.MemoryMiB = d.Definition().Demand.MemoryMiB
	n.Machine = "sim"
	n.Arch = "sim"
	n.VirtType = "sim"
	if n.Versions == (ft.Versions{}) {
		n.Versions = h.c.versions
	}
	return n, nil
}

// SetNeeds sets the needs of a guest on this host. If they name a version of QEMU, the running guest has that one.
func (h *Host) SetNeeds(uuid string, n ft.GuestNeeds) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.needs[uuid] = n
	if d, v := h.kvm.Domain(uuid), int(n.Versions.QEMU); v != 0 && d != nil && d.QEMU != nil {
		d.QEMU.Version = [3]int{v / 1000000, v / 1000 % 1000, v % 1000}
	}
}

// Offer returns what was set with SetOffer. By default the versions fit, and there is nothing else.
func (h *Host) Offer(ctx context.Context, needs ft.GuestNeeds) (ft.HostOffer, error) {
	if err := h.enter(ctx); err != nil {
		return ft.HostOffer{}, err
	}
	defer h.c.world.Unlock()
	o := h.offer
	if h.c.checksDisks {
		o = h.withStorage(o, needs)
	}
	o.PortsAll = 64
	o.PortsFree = 64
	o.Unable = h.facts.Unable
	if o.Versions == (ft.Versions{}) {
		o.Versions = h.c.versions
	}
	return o, nil
}

// SetUnable sets which kinds of pairs the host says that it cannot run.
func (h *Host) SetUnable(u ft.Unable) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.facts.Unable = u
}

// SetOffer sets what the host has for incoming guests.
func (h *Host) SetOffer(o ft.HostOffer) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.offer = o
}

// AbortJob ends the guest's outgoing migration.
func (h *Host) AbortJob(ctx context.Context, uuid string) error {
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer h.c.world.Unlock()
	if h.stubborn > 0 {
		h.stubborn--
		return errors.New("cannot acquire state change lock")
	}
	if j := h.jobs[uuid]; j != nil {
		j.end()
	}
	return nil
}
