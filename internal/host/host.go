// Package host assembles everything that one host does for protected guests (mirrored guests and COLO pairs), and handles the
// requests that the leader and other hosts send about them. Both the agent and the simulator run it.
package host

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/host/budget"
	"ftagent/internal/host/freeze"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/rollback"
	"ftagent/internal/host/syncrep"
	"ftagent/internal/host/worker"
)

// Host manages the protected guests of one host, and handles requests about them from the leader and from other hosts. Its
// request handlers take the authenticated sender as the argument peer.
//
// A protected guest has a primary, which runs, and secondaries on other hosts. The secondaries of a mirrored guest are also
// called replicas. ARCHITECTURE.md introduces the components in the fields below.
//
// Host sleeps and reads the time only through package clock, so that the simulator can run it in virtual time.
type Host struct {
	o               Options
	parts           []Part
	workers         *worker.Pool
	gate            gate.Gate             // zero if the host does not support protected guests
	shutdownRecords *shutdownrecord.Store // nil if this host keeps no shutdown records

	// The following fields are nil if the host does not support protected guests.
	drivers        protect.Drivers
	engine         *protect.Engine
	mirror         *mirror.Driver
	replicaMonitor *syncrep.Monitor
	promises       *syncrep.Promises
	leases         *lease.Enforcer
	runRecords     *lease.RunRecords
	switchovers    *switchovers

	// The following fields are nil if the host does not support protected guests, or has no address for secondaries.
	secondaries *protect.Secondaries
	replicas    *mirror.Replicas
	keptImages  *keptImages

	verifiers verifiers
	// restorer and freezer are each nil if this host's libvirt client does not support the feature.
	restorer *rollback.Restorer
	freezer  *freeze.Freezer
}

// Part is a background task that must run for as long as the host's agent does. Run returns nil when its context is cancelled.
type Part struct {
	Name string
	Run  func(context.Context) error
}

// New assembles a Host and loads the state that the previous agent has stored. now is the time at which this agent starts. New
// starts nothing; the caller must run the Parts.
func New(now time.Time, o Options) (*Host, error) {
	h := &Host{o: o, workers: worker.NewPool(o.Libvirt)}
	if !h.Protects() {
		return h, nil
	}
	h.workers.ShutsDown = o.Local.IsShuttingDown
	h.drivers = protect.Drivers{}
	h.promises = syncrep.OpenPromises(now, o.Settings.Tolerance, o.Files.Data, h.log("latch"))
	for _, build := range []func() error{h.buildGate, h.buildConsent, h.buildLeases, h.buildSecondaries} {
		if err := build(); err != nil {
			return nil, err
		}
	}
	h.engine = new(tapped(h, protect.Engine{
		Host: o.Name, Settings: o.Settings.Settings, Drivers: h.drivers, Workers: h.workers, Leases: timedLeases{h.leases, h.workers}, Gate: h.gate,
		Hypervisor: o.Libvirt, Kernel: o.Kernel, Peers: o.Peers, Leader: o.Leader, Log: h.log("protect"),
		Budget: budget.New(o.Settings.ResyncBandwidth, h.guestsWaits),
	}))
	h.buildDrivers()
	if h.secondaries != nil {
		h.workers.Add(h.secondaries.ImageRoutines(o.Leader.ReportSoon)...)
	}
	h.guardDefinitions()
	h.watchFitness()
	h.buildFreezer()
	h.buildRestorer()
	h.recallTerminations()
	h.addPart("workers", h.workers.Run)
	h.switchovers = newSwitchovers(h.switchOver, h.switchoverEnded)
	h.addPart("switchovers", h.switchovers.Run)
	return h, nil
}

// Parts returns the background tasks that the caller must run.
func (h *Host) Parts() []Part { return h.parts }

// Protects reports whether this host supports protected guests, which requires libvirt.
func (h *Host) Protects() bool { return h.o.Libvirt != nil }

// Workers returns the pool that has one worker for each guest. The caller passes libvirt's events to the pool's Changed method.
func (h *Host) Workers() *worker.Pool { return h.workers }

// Leases returns the lease enforcer. It returns nil if the host does not support protected guests.
func (h *Host) Leases() *lease.Enforcer { return h.leases }

// RequiredReplicas returns the replica monitor, which watches the replicas that writes must wait for. It returns nil if the
// host does not support protected guests.
func (h *Host) RequiredReplicas() *syncrep.Monitor { return h.replicaMonitor }

