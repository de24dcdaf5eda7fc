package qemusim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// Host simulates libvirt on one host. It implements protect.Hypervisor except for OpenSession and ReadSpec, which return
// interfaces of package protect. Its fields may be changed while the world is locked.
type Host struct {
	Name    ft.HostID
	Address string
	Images  map[string]bool
	// Sizes are those of the images that were created.
	Sizes map[string]uint64
	// Version2 are the images in version 2 of qcow2. Replaced are those that are not the files that QEMU has open.
	Version2, Replaced map[string]bool
	// Files has the content of read-only images. Those in Fetched were copied here.
	Files   map[string]string
	Fetched map[string]bool
	LVM     bool // it has block devices below /dev
	// Internal has the names of the internal snapshots in each image.
	Internal map[string][]string
	// TPMs has the state of the TPM of each guest, by its UUID, and KeptTPMs those for a takeover.
	TPMs, KeptTPMs map[string]string
	// Stubborn means that guests ignore requests to shut down.
	Stubborn bool
	// Fail makes calls fail. Its keys are the names recorded in Calls.
	Fail  map[string]error
	Calls []string
	// Answers is called before each call, while the world is unlocked. It returns an error if libvirt does not answer.
	// It may be nil.
	Answers func(ctx context.Context) error

	// Halted means that the host hangs: its guests do not write, and its relay sends nothing.
	Halted bool
	// Clock is the host's own clock, which its relay reads. Nil: it has the world's time.
	Clock func() time.Duration

	born    time.Time
	relay   *Relay
	w       *World
	domains map[string]*Domain
}

// Domain is a guest as libvirt knows it.
type Domain struct {
	// Hole means that the area of its image (trim.go) takes no room.
	Hole      bool
	Config    *Definition // definition at its next start; nil: it is transient
	Live      *Definition // definition that it runs with; nil: it does not run
	QEMU      *QEMU       // nil: it is shut off
	Autostart bool
	Killed    bool // libvirt has seen its last QEMU end without a shutdown
	// Snapshots and Checkpoints are those that libvirt knows, and Job is what it does for the guest's owner, such as "a backup".
	Snapshots, Checkpoints []string
	Job                    string

	data     map[string]Content   // by the disks' targets
	modified map[string]time.Time // the same
	missed   map[string]backlog   // the same; of its last orderly end
	damage   map[string]uint64    // the same; see Host.Damage
	owns     []ft.SharedDisk      // libvirt gives these files to root when QEMU ends
}

// Host adds a host to the world.
func (w *World) Host(name ft.HostID, address string) *Host {
	h := &Host{Name: name, Address: address, Images: map[string]bool{}, TPMs: map[string]string{}, KeptTPMs: map[string]string{}, Fail: map[string]error{}, w: w, domains: map[string]*Domain{}}
	h.Sizes = map[string]uint64{}
	h.Version2, h.Replaced, h.Files, h.Fetched = map[string]bool{}, map[string]bool{}, map[string]string{}, map[string]bool{}
	h.born, h.relay = time.Now(), &Relay{Fail: map[string]error{}, h: h, guests: map[string]*attached{}}
	w.hosts = append(w.hosts, h)
	return h
}

// Domain returns a guest of the host, or nil.
func (h *Host) Domain(uuid string) *Domain { return h.domains[uuid] }

// Run defines and starts a guest, and creates its images.
func (h *Host) Run(d Definition) *Domain {
	dom := &Domain{Config: &d, data: map[string]Content{}}
	h.domains[d.UUID] = dom
	for _, k := range d.Disks {
		h.Images[k.Image] = true
	}
	h.start(dom)
	for _, k := range d.Disks {
		dom.data[k.Target] = Content{by: dom.QEMU}
	}
	if d.UEFI {
		dom.data[variables] = Content{by: dom.QEMU}
	}
	return dom
}

