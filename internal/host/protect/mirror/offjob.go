package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/offcopy"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
)

// A guest that is shut off has no QEMU process, so no relay forwards its writes. Its agent reads the images itself and writes
// to an ordinary replica. Nothing locks the guest meanwhile, so all work keeps checking that the guest has been neither started
// nor modified. "Copying and moving a guest that is off" in DESIGN.md has the steps.
//
// Replicas are numbered by generation. To outdate a replica means to mark it as possibly missing writes, so that no failover
// uses it. The shutdown record has the state of the images at the time when the guest stopped.

// OffLibvirt is what a host needs from libvirt to protect guests that are shut off.
type OffLibvirt interface {
	// OpenOffDisk opens a disk of a definition without locking it. For datapath.VariablesDisk it returns nil if the guest has no
	// firmware variables.
	OpenOffDisk(ctx context.Context, doc, target string) (offcopy.GuestDisk, error)
	// ReadVariables returns the UEFI variables of a definition, or nil if the guest has none.
	ReadVariables(ctx context.Context, doc string) ([]byte, error)
	// DefinitionDigests returns a digest of each part of a definition.
	DefinitionDigests(doc string) (ft.DefinitionDigests, error)
	// ReplacePair returns the definition with its pair metadata replaced by m.
	ReplacePair(doc string, m ft.PairMetadata) (string, error)
	// IsSaved reports whether a guest has saved memory (virsh managedsave). SetSavedPair sets the pair metadata inside that
	// saved state.
	IsSaved(ctx context.Context, uuid string) (bool, error)
	SetSavedPair(ctx context.Context, uuid string, m ft.PairMetadata) error
}

// errStarted means that someone started a guest during work that needs it to be shut off.
var errStarted = errors.New("the guest was started in the meantime")

// offJob is an operation on a guest that is shut off. It has no session with QEMU, and its fields describe the guest as it was
// when the job began.
type offJob struct {
	*Job
	uuid string
	// ledgerRecord is the guest's record in the cluster state.
	ledgerRecord   ft.FailoverRecord
	original       wire.OriginalDomain
	digests        ft.DefinitionDigests
	disks          map[string]offcopy.GuestDisk // disks has the open disks, by name.
	fileStats      map[string]ft.FileStat       // fileStats has the stats of the open disks' files, by path, as far as the agent can see them.
	shutdownRecord shutdownrecord.Record        // shutdownRecord is the guest's shutdown record.
	// yieldsTo lists the kinds of waiting work that interrupt this job. A request to end the protection always does.
	yieldsTo []worker.Kind
}

// canCopyOff reports whether g is a mirrored guest that is shut off, has not crashed, and is in a state in which it can get
// replicas.
func canCopyOff(g ft.Guest) bool {
	m := g.Pair
	if m == nil || m.Replication == nil || m.Mechanism != ft.MechanismMirror {
		return false
	}
	if m.Role != ft.RolePrimary || g.State != ft.GuestShutOff || g.Stopped == ft.StopCrashed {
		return false
	}
	// Metadata of generation 0 cannot have ReplicaRequired set, so isOff is false for them.
	return isOff(g) || m.State().Standalone() || m.Replication.Generation == 0
}

// openOff begins a job on a guest that is shut off. It first outdates the replicas if an image has changed since the shutdown.
// The caller has exclusive access to the guest.
func (d *Driver) openOff(ctx context.Context, base *protect.Job) (job *offJob, err error) {
	job = &offJob{uuid: base.Order.GuestUUID(), disks: map[string]offcopy.GuestDisk{}, fileStats: map[string]ft.FileStat{}}
	if d.Off == nil {
		return nil, protect.Refuse(ft.RefusedMechanism, "%s cannot copy a guest that is shut off", d.Host)
	}
	if err := d.outdateIfChanged(ctx, job.uuid); err != nil {
		return nil, err
	}
	job.shutdownRecord, _ = d.ShutdownRecords.Get(job.uuid, ft.RolePrimary)
	if err := base.Reload(ctx); err != nil {
		return nil, err
	}
	if job.original, job.digests, err = d.originalDefinition(ctx, job.uuid, base.Metadata); err != nil {
		return nil, err
	}
	if base.Definition, err = d.Hypervisor.ReadSpec(job.original.Definition); err != nil {
		return nil, err
	}
	if job.Job, err = d.newJob(base); err != nil {
		return nil, err
	}
	if err := job.checkUndisturbed(ctx); err != nil {
		return nil, err
	}
	answer, err := d.readLedger(ctx, job.uuid, job.Metadata)
	job.ledgerRecord = answer.Record
	return job, err
}