// WithHealth returns g with the information that libvirt does not have, such as the health of its replication, whether the
// agent has paused it, and the progress of a switchover.
func (h *Host) WithHealth(g ft.Guest) ft.Guest {
	if !h.Protects() {
		return g
	}
	g = h.leases.AsReported(h.workers.WithCrash(g))
	if h.secondaries != nil {
		g = h.secondaries.WithImageCheck(g)
	}
	if g.Pair != nil && g.Pair.Role == ft.RoleSecondary {
		if d, ok := h.drivers[g.Pair.Mechanism].(protect.Replicator); ok {
			return d.WithReadiness(g)
		}
	}
	if isProtectedPrimary(g) {
		g.RollingBack = h.isRollingBack(g)
		if g.State.Active() {
			g.Unfit = h.fitnessOf(g.UUID).Get().unfit
		}
		g.LiveOnly = g.LiveOnlyDisks()
		if d, ok := h.drivers[g.Pair.Mechanism].(protect.Switcher); ok {
			g.Switchover = d.SwitchProgress(g.UUID)
		}
	}
	// Do not report a guest as shut off if a rollback has stopped it. It starts again in a moment, and its replicas are then
	// resynced in place. If the leader planned for it as for a guest that is shut off, the leader would leave those replicas
	// alone and copy all data to other hosts.
	if g.Pair != nil && !h.isBeingRestored(g.UUID) {
		if d, ok := h.drivers[g.Pair.Mechanism].(protect.OffCopier); ok {
			return d.WithOffState(g)
		}
	}
	return g
}

// buildSecondaries builds the component that creates and promotes secondaries. It does nothing if this host has no address for
// secondaries.
func (h *Host) buildSecondaries() (err error) {
	o := h.o
	s := h.o.Settings
	log := h.log("protect")
	if s.Address == "" {
		return nil
	}
	h.keptImages = openKeptImages(o, log)
	h.addPart("kept images", h.keptImages.Run)
	h.secondaries, err = protect.NewSecondaries(tapped(h, protect.SecondariesOptions{
		Drivers: h.drivers, Workers: h.workers, Host: o.Name, Hypervisor: o.Libvirt, Record: h.failoverRecord, Space: o.Local.ReserveCapacity, Log: log,
		Address: s.Address, Bridge: s.Bridge, CanListen: o.Kernel.CanListen, PortFirst: s.PortFirst, PortLast: s.PortLast,
		Gate: h.gate, Promised: h.promises.Longest, ReplicaPool: s.ReplicaPool, StatAtShutdown: h.statAtShutdown,
		// adds the image to the list
		Kept: func(image string) { h.keptImages.set(image, true) },
	}))
	return err
}

// statAtShutdown implements protect.SecondariesOptions.StatAtShutdown.
func (h *Host) statAtShutdown(g ft.Guest, image string) ft.FileStat {
	if h.shutdownRecords == nil {
		return ft.FileStat{}
	}
	record, _ := h.shutdownRecords.Get(g.UUID, g.Pair.Role) // A record from another role describes the same files.
	if record.Crashed {                                     // The files were recorded afterwards, perhaps after a boot.
		return ft.FileStat{}
	}
	return record.Files[image]
}

func (h *Host) addPart(name string, run func(context.Context) error) {
	h.parts = append(h.parts, Part{name, run})
}

func (h *Host) log(component string) zerolog.Logger {
	return h.o.Log.With().Str("component", component).Logger()
}

// tapped lets the simulator observe or replace a value: it passes a pointer to v to Options.Tap, and returns the possibly
// modified value. In a real agent Tap is nil, and v is returned unchanged.
func tapped[T any](h *Host, v T) T {
	if h.o.Tap != nil {
		h.o.Tap(&v)
	}
	return v
}

// driverFor returns the driver that implements the optional interface T for a guest (see protect.Able). It uses the cached
// description of the guest, because libvirt may be blocked waiting for the guest's QEMU.
func driverFor[T any](h *Host, uuid string) (T, error) {
	return protect.Able[T](h.drivers, h.workers.Guest(uuid).Pair)
}

// noProtection returns the refusal of a host whose hypervisor does not support protected guests.
func (h *Host) noProtection() error {
	return protect.Refuse(ft.RefusedMechanism, "%s does not support protected guests", h.o.Name)
}

// noSecondaries returns the refusal of a host that has no address for secondaries.
func (h *Host) noSecondaries() error {
	return protect.Refuse(ft.RefusedMechanism, "%s cannot host a replica of a protected guest; check replication.address", h.o.Name)
}