// Attach gives a running guest another disk, in the place where libvirt sorts it.
func (h *Host) Attach(uuid string, k ft.DiskSpec, place int) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	d := h.domains[uuid]
	for _, def := range []*Definition{d.Config, d.Live} {
		def.Disks = slices.Insert(slices.Clone(def.Disks), place, k)
	}
	h.Images[k.Image] = true
	d.QEMU.plug(k)
	d.data[k.Target] = Content{d.QEMU, -int(h.w.connects())} // unlike any other
}

// Detach takes a disk away from a running guest. libvirt cannot close its image while other nodes use it.
func (h *Host) Detach(uuid, target string) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	d := h.domains[uuid]
	i := slices.IndexFunc(d.Live.Disks, func(k ft.DiskSpec) bool { return k.Target == target })
	id := d.Live.Disks[i].Device
	for _, def := range []*Definition{d.Config, d.Live} {
		def.Disks = slices.DeleteFunc(slices.Clone(def.Disks), func(k ft.DiskSpec) bool { return k.Target == target })
	}
	d.QEMU.devices = slices.DeleteFunc(d.QEMU.devices, func(d *device) bool { return d.id == id })
}

func (h *Host) start(dom *Domain) {
	live := *dom.Config
	for _, k := range live.Disks {
		delete(h.Replaced, k.Image)
	}
	for _, k := range live.Shared {
		if q := h.w.writes(k.Path); q != nil {
			q.wrong("a second guest writes to " + k.Path)
		}
	}
	if uuid := live.UUID; live.TPM != "" && h.TPMs[uuid] == "" {
		h.TPMs[uuid] = "new on " + string(h.Name)
	}
	dom.Live, dom.QEMU, dom.Killed = &live, begin(h.w, h, live), false
	if live.Files {
		dom.owns = live.Shared
	}
	if h.w.Started != nil {
		h.w.Started(dom.QEMU)
	}
	h.changed()
}

// ends ends a guest's QEMU.
func (h *Host) ends(dom *Domain) {
	if dom == nil {
		return
	}
	if dom.QEMU != nil {
		dom.parts()
		dom.restore()
		for len(dom.QEMU.sessions) > 0 {
			dom.QEMU.sessions[0].close()
		}
	}
	if dom.Config == nil {
		delete(h.domains, dom.Live.UUID)
	}
	dom.Live, dom.QEMU = nil, nil
	h.changed()
}

// End ends a guest's QEMU, as after a crash or the loss of its host.
func (h *Host) End(uuid string) {
	d := h.domains[uuid]
	if d != nil && d.QEMU != nil {
		d.QEMU.crashed = "killed"
	}
	h.ends(d)
}

// Crash ends all QEMUs, as a power failure does. Definitions and images stay.
func (h *Host) Crash() {
	for _, uuid := range sorted(h.domains) {
		if h.domains[uuid].QEMU != nil {
			h.End(uuid)
		}
	}
	h.relay.Wipe()
	h.relay.down, h.Halted = false, false
}

// Remove ends a guest, and deletes its definition and its images.
func (h *Host) Remove(uuid string) {
	d := h.domains[uuid]
	if d == nil {
		return
	}
	for _, k := range d.Definition().Disks {
		delete(h.Images, k.Image)
	}
	h.End(uuid)
	delete(h.domains, uuid)
	h.changed()
}

// KillConnections ends the connections of this host's QEMUs to ports of an address, like sockdiag.Kill.
func (h *Host) KillConnections(address string, ports ...int) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	goes := func(o *QEMU, port int) bool {
		return o != nil && o.host.Address == address && slices.Contains(ports, port)
	}
	for _, q := range h.qemus() {
		for _, id := range sorted(q.Jobs) {
			j := q.Jobs[id]
			if n := q.nodes[j.target]; j.Status == "" && n != nil && n.remote != nil && goes(n.remote, n.port) {
				j.breaks()
			}
		}
		if q.drains && !q.writesToNobody() {
			q.drains = false
			q.host.changed()
		}
		_, port, _ := net.SplitHostPort(strings.TrimPrefix(q.uri, "tcp:"))
		n, _ := strconv.Atoi(port)
		switch {
		case q.Migrate == "active" && goes(q.to, n):
			q.fails("failed")
		case q.Mode == "primary" && goes(q.With, n):
			q.Break()
		}
	}
}

