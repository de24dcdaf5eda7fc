// Package virtsim is a hypervisor in memory, whose migrations can be scripted to fail.
//
// A Cluster simulates the machines and the network between them. Each Host has the methods of virt.Client. The demo and
// the tests use it.
package virtsim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ftagent/internal/ft"
)

// ErrNoGuest means that the host does not have a guest with this uuid.
var ErrNoGuest = errors.New("no such guest")

// ErrSilent is the error of every call to a frozen host.
var ErrSilent = errors.New("hypervisor does not answer")

// ErrUnknownOutcome means that the source could not see the end of a migration.
var ErrUnknownOutcome = errors.New("connection lost: the outcome of the migration is unknown")

// Cluster is a set of hosts between which guests can migrate.
type Cluster struct {
	mu    sync.Mutex
	hosts map[ft.HostID]*Host
	// speed is how much memory a migration copies per second.
	speed ft.MiB
	moves []string // "guest from -> to", in the order of their switch-overs
}

// NewCluster makes a cluster whose migrations copy this much memory per second.
func NewCluster(speed ft.MiB) *Cluster {
	return &Cluster{hosts: map[ft.HostID]*Host{}, speed: max(1, speed)}
}

// Host is one hypervisor. Use Cluster.Add to make one.
type Host struct {
	name          ft.HostID
	c             *Cluster
	facts         ft.NodeFacts
	guests        map[string]*guest
	changes       chan struct{}
	frozen        bool
	unlinked      bool // from the QEMU processes on all other hosts
	free          func(ctx context.Context, uuid string, mark ft.PairMark) error
	script        Script
	starts        []ft.Migration
	stubborn      int   // how many more aborts are refused
	startError    error // of promoted guests
	needs         map[string]ft.GuestNeeds
	offer         ft.HostOffer
	noPostCopy    bool
	postCopyTakes time.Duration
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
	// NoPostCopy makes QEMU refuse a migration that may use post-copy.
	NoPostCopy bool
	// KeepSource leaves the guest running on its source too. This must never happen in reality, but our reaction can be
	// tested.
	KeepSource bool
}

type guest struct {
	ft.Guest
	autostart bool // not migrated with the guest, as in libvirt
	vhost     bool // its packets bypass QEMU
	job       *job
	colo      coloHalf
}

type job struct {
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
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &Host{name: name, c: c, facts: facts, guests: map[string]*guest{}, needs: map[string]ft.GuestNeeds{}, changes: make(chan struct{}, 1)}
	c.hosts[name] = h
	return h
}

// Moves returns the switch-overs so far: "vm-1s host-b -> host-c".
func (c *Cluster) Moves() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.moves)
}

// Where returns the hosts on which a guest is active, sorted by name.
func (c *Cluster) Where(uuid string) []ft.HostID {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []ft.HostID
	for n, h := range c.hosts {
		if g := h.guests[uuid]; g != nil && g.State.Active() && g.State != ft.GuestIncoming {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return out
}

// Start defines a guest and starts it.
func (h *Host) Start(g ft.Guest) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	if g.State == ft.GuestUnknown {
		g.State = ft.GuestRunning
	}
	h.guests[g.UUID] = &guest{Guest: g}
	h.changed()
}

// Remove removes a guest, and ends its migration.
func (h *Host) Remove(uuid string) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	if g := h.guests[uuid]; g != nil && g.job != nil {
		g.job.end()
	}
	delete(h.guests, uuid)
	h.changed()
}

// Freeze makes the hypervisor stop answering, or answer again.
func (h *Host) Freeze(on bool) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.frozen = on
	h.changed()
}

// Next sets how migrations to this host behave from now on.
func (h *Host) Next(s Script) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.script = s
}

// RefuseAborts makes the hypervisor refuse the next aborts of jobs.
func (h *Host) RefuseAborts(n int) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.stubborn = n
}

// RefusePostCopy makes the hypervisor refuse to switch migrations to post-copy.
func (h *Host) RefusePostCopy() {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.noPostCopy = true
}

// SlowPostCopy sets how long the rest of a guest's memory takes after the switch to post-copy.
func (h *Host) SlowPostCopy(by time.Duration) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.postCopyTakes = by
}

// Starts returns how many migrations this host was asked to start.
func (h *Host) Starts() int {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	return len(h.starts)
}

// Asked returns the migrations that this host was asked to start.
func (h *Host) Asked() []ft.Migration {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	return slices.Clone(h.starts)
}

func (h *Host) changed() {
	select {
	case h.changes <- struct{}{}:
	default:
	}
}

// Run waits for ctx: there is no connection to keep.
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
	h.c.mu.Lock()
	if h.frozen {
		h.c.mu.Unlock()
		return fmt.Errorf("%s: %w", h.name, ErrSilent)
	}
	return nil
}

// find takes the lock, and returns a guest.
func (h *Host) find(ctx context.Context, uuid string) (*guest, error) {
	if err := h.enter(ctx); err != nil {
		return nil, err
	}
	g := h.guests[uuid]
	if g == nil {
		h.c.mu.Unlock()
		return nil, fmt.Errorf("%s on %s: %w", uuid, h.name, ErrNoGuest)
	}
	return g, nil
}

// Ping fails while the host is frozen.
func (h *Host) Ping(ctx context.Context) error {
	if err := h.enter(ctx); err != nil {
		return err
	}
	h.c.mu.Unlock()
	return nil
}

