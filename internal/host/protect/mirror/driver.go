package mirror

import (
	"context"
	"crypto/tls"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/overwritten"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// Options configure a Driver. A field is required unless its comment says what nil means.
type Options struct {
	// Relay controls this host's relay. RelayName returns the name in the relay's certificate, and is nil if the relay does not
	// use TLS.
	Relay          relay.Control
	RelayName      func() (string, error)
	ReplicaMonitor ReplicaMonitor
	// Replicas manages the replicas on this host. If it is nil, the host can have no replicas, so no guest can be switched
	// over.
	Replicas *Replicas
	// Identity returns the name in the certificate of this host's QEMU processes. If it is nil, replication is not encrypted.
	Identity func() (string, error)
	// MayLeave checks, right before a switchover, that the target's CPU and the guest's application allow the move.
	MayLeave func(ctx context.Context, uuid string, to ft.HostID) error
	// Agent is this agent's TLS client configuration. If it is nil, old images are not compared, and disks are copied in full.
	Agent *tls.Config
	// DialMap connects to an export of a QEMU on this host. If it is nil, a real NBD connection is used.
	DialMap DialMap
	// Compare compares a required replica with the guest's disks and repairs it. Package verify sets it.
	Compare Comparer
	// Overwritten saves the replica's version of the sectors that differ while a guest is shut off. Differed gets the result of a
	// comparison that has found such sectors although no verification was ordered.
	Overwritten overwritten.Store
	Differed    func(uuid string, result ft.Verification)
	// ShutdownRecords stores the state of a guest's images when the guest shuts down. If it is nil, a restarted guest's disks
	// are always compared with its replicas.
	ShutdownRecords *shutdownrecord.Store
	// Off gives access to guests that are shut off. It needs ShutdownRecords and Replicas. If it is nil, such guests are
	// neither copied nor moved.
	Off OffLibvirt
	// Logs manages activity logs. It needs ShutdownRecords and Replicas. If it is nil, no guest has an activity log.
	Logs *Logs
}

// ReplicaMonitor is what a Driver needs from package syncrep, which decides when a replica stops being required.
type ReplicaMonitor interface {
	// DropReason returns the reason why a guest lost the replica of a generation, or an empty string if it is not known.
	DropReason(uuid string, generation int) string
	// Relayed returns the relay's latest record of a guest, and the time when the relay was queried.
	Relayed(uuid string) (relay.Guest, time.Time)
	// MarkLost gives up some required replicas, even if they are healthy. It asks the leader to mark them as outdated, and then
	// drops them from the relay.
	MarkLost(uuid string, some ft.OutdatedSet, why string)
	// Bypassed reports that a guest's writes no longer pass through the relay. All its replicas are outdated, and the guest is
	// paused until they are.
	Bypassed(ctx context.Context, uuid, why string)
	// ProposeSole precedes the request that makes the ledger record a disk failure. From then on only the ledger can outdate the
	// replica. It fails if the replica is outdated already.
	ProposeSole(ctx context.Context, uuid string, generation int) error
	// StoreSole durably records that a replica has the only current data, because the guest's own disk has failed. Such a
	// replica must never be asked to declare itself outdated.
	StoreSole(uuid string, generation int) error
}

// Driver is the protect.Driver for mirrored guests. It does the work on a guest's own host, and forwards work on replicas to
// Replicas. It also implements protect.Switcher, protect.Suspender and protect.Replicator.
//
// Writes reach the replicas through the relay, a separate process, which holds each write until all required replicas have it.
// A replica that is marked as outdated may be missing writes, and is not promoted. doc.go explains the other terms.
type Driver struct {
	*protect.Engine
	Options

	processes   processTable
	records     atomic.Pointer[[]relay.Guest] // records is the relay's list of guests as KeepRelay last read it. It is nil if the relay did not answer.
	events      clock.Signal                  // events wakes KeepRelay at each libvirt event.
	recordingMu sync.Mutex                    // recordingMu is held from asking the relay which guests have exited until their shutdown records are stored.
}

// New returns the driver for the guests of an engine.
func New(e *protect.Engine, o Options) *Driver {
	d := &Driver{Engine: e, Options: o, processes: processTable{workers: e.Workers, shutdownRecords: o.ShutdownRecords}}
	e.Workers.OnEvent(func(context.Context, worker.Listing) {
		d.events.Raise()
		if o.Logs != nil { // A guest may have crashed, and its next process may start writing soon.
			o.Logs.changed.Raise()
		}
	})
	return d
}

// Check refuses to protect a guest that has a disk on shared storage which other hosts could not identify, or that has an
// encrypted disk while TLS is disabled.
func (d *Driver) Check(ctx context.Context, hv protect.Hypervisor, _ protect.Monitor, g ft.GuestSpec) (ft.GuestSpec, error) {
	if err := checkTLS(g, d.Host, d.Identity != nil); err != nil {
		return g, err
	}
	_, err := protect.IdentifyShared(ctx, hv, g)
	return g, err
}

// Notes returns warnings for the operator who protects a guest: drives that may be empty after a failover, the error policies
// of its disks, and libvirt operations that do not work while the guest is mirrored.
func (*Driver) Notes(ctx context.Context, hv protect.Hypervisor, g ft.GuestSpec) ([]string, error) {
	notes, err := mediaNotes(ctx, hv, g.UUID)
	notes = append(notes, errorPolicyNotes(nextDisks(ctx, hv, g.UUID))...)
	if err != nil || !slices.ContainsFunc(g.Disks, func(spec ft.DiskSpec) bool { return spec.Format == "qcow2" }) {
		return notes, err
	}
	supported, err := hv.SnapshotsBelowQuorum(ctx)
	if err == nil && !supported {
		notes = append(notes, "with libvirt before 10.9, internal snapshots need \"ftctl suspend-mirror GUEST --\" before virsh snapshot-create-as and snapshot-delete")
	}
	return notes, err
}

// Replace creates, moves or removes the replica of a guest.
func (d *Driver) Replace(ctx context.Context, j *protect.Job) error {
	job, err := d.newJob(j)
	if err == nil {
		err = job.checkOwnDisks()
	}
	if err != nil {
		return err
	}
	return job.replace(ctx)
}

// Sync reports whether a replica is current, incomplete or stale. The answer comes mainly from the metadata, because the
// replica's QEMU only exports images and knows nothing about their content.
func (*Driver) Sync(_ context.Context, g ft.Guest, st protect.State) (protect.Sync, error) {
	switch active := g.State.Active(); {
	case active && inSync(g) && !st.Running:
		return protect.SyncCurrent, nil
	case active && st.Run == qmp.RunInMigrate, !active && !g.Pair.State().WasInSync():
		return protect.SyncIncomplete, nil
	}
	return protect.SyncStale, nil
}

// Create makes a replica, or updates the one that exists.
func (d *Driver) Create(ctx context.Context, creation protect.Creation) (wire.Endpoint, error) {
	endpoint, err := d.Replicas.create(ctx, creation, d.dialMap)
	if err == nil {
		d.Replicas.ejectRemoteMedia(ctx, creation.Definition.Guest().UUID)
	}
	return endpoint, err
}

// Promote starts a guest from its replica on this host, for a failover. It ignores the given lease, and asks the leader for a
// new one right before the start.
func (d *Driver) Promote(ctx context.Context, ref wire.SecondaryRef, g ft.Guest, _ protect.Lease) (err error) {
	replicas := d.Replicas
	if ref.Outdated > 0 {
		if g, err = replicas.restoreForFailover(ctx, g, ref.Outdated); err != nil {
			return err
		}
	}
	var st protect.State
	if g.State.Active() {
		if err := replicas.WithMonitor(ctx, g.UUID, func(m protect.Monitor) (err error) { st, err = protect.QueryState(ctx, m); return err }); err != nil {
			return err
		}
	}
	if done, err := judgeTakeOver(replicas.Host, ref, g, st); err != nil || done {
		return err
	}
	return replicas.takeOver(ctx, ref, g, d.dialMap)
}

// Terminate ends a replica's process cleanly, so that the guest can still be started from its images.
func (d *Driver) Terminate(ctx context.Context, g ft.Guest) error {
	if err := d.Replicas.prepareEnd(ctx, g); err != nil {
		return err
	}
	return d.Replicas.flushAndEndProcess(ctx, g)
}

// Remove deletes a replica and the media that were fetched for it.
func (d *Driver) Remove(ctx context.Context, ref wire.SecondaryRef, g ft.Guest) error {
	replicas := d.Replicas
	if replicas.takePostponed(g.UUID, ref.Generation) && !g.State.Active() {
		return nil // This request is only the cleanup of a failed order. Keep the old images for the next order.
	}
	if err := replicas.prepareEnd(ctx, g); err != nil {
		return err
	}
	oldDoc, err := replicas.Hypervisor.DomainXML(ctx, g.UUID)
	if err == nil {
		err = replicas.Delete(ctx, g)
	}
	if err == nil {
		replicas.dropMedia(ctx, g.UUID, oldDoc, "")
		err = replicas.Gate.CopyStates.EndOverwriting(g.UUID)
	}
	return err
}
