package virtsim

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/sockdiag"
	"ftagent/internal/relay"
	"ftagent/internal/sim/qemusim"
)

// This file provides what protected guests need from a host: its QEMUs and the connections between them. No real socket is
// involved.

// wallClock makes QEMUs run on the clock of package time, which is a fake one in a synctest bubble.
type wallClock struct {
	began time.Time
	*Cluster
}

func (c wallClock) Now() time.Duration { return time.Since(c.began) }

func (wallClock) After(_ *qemusim.QEMU, d time.Duration, _ string, do func()) { time.AfterFunc(d, do) }

// CopyDisk takes as long as a migration of the guest.
func (c wallClock) CopyDisk(q *qemusim.QEMU) time.Duration {
	memory := q.Host().Domain(q.UUID()).Definition().Demand.MemoryMiB
	return c.slower + time.Duration(memory)*time.Second/time.Duration(c.speed)
}

// SlowCopies makes the copies that begin from now on take longer.
func (c *Cluster) SlowCopies(by time.Duration) {
	c.world.Lock()
	defer c.world.Unlock()
	c.slower = by
}

// CopyMemory takes a fraction of CopyDisk's time, because the guest is unprotected during the copy.
func (c wallClock) CopyMemory(q *qemusim.QEMU) time.Duration { return c.CopyDisk(q) / copySteps }

// OnDataLoss sets the function that is called when a command to a QEMU would make its guest lose data.
func (c *Cluster) OnDataLoss(f func(host ft.HostID, text string)) {
	c.world.Lock()
	defer c.world.Unlock()
	c.world.Wrong = func(q *qemusim.QEMU, text string) { f(q.Host().Name, text) }
}

// Serving returns the hosts on which a guest answers its clients, sorted by name. More than one host means a split brain.
func (c *Cluster) Serving(uuid string) []ft.HostID {
	c.world.Lock()
	defer c.world.Unlock()
	var out []ft.HostID
	for name, h := range c.hosts {
		if d := h.kvm.Domain(uuid); d != nil && d.Serves() {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// SetAddress sets the address at which other QEMUs reach this host's QEMUs. To hold secondaries, a host needs the same address
// as its agent's replication.address.
func (h *Host) SetAddress(address string) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Address = address
}

// Crash ends all guests of the host, as a power failure does. Their definitions and images stay.
func (h *Host) Crash() {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Crash()
}

// Kill ends the QEMU of a guest, as the kernel does when memory runs out.
func (h *Host) Kill(uuid string) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Domain(uuid).Killed = true
	h.kvm.End(uuid)
}

// SetScratchSpace sets the space that the host has for undo files.
func (h *Host) SetScratchSpace(bytes uint64) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.ScratchBytes = bytes
}

// IsMixed reports whether an unfinished resync has overwritten a part of a guest's images on this host.
func (h *Host) IsMixed(uuid string) bool {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	d := h.kvm.Domain(uuid)
	return d != nil && d.IsMixed()
}

// Unlink cuts the host off from the QEMUs on all other hosts, or reconnects it.
func (h *Host) Unlink(on bool) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.unlinked = on
}

// FailStarts makes guests fail to start with err. A nil error lets them start again.
func (h *Host) FailStarts(err error) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Fail["start"] = err
}

// UseVhost restarts a guest with network interfaces that use vhost.
func (h *Host) UseVhost(uuid string) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.place(h.kvm.Domain(uuid).Definition().WithVhost(true), ft.GuestRunning)
}

// KillConnections kills the connections of this host's QEMUs to ports of an address.
func (h *Host) KillConnections(address string, ports ...int) error {
	h.kvm.KillConnections(address, ports...)
	return nil
}

// Unreachable reports whether the replication network does not lead to an address.
func (h *Host) Unreachable(ctx context.Context, address string, port int) bool {
	return h.kvm.Unreachable(ctx, address, port)
}

// Relay returns the host's relay.
func (h *Host) Relay() relay.Service { return h.kvm.Relay() }

// StopRelay stops the host's relay, either cleanly or as a crash.
func (h *Host) StopRelay(orderly bool) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Relay().Stop(orderly)
}

// StartRelay starts the host's relay after StopRelay.
func (h *Host) StartRelay() {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.kvm.Relay().Start()
}

// BreakDisks makes the QEMU of a replica answer writes with the error failure, or not at all if hangs is true. An empty failure
// and false repair the disks.
func (h *Host) BreakDisks(uuid, failure string, hangs bool) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	q := h.kvm.Domain(uuid).QEMU
	q.DiskError, q.DiskHangs = failure, hangs
}

// Holds reports whether a write of a guest waits for the relay.
func (h *Host) Holds(uuid string) bool {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	h.c.world.Settle()
	d := h.kvm.Domain(uuid)
	return d != nil && d.QEMU != nil && d.QEMU.Held()
}

// Libvirt returns the host as package protect uses it.
func (h *Host) Libvirt() protect.Hypervisor { return libvirt{h.kvm, h} }

type libvirt struct {
	*qemusim.Host
	of *Host
}

// SnapshotsBelowQuorum follows the version of libvirt that the host reports.
func (l libvirt) SnapshotsBelowQuorum(ctx context.Context) (bool, error) {
	offer, err := l.of.Offer(ctx, ft.GuestNeeds{})
	return offer.Versions.Libvirt >= 10009000, err
}

func (libvirt) ReadSpec(doc string) (protect.Definition, error) { return qemusim.Read(doc) }

func (l libvirt) OpenSession(ctx context.Context, uuid string) (protect.Session, error) {
	s, err := l.Session(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return session{s}, nil
}

// session reaches QEMU through libvirt, so it fails while the host is frozen.
type session struct{ *qemusim.Session }

func (s session) QMP(ctx context.Context, command string, args, reply any) error {
	if err := s.Host().Answers(ctx); err != nil {
		return err
	}
	return s.Session.QMP(ctx, command, args, reply)
}

// releasedHolds is how long the versions without a relay let writes wait for a replica by default.
const releasedHolds = 15 * time.Second

// MirrorAsReleased gives a guest a replica on another host, as the versions without a relay did.
func (h *Host) MirrorAsReleased(uuid string, to *Host, port int) {
	h.kvm.MirrorAsReleased(uuid, to.kvm, port, releasedHolds)
}

// CanListen reports that a port is free: nothing but QEMU listens on a simulated host.
func (*Host) CanListen(context.Context, string, int) bool { return true }

// TrafficAt describes the connections to a port of this host.
func (h *Host) TrafficAt(port int) ([]sockdiag.Traffic, error) { return h.kvm.TrafficAt(port) }

// TrafficOf describes one of the connections that TrafficAt has returned.
func (h *Host) TrafficOf(connection string) (sockdiag.Traffic, bool) {
	return h.kvm.TrafficOf(connection)
}
