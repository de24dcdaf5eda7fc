package leader

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// A host that returns with an empty disk is alive, so nothing waits for it and no failover is offered. This file adds advice to
// the status of its guests. They get the same last resort as the guests of a dead host: a start from an outdated copy on
// another host, which is missing the newest writes. In both cases, that copy may first have to be freed from a paused process.

// findLastResort advises the use of an outdated copy if the live host that should start the guest has lost its images, or
// if the guest's host is dead and the only other copy is a paused old primary.
func (c *statusBuilder) findLastResort() {
	guest, a := &c.guestStatus, c.assessment
	if guest.State == ft.ServiceRunning || guest.State == ft.ServicePaused || !c.pairStatus.Mechanism.Has(ft.DiskReplica) {
		return
	}
	if a.record.FailoverInProgress() {
		c.findEmptyTarget(*a.record.Failover)
		return
	}
	hasReplica := a.target != nil && !c.isHostLost(a.target.host.Host)
	if hasReplica {
		return
	}
	if a.newestOutdated() == nil {
		c.findPausedCopy()
		return
	}
	if !a.primaryHostHasNoImages() {
		return
	}
	if guest.State == ft.ServiceUnknown {
		guest.State = ft.ServiceDown
	}
	guest.RecoveryStatus = c.decision.recovery(a)
	guest.Help = ft.Command{} // summary.Fill adds the failover
}

// findPausedCopy advises destroying the process of a paused old primary, so that its disks can be used as a last resort. Its
// agent keeps that process until the guest runs elsewhere, and no failover uses a copy that still has such a process.
func (c *statusBuilder) findPausedCopy() {
	var lossless string
	switch host := c.assessment.primaryHost; {
	case c.assessment.primaryHostHasNoImages():
		lossless = fmt.Sprintf("make its images available again on %s", host)
	case host != "" && c.isHostLost(host) && c.guestStatus.State != ft.ServiceUnknown:
		lossless = fmt.Sprintf("bring %s back online", host)
	default:
		return
	}
	for _, old := range c.assessment.instances {
		onceDestroyed := reportedInstance{old.host, new(*old.guest)}
		onceDestroyed.guest.State = ft.GuestShutOff
		if !isPausedPrimary(old.guest) || !old.staleIn(c.assessment.record.ownership) || !c.assessment.isLastResort(onceDestroyed) {
			continue
		}
		if c.guestStatus.State == ft.ServiceUnknown {
			c.guestStatus.State = ft.ServiceDown
		}
		c.guestStatus.RecoveryStatus = ft.RecoveryStatus{
			Recovery: ft.RecoveryRepair,
			Detail:   fmt.Sprintf("%s; or, to use the older copy that is paused on %s", lossless, old.host.Host),
		}
		c.guestStatus.Help = ft.Command{Line: "virsh destroy " + text.Shell(old.guest.Name), On: old.host.Host}
		return
	}
}

// primaryHostHasNoImages reports whether the guest's own host is alive, and has lost the guest or one of its images.
func (a *Assessment) primaryHostHasNoImages() bool {
	primaryHost := a.view.Host(a.primaryHost)
	if !isReporting(primaryHost) {
		return false
	}
	domain := primaryHost.Guest(a.record.UUID)
	return domain == nil || domain.ImageMissing
}

// findEmptyTarget advises the operator how to end a failover whose target has lost an image. The leader must not end it
// automatically: the target's storage may only be late, and abandoning the failover would outdate the only current copy.
func (c *statusBuilder) findEmptyTarget(f ft.Failover) {
	target := findInstance(c.assessment.instances, ft.Instance{Host: f.To, UUID: f.UUID})
	if !isReporting(target.host) || !target.guest.ImageMissing || f.Kind().Planned() {
		return
	}
	if c.assessment.newestOutdated() == nil {
		return
	}
	c.guestStatus.RecoveryStatus = ft.RecoveryStatus{
		Recovery: ft.RecoveryRepair,
		Detail:   fmt.Sprintf("an image is missing on %s. Make it available again; or, to discard that copy and use an older one", f.To),
	}
	c.guestStatus.Help = ft.Command{Line: undefineCommand(*target.guest), On: f.To}
}

// undefineCommand returns the command that removes a domain from its host, and keeps its images. Without the flags, libvirt refuses a
// domain that has UEFI, saved memory, snapshots or checkpoints, and deletes the TPM state.
func undefineCommand(g ft.Guest) string {
	command := "virsh undefine " + text.Shell(g.Name) + " --keep-nvram --keep-tpm --managed-save --snapshots-metadata --checkpoints-metadata"
	if g.State.Active() {
		return "virsh destroy " + text.Shell(g.Name) + "; " + command
	}
	return command
}