// Facts returns the facts that were passed to Add.
func (h *Host) Facts(ctx context.Context) (ft.NodeFacts, error) {
	if err := h.enter(ctx); err != nil {
		return ft.NodeFacts{}, err
	}
	defer h.c.mu.Unlock()
	return h.facts, nil
}

// Guests returns the guests sorted by name.
func (h *Host) Guests(ctx context.Context) ([]ft.Guest, error) {
	if err := h.enter(ctx); err != nil {
		return nil, err
	}
	defer h.c.mu.Unlock()
	out := make([]ft.Guest, 0, len(h.guests))
	for _, g := range h.guests {
		out = append(out, g.told())
	}
	slices.SortFunc(out, func(a, b ft.Guest) int { return cmp.Compare(a.Name, b.Name) })
	return out, nil
}

// Guest returns one guest.
func (h *Host) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	g, err := h.find(ctx, uuid)
	if err != nil {
		return ft.Guest{}, err
	}
	defer h.c.mu.Unlock()
	return g.told(), nil
}

// SetPair marks a guest, or unmarks it.
func (h *Host) SetPair(ctx context.Context, uuid string, m *ft.PairMark) error {
	g, err := h.find(ctx, uuid)
	if err != nil {
		return err
	}
	defer h.c.mu.Unlock()
	g.Pair, g.PairError = m, ""
	h.changed()
	return nil
}

// SetGroup marks a guest as a member of a group, or unmarks it.
func (h *Host) SetGroup(ctx context.Context, uuid string, m *ft.GroupMark) error {
	g, err := h.find(ctx, uuid)
	if err != nil {
		return err
	}
	defer h.c.mu.Unlock()
	g.Group, g.GroupError = m, ""
	h.changed()
	return nil
}

// SetAutostart sets whether a guest starts with its host.
func (h *Host) SetAutostart(ctx context.Context, uuid string, on bool) error {
	g, err := h.find(ctx, uuid)
	if err != nil {
		return err
	}
	defer h.c.mu.Unlock()
	g.autostart = on
	return nil
}

// Job returns the progress of the guest's outgoing migration.
func (h *Host) Job(ctx context.Context, uuid string) (ft.Progress, bool, error) {
	g, err := h.find(ctx, uuid)
	if err != nil {
		return ft.Progress{}, false, err
	}
	defer h.c.mu.Unlock()
	if g.job == nil {
		return ft.Progress{}, false, nil
	}
	return ft.Progress{
		Elapsed: time.Since(g.job.started), TotalBytes: g.job.total, DoneBytes: g.job.done,
		RemainingBytes: g.job.total - g.job.done, Iteration: 1, BytesPerSecond: uint64(h.c.speed) << 20, Broken: g.job.broken,
	}, true, nil
}

// StartPostCopy makes the guest's outgoing migration arrive immediately.
func (h *Host) StartPostCopy(ctx context.Context, uuid string) error {
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer h.c.mu.Unlock()
	g := h.guests[uuid]
	switch {
	case g == nil || g.job == nil:
		return errors.New("post-copy can only be started while outgoing migration is in progress")
	case !g.job.postCopy || h.noPostCopy:
		return errors.New("switching to post-copy requires migration to be started with VIR_MIGRATE_POSTCOPY flag")
	}
	select {
	case <-g.job.switched:
	default:
		close(g.job.switched)
	}
	return nil
}

// Needs returns what was set with SetNeeds.
func (h *Host) Needs(ctx context.Context, uuid string) (ft.GuestNeeds, error) {
	g, err := h.find(ctx, uuid)
	if err != nil {
		return ft.GuestNeeds{}, err
	}
	defer h.c.mu.Unlock()
	n := h.needs[uuid]
	n.Autostart = g.autostart
	n.MemoryMiB, n.Machine, n.Arch, n.VirtType = g.Demand.MemoryMiB, "sim", "sim", "sim"
	if n.Versions == (ft.Versions{}) {
		n.Versions = ft.Versions{Libvirt: 9000000, QEMU: 7002000}
	}
	return n, nil
}

// SetNeeds sets the needs of a guest on this host.
func (h *Host) SetNeeds(uuid string, n ft.GuestNeeds) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.needs[uuid] = n
}

// Offer returns what was set with SetOffer. By default the versions fit, and there is nothing else.
func (h *Host) Offer(ctx context.Context, _ ft.GuestNeeds) (ft.HostOffer, error) {
	if err := h.enter(ctx); err != nil {
		return ft.HostOffer{}, err
	}
	defer h.c.mu.Unlock()
	o := h.offer
	o.PortsAll, o.PortsFree, o.Unable = 64, 64, h.facts.Unable
	if o.Versions == (ft.Versions{}) {
		o.Versions = ft.Versions{Libvirt: 9000000, QEMU: 7002000}
	}
	return o, nil
}

// SetUnable sets which kinds of pairs the host says that it cannot run.
func (h *Host) SetUnable(u ft.Unable) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.facts.Unable = u
}

// SetOffer sets what the host has for incoming guests.
func (h *Host) SetOffer(o ft.HostOffer) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.offer = o
}

// AbortJob ends the guest's outgoing migration.
func (h *Host) AbortJob(ctx context.Context, uuid string) error {
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer h.c.mu.Unlock()
	if h.stubborn > 0 {
		h.stubborn--
		return errors.New("cannot acquire state change lock")
	}
	if g := h.guests[uuid]; g != nil && g.job != nil {
		g.job.end()
	}
	return nil
}