// Boot starts the guests that have autostart.
func (h *Host) Boot() {
	for _, uuid := range sorted(h.domains) {
		if d := h.domains[uuid]; d.Autostart && d.QEMU == nil {
			h.start(d)
		}
	}
}

func (h *Host) changed() {
	if h != nil && h.w.Changed != nil {
		h.w.Changed(h)
	}
}

func (h *Host) qemus() (all []*QEMU) {
	for _, uuid := range sorted(h.domains) {
		if q := h.domains[uuid].QEMU; q != nil {
			all = append(all, q)
		}
	}
	return all
}

// Definition returns the definition that a guest runs with, or else the one for its next start.
func (d *Domain) Definition() *Definition {
	if d.Live != nil {
		return d.Live
	}
	return d.Config
}

// Metadata returns the guest's metadata.
func (d *Domain) Metadata() *ft.PairMark { return d.Definition().Pair }

// State returns the guest's state as libvirt reports it.
func (d *Domain) State() ft.GuestState { return d.guest().State }

// Isolated reports whether the guest's network interfaces are on the bridge for COLO secondaries.
func (d *Domain) Isolated() bool { return d.Live != nil && d.Live.NICs[0].Bridge == ft.COLOBridge }

// Serves reports whether the guest answers its clients. While COLO compares its packets, they are held back until a secondary has
// sent the same ones.
func (d *Domain) Serves() bool {
	q := d.QEMU
	if q == nil || q.Run != "running" || q.Deaf() || q.Stalled {
		return false
	}
	if q.Mode == "secondary" && d.Isolated() {
		return false
	}
	return !q.Compared() || q.InLockStep()
}

func (d *Domain) guest() ft.Guest {
	def := d.Definition()
	g := ft.Guest{UUID: def.UUID, Name: def.Name, State: ft.GuestShutOff, Pair: def.Pair, Group: def.Group, Demand: def.Demand, CopyGiB: def.CopyGiB, Sources: def.sources()}
	for _, k := range def.Disks {
		g.Disks = append(g.Disks, k.Target)
	}
	half := def.Pair != nil && def.Pair.Replication != nil
	mirrored := half && def.Pair.Mechanism == ft.MechanismMirror
	waits := d.QEMU != nil && (d.QEMU.Run == "inmigrate" || d.QEMU.Run == "postmigrate" && mirrored && def.Pair.Role == ft.RoleSecondary)
	switch {
	case d.QEMU == nil && d.Killed && half && def.Pair.Role == ft.RolePrimary:
		g.Stopped = ft.StopCrashed
	case d.QEMU == nil:
	case waits && mirrored && def.Pair.Replication.State == ft.ProtectionProtected:
		g.State = ft.GuestPaused
	case waits:
		g.State = ft.GuestIncoming
	case d.QEMU.Run == "paused" && !half, d.QEMU.ByOwner, d.QEMU.Run == "paused" && d.QEMU.unused: // it was started paused
		g.State = ft.GuestPaused
	default: // libvirt shows a paused half as one at a checkpoint
		g.State = ft.GuestRunning
	}
	return g
}

// ErrNoGuest means that the host has no guest with this UUID.
var ErrNoGuest = errors.New("no such guest")

// IsNoGuest reports whether an error means that there is no such guest.
func (h *Host) IsNoGuest(err error) bool { return errors.Is(err, ErrNoGuest) }

// call records a call that changes something, and returns the error to fail with.
func (h *Host) call(format string, a ...any) error {
	name := fmt.Sprintf(format, a...)
	h.Calls = append(h.Calls, name)
	return h.Fail[name]
}