// openOffFor begins a job on a shut-off guest for work that is not an order from the leader.
func (d *Driver) openOffFor(ctx context.Context, ref wire.SecondaryRef) (*offJob, error) {
	if isOff(d.Workers.Guest(ref.UUID)) { // If a new disk got its policy later, the replicas would be behind the definition once more.
		addErrorPolicy(ctx, d.Hypervisor, d.Log, ref.UUID)
	}
	return d.openOff(ctx, d.JobFor(d.orderFor(ref)))
}

// originalDefinition returns the guest's original definition, which a takeover would restore, and the digests of its parts.
func (d *Driver) originalDefinition(ctx context.Context, uuid string, m ft.PairMetadata) (wire.OriginalDomain, ft.DefinitionDigests, error) {
	original, err := d.Hypervisor.OriginalDefinition(ctx, uuid)
	if err != nil {
		return original, nil, err
	}
	original.Autostart = original.Autostart || m.Replication.Autostart
	digests, err := d.Off.DefinitionDigests(original.Definition)
	if err == nil {
		digests.Add(ft.PartAutostart, fmt.Sprint(original.Autostart))
	}
	return original, digests, err
}

// readLedger reads a guest's record from the cluster state, without changing anything.
func (d *Driver) readLedger(ctx context.Context, uuid string, m ft.PairMetadata) (wire.LeaseAnswer, error) {
	ctx, cancel := clock.WithTimeout(ctx, answerTimeout)
	defer cancel()
	instance := ft.LeaseHolder{Pair: m.Name, UUID: uuid, Host: d.Host, Generation: m.Replication.Generation}
	return d.Leader.Ask(ctx, wire.LeaseRequest{Instance: instance, Down: true})
}

// checkUndisturbed fails if the guest was started, one of its open images was modified, or the job must yield to other work.
func (j *offJob) checkUndisturbed(ctx context.Context) error {
	switch g, err := j.Hypervisor.Guest(ctx, j.uuid); {
	case err != nil:
		return err
	case g.State.Active():
		return errStarted
	case j.driver.Gate.CopyStates.IsBeingRewritten(j.uuid):
		return refuseRewritten(g.Name, j.Host)
	case !canCopyOff(g):
		return protect.Refuse(ft.RefusedNotHere, "%s crashed on %s, or is no longer protected there", g.Name, j.Host)
	}
	if err := j.checkImages(ctx); err != nil {
		return err
	}
	if err := j.checkCancelled(); err != nil {
		return err
	}
	if j.Workers.Has(j.uuid, j.yieldsTo...) {
		return worker.ErrInterrupted
	}
	if j.Workers.Has(j.uuid, worker.Unprotect) {
		return protect.Refuse(ft.RefusedBlocked, "the protection of %s is being removed", j.Called())
	}
	return nil
}

// checkImages fails if a file of an open disk has changed since it was opened.
func (j *offJob) checkImages(ctx context.Context) error {
	files := slices.Sorted(maps.Keys(j.fileStats))
	current := j.driver.ShutdownRecords.KnownFileStats(ctx, files)
	for _, file := range files {
		if !resync.Untouched(current[file], resync.Known{Stat: j.fileStats[file]}) {
			return protect.Refuse(ft.RefusedBusy, "%s was changed while it was being read", file)
		}
	}
	return nil
}

// startCheckInterval is how often long work checks whether its guest was started. During a switchover, a started guest stays
// paused until that check.
const startCheckInterval = 500 * time.Millisecond

