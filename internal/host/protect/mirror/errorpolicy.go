package mirror

import (
	"context"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
)

// With libvirt's default error policy, a guest receives the errors of a failing disk before it can continue from its replica
// (diskless.go). So the mirrored disks get the policy "stop" in the guest's persistent definition, unless the owner has chosen
// one. QEMU cannot change the policy of a running process. A guest that receives an error in such a process is booted from its
// replica, because its file systems may have become read-only.

// errorPolicyEvery is how often a guest's definition is checked for disks without an error policy, if libvirt reports no edit.
const errorPolicyEvery = 30 * time.Second

// needsErrorPolicy reports whether g is a mirrored guest whose definition may be changed.
func needsErrorPolicy(g ft.Guest) bool {
	return isOff(g) || g.State.HasProcess() && isRelayedPrimary(g.Pair)
}

// followErrorPolicy is the worker routine that sets the error policy of disks that were attached or redefined after the guest
// was protected, and of guests that were protected without it.
func (d *Driver) followErrorPolicy(ctx context.Context, g ft.Guest) time.Duration {
	if clock.Sleep(ctx, protect.PollEvery) != nil { // libvirt reports a new disk before it has updated the persistent definition.
		return 0
	}
	if protect.CheckMonitor(ctx, d.Hypervisor, g.UUID) != nil || withoutErrorPolicy(nextDisks(ctx, d.Hypervisor, g.UUID)) == nil {
		return errorPolicyEvery
	}
	// A guest that should be running is left alone. A change that its replicas do not have would prevent an automatic failover.
	if !g.State.Active() {
		if answer, err := d.readLedger(ctx, g.UUID, *g.Pair); err != nil || !d.mayUpdate(answer) {
			return errorPolicyEvery
		}
	}
	err := d.Workers.Do(ctx, g.UUID, worker.Upkeep, func(ctx context.Context) error {
		current, err := d.Hypervisor.Guest(ctx, g.UUID)
		if err == nil && needsErrorPolicy(current) {
			addErrorPolicy(ctx, d.Hypervisor, d.Log, g.UUID)
		}
		return err
	})
	if err != nil {
		return updateEvery / 2
	}
	return errorPolicyEvery
}

// nextDisks returns the local disks with which a guest would start, or nil if its definition cannot be read.
func nextDisks(ctx context.Context, hv protect.Hypervisor, uuid string) []ft.DiskSpec {
	doc, err := hv.DomainXML(ctx, uuid)
	if err != nil {
		return nil
	}
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return nil
	}
	return def.Guest().Disks
}

// withoutErrorPolicy returns the targets of the disks that have libvirt's default error policy.
func withoutErrorPolicy(disks []ft.DiskSpec) (targets []string) {
	for _, disk := range disks {
		if disk.ErrorPolicy == "" {
			targets = append(targets, disk.Target)
		}
	}
	return targets
}

// addErrorPolicy sets the error policy of a guest's local disks that have none. A failure is only logged, because the guest is
// protected without the policy too, and followErrorPolicy tries again. The caller has exclusive access to the guest.
func addErrorPolicy(ctx context.Context, hv protect.Hypervisor, log zerolog.Logger, uuid string) {
	targets := withoutErrorPolicy(nextDisks(ctx, hv, uuid))
	if targets == nil {
		return
	}
	if err := hv.AddErrorPolicy(ctx, uuid, targets); err != nil {
		log.Warn().Err(err).Str("uuid", uuid).Strs("disks", targets).Msg("the error policy of the guest's disks could not be set: trying again")
	}
}

// Restore removes the error policy that the protection has set. It implements protect.Restorer.
func (d *Driver) Restore(ctx context.Context, _ *protect.Engine, uuid string, _ ft.Replication) error {
	return d.Hypervisor.RemoveErrorPolicy(ctx, uuid)
}

// removeUnusedErrorPolicy removes the error policy of a guest that an order has failed to protect.
func (d *Driver) removeUnusedErrorPolicy(ctx context.Context, uuid string) {
	g, err := d.Hypervisor.Guest(ctx, uuid)
	if err == nil && g.Pair == nil {
		err = d.Hypervisor.RemoveErrorPolicy(ctx, uuid)
	}
	if err != nil && ctx.Err() == nil {
		d.Log.Warn().Err(err).Str("uuid", uuid).Msg("the guest was not protected, and its disks may keep error_policy='stop'")
	}
}

// errorPolicyNotes tells the operator who protects a guest which disks get an error policy, and which have one that lets the
// guest see errors. next describes the disks at the guest's next start.
func errorPolicyNotes(next []ft.DiskSpec) (notes []string) {
	if targets := withoutErrorPolicy(next); targets != nil {
		notes = append(notes, "protection sets error_policy='stop' for "+text.List(targets)+", so the guest keeps running if a disk fails, from its next start or switchover")
	}
	for _, disk := range next {
		if disk.ErrorPolicy != "" && disk.ErrorPolicy != ft.ErrorPolicyStop {
			notes = append(notes, disk.Target+" keeps error_policy='"+disk.ErrorPolicy+"', so the guest may see errors if that disk fails")
		}
	}
	return notes
}

// recordReceivedErrors records a breakdown if the guest has received an I/O error from a disk without an error policy. all is
// the state of the disks after they were switched to the replica, and before the guest is resumed.
//
// A transient guest is left to the switchover, because terminating its process would delete the guest.
func (j *Job) recordReceivedErrors(ctx context.Context, all []datapath.Disk) error {
	uuid := j.Order.GuestUUID()
	targets := withoutErrorPolicy(j.Definition.Guest().Disks)
	exposed := slices.DeleteFunc(slices.Clone(all), func(disk datapath.Disk) bool { return !slices.Contains(targets, disk.Name) })
	if len(exposed) == 0 || j.Workers.Guest(uuid).Transient {
		return nil
	}
	received, err := datapath.HasReportedErrors(ctx, j.primary.QEMU, exposed)
	// QEMU counts a queued command of a SATA disk as successful even if it has failed, and its events are rate-limited. So a guest
	// with such a disk is assumed to have received the error, unless the error has paused it.
	hasUncountedErrors := slices.ContainsFunc(j.Definition.Guest().Disks, func(d ft.DiskSpec) bool { return d.SATA && d.ErrorPolicy == "" })
	received = received || hasUncountedErrors && faultOf(all) == ""
	if received && j.Workers.SetBreakdown(uuid, ft.BreakdownIOError) {
		j.Leader.ReportSoon()
	}
	return err
}

// checkNoBreakdown refuses the switchover of a guest that must be booted instead.
func (j *Job) checkNoBreakdown(context.Context) error {
	if cause := j.Workers.Guest(j.Order.GuestUUID()).Breakdown; cause != ft.BreakdownNone {
		return protect.Refuse(ft.RefusedDisk, "%s must be booted from its replica, because %s", j.Called(), cause.Text(j.Host))
	}
	return nil
}