// answers returns an error if libvirt does not answer.
func (h *Host) answers(ctx context.Context) error {
	if err := ctx.Err(); err != nil || h.Answers == nil {
		return err
	}
	return h.Answers(ctx)
}

// on runs do on a guest, with the world locked.
func (h *Host) on(ctx context.Context, uuid string, do func(*Domain) error) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	d := h.domains[uuid]
	if d == nil {
		return ErrNoGuest
	}
	return do(d)
}

// Guest returns a guest as libvirt reports it.
func (h *Host) Guest(ctx context.Context, uuid string) (g ft.Guest, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error { g = d.guest(); return nil })
	return g, err
}

// Guests returns all guests.
func (h *Host) Guests(ctx context.Context) (all []ft.Guest, err error) {
	if err := h.answers(ctx); err != nil {
		return nil, err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	for _, uuid := range sorted(h.domains) {
		all = append(all, h.domains[uuid].guest())
	}
	return all, nil
}

// SetPair writes a guest's metadata.
func (h *Host) SetPair(ctx context.Context, uuid string, p *ft.PairMark) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if q := d.QEMU; q != nil && q.blocked {
			if q.settle(); q.blocked {
				return errors.New("timed out during operation: cannot acquire state change lock")
			}
		}
		if err := h.call("set-pair"); err != nil {
			return err
		}
		if p != nil { // copy it, because the caller may change it later
			mark := *p
			if p.Replication != nil {
				m := *p.Replication
				mark.Replication = &m
			}
			p = &mark
		}
		if h.w.Written != nil {
			h.w.Written(h, d.Metadata(), p)
		}
		for _, def := range []*Definition{d.Config, d.Live} {
			if def != nil {
				def.Pair = p
			}
		}
		h.changed()
		return nil
	})
}

// Session opens a session with a guest's QEMU.
func (h *Host) Session(ctx context.Context, uuid string) (s *Session, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU == nil {
			return errors.New("the guest does not run")
		}
		s = &Session{QEMU: d.QEMU}
		return nil
	})
	return s, err
}

// Occupied returns how long a guest's QEMU has been carrying out a command.
func (h *Host) Occupied(ctx context.Context, uuid string) (busy time.Duration, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.QEMU != nil && (d.QEMU.drains || d.QEMU.blocked) {
			busy = h.w.now() - d.QEMU.since
		}
		return nil
	})
	return busy, err
}

func (h *Host) doc(ctx context.Context, uuid string, of func(*Domain) *Definition) (doc string, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		def := of(d)
		if def == nil {
			return errors.New("the guest has no such definition")
		}
		doc = def.Doc()
		return nil
	})
	return doc, err
}

// DomainXML returns the definition for the next start.
func (h *Host) DomainXML(ctx context.Context, uuid string) (string, error) {
	return h.doc(ctx, uuid, func(d *Domain) *Definition {
		if d.Config == nil {
			return d.Live
		}
		return d.Config
	})
}

// RunningXML returns the definition that a guest runs with, or will.
func (h *Host) RunningXML(ctx context.Context, uuid string) (string, error) {
	return h.doc(ctx, uuid, (*Domain).Definition)
}

// PortableXML is the same as RunningXML.
func (h *Host) PortableXML(ctx context.Context, uuid string) (string, error) {
	return h.RunningXML(ctx, uuid)
}

// Home returns the guest as its user defined it.
func (h *Host) Home(ctx context.Context, uuid string) (home wire.OriginalDomain, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error {
		if d.Config == nil {
			home = wire.OriginalDomain{Definition: d.Live.Doc(), Transient: true}
			return nil
		}
		home = wire.OriginalDomain{Definition: d.Config.Doc(), Autostart: d.Autostart}
		return nil
	})
	return home, err
}