// whileUndisturbed runs long work, and cancels it as soon as checkUndisturbed fails. It checks once more after the work has
// finished. The work runs concurrently with those checks, so it must not call openDisks.
func (j *offJob) whileUndisturbed(ctx context.Context, work func(context.Context) error) error {
	var result error
	task := clock.Start(ctx, func(ctx context.Context) { result = work(ctx) })
	defer task.Stop()
	for ctx.Err() == nil {
		task.Await(ctx, clock.Now(ctx).Add(startCheckInterval))
		ended := !task.Ended().IsZero()
		if err := j.checkUndisturbed(ctx); err != nil {
			return err
		}
		if ended {
			return result
		}
	}
	return ctx.Err()
}

// storeMetadata applies events to the guest's metadata, and copies the result into the guest's saved memory, if it has any. A
// restored guest continues with the metadata in that saved state. They must name every replica, because the lease enforcer
// outdates only replicas that the metadata name.
func (j *offJob) storeMetadata(ctx context.Context, events ...ft.ReplicationEvent) error {
	if err := j.Write(ctx, events...); err != nil {
		return err
	}
	return j.driver.Off.SetSavedPair(ctx, j.uuid, j.Metadata)
}

// withPresentDisks changes metadata to say that the replicas have all of the guest's current disks.
func (j *offJob) withPresentDisks(m *ft.Replication) {
	j.withAllDisks(m)
	m.Images = protect.DigestsOf(j.Definition.Guest().Disks)
	m.Sources = j.Definition.ReplicationMetadata().Sources
}

// keepReplicas has the leader outdate all replicas up to a generation except those in keep, and then updates the metadata to
// match.
func (j *offJob) keepReplicas(ctx context.Context, keep ft.Replicas, upTo int) (err error) {
	if j.ledgerRecord, err = j.askToOutdate(ctx, ft.OutdatedSet{UpTo: upTo, Keep: keep.Generations()}); err != nil {
		return err
	}
	remaining := j.usableReplicas()
	if remaining == nil {
		return j.storeMetadata(ctx, ft.GoStandalone{Generation: upTo, Resync: j.currentReplicas() != nil})
	}
	var events []ft.ReplicationEvent
	for _, r := range j.currentReplicas() {
		if !remaining.Has(r.Generation) {
			events = append(events, ft.LoseReplica{Generation: r.Generation})
		}
	}
	return j.storeMetadata(ctx, events...)
}

// usableReplicas returns the replicas that are current according to both the metadata and the cluster state.
func (j *offJob) usableReplicas() ft.Replicas {
	return j.currentReplicas().Where(func(r ft.Replica) bool { return !j.ledgerRecord.Outdated(r.Generation) })
}

// fetchReplicaMetadata fetches a replica's metadata from its host. A refusal with the code RefusedOutdated means that the
// replica cannot take over.
func (j *offJob) fetchReplicaMetadata(ctx context.Context, r ft.Replica) (*ft.Replication, error) {
	requestCtx, cancel := clock.WithTimeout(ctx, protect.DropWithin)
	defer cancel()
	g, err := j.Peers.Guest(requestCtx, r.Host, j.uuid)
	if err != nil && !hasCode(err, ft.RefusedNotHere) {
		return nil, protect.Refuse(ft.RefusedUnreachable, "%s did not answer a query about the replica of %s", r.Host, j.Called())
	}
	if !inSync(g) || g.Pair.Replication.Generation != r.Generation || g.Pair.Replication.Uncompared {
		return nil, protect.Refuse(ft.RefusedOutdated, "%s has no current replica of %s", r.Host, j.Called())
	}
	if g.ImageMissing {
		return nil, protect.Refuse(ft.RefusedOutdated, "the replica of %s on %s has lost an image", j.Called(), r.Host)
	}
	return g.Pair.Replication, nil
}

// hasCode reports whether err is a refusal with the given code.
func hasCode(err error, code string) bool {
	refusal, refused := errors.AsType[*ft.Refusal](err)
	return refused && refusal.Code == code
}