// DefinedAsSecondary reports whether the definition for a guest's next start has a home.
func (h *Host) DefinedAsSecondary(ctx context.Context, uuid string) (is bool, err error) {
	err = h.on(ctx, uuid, func(d *Domain) error { is = d.Config != nil && d.Config.Back != nil; return nil })
	return is, err
}

// GoHome gives a guest that definition.
func (h *Host) GoHome(ctx context.Context, uuid string, home wire.OriginalDomain) error {
	if home.Transient {
		return h.Undefine(ctx, uuid)
	}
	if err := h.Define(ctx, home.Definition); err != nil {
		return err
	}
	return h.on(ctx, uuid, func(d *Domain) error {
		if d.Autostart = home.Autostart; d.Live != nil {
			d.Live.Back = nil
		}
		return nil
	})
}

// SetAutostart sets whether libvirt starts a guest with its host.
func (h *Host) SetAutostart(ctx context.Context, uuid string, on bool) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if d.Config == nil && on {
			return errors.New("cannot set autostart for transient domain")
		}
		d.Autostart = on
		return nil
	})
}

// SetVhost sets whether the virtio interfaces of a definition may use vhost.
func (h *Host) SetVhost(doc string, on bool) (string, error) {
	d, err := Read(doc)
	return d.WithVhost(on).Doc(), err
}

// Define creates or replaces a definition.
func (h *Host) Define(ctx context.Context, doc string) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if err := h.call("define"); err != nil {
		return err
	}
	def, err := Read(doc)
	if err != nil {
		return err
	}
	d := h.domains[def.UUID]
	if d == nil {
		d = &Domain{data: map[string]Content{}}
		h.domains[def.UUID] = d
	}
	if d.Config != nil && d.Config.Name != def.Name {
		return fmt.Errorf("domain '%s' is already defined with uuid %s", d.Config.Name, def.UUID)
	}
	d.Config = &def
	h.changed()
	return nil
}

// Start starts a guest. It does nothing if the guest runs.
func (h *Host) Start(ctx context.Context, uuid string) error { return h.boot(ctx, uuid, false) }

func (h *Host) boot(ctx context.Context, uuid string, paused bool) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if err := h.call("start"); err != nil || d.QEMU != nil {
			return err
		}
		for _, k := range d.Config.Disks {
			if !h.Images[k.Image] {
				return fmt.Errorf("cannot access storage file '%s'", k.Image)
			}
		}
		if h.start(d); paused && d.QEMU.Run == "running" {
			d.QEMU.ByOwner = true
			d.QEMU.become("paused") // Pause would let it write first
		}
		return nil
	})
}

// Destroy ends a guest.
func (h *Host) Destroy(ctx context.Context, uuid string) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	err := h.call("destroy")
	if err == nil {
		h.ends(h.domains[uuid])
	}
	return err
}

// Quit ends a guest in an orderly way.
func (h *Host) Quit(ctx context.Context, uuid string) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if err := h.call("quit"); err != nil {
			return err
		}
		if d.QEMU == nil {
			return errors.New("domain is not running")
		}
		h.ends(d)
		return nil
	})
}

// Undefine removes a definition. A running guest continues without one.
func (h *Host) Undefine(ctx context.Context, uuid string) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if err := h.call("undefine"); err != nil {
		return err
	}
	if d := h.domains[uuid]; d != nil {
		d.Config, d.Autostart = nil, false
		if d.QEMU == nil {
			delete(h.domains, uuid)
			delete(h.TPMs, uuid)
			delete(h.KeptTPMs, uuid)
		}
		h.changed()
	}
	return nil
}

// Connect attaches the interfaces of a running guest to the bridges in a definition.
func (h *Host) Connect(ctx context.Context, uuid, doc string) error {
	to, err := Read(doc)
	if err != nil {
		return err
	}
	return h.on(ctx, uuid, func(d *Domain) error {
		if err := h.call("connect"); err != nil {
			return err
		}
		for i := range d.Live.NICs {
			d.Live.NICs[i].Bridge = to.NICs[i].Bridge
		}
		return nil
	})
}
