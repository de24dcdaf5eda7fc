package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A host that returns with an empty disk is alive, so nothing waits for it and no failover is offered. This file adds advice to
// the status of its guests. They get the same last resort as the guests of a dead host: a start from an outdated copy on
// another host, which is missing the newest writes. In both cases, that copy may first have to be freed from a paused process.

// findLastResort advises the use of an outdated copy if the live host that should start the guest has lost its images, or
// if the guest's host is dead and the only other copy is a paused old primary.
func (c *statusBuilder) findLastResort() {
	guest, a := &c.guestStatus, c.assessment
	if guest.State == overview.ServiceRunning || guest.State == overview.ServicePaused || !c.pairStatus.Mechanism.Has(ft.DiskReplica) {
		return
	}
	if a.Record().FailoverInProgress() {
		c.findEmptyTarget(*a.Record().Failover)
		return
	}
	hasReplica := a.Target().IsReported() && !c.isHostLost(a.Target().Host.Host)
	if hasReplica {
		return
	}
	if a.NewestOutdated() == nil {
		c.findPausedCopy()
		return
	}
	if !a.PrimaryHostHasNoImages() {
		return
	}
	if guest.State == overview.ServiceUnknown {
		guest.State = overview.ServiceDown
	}
	guest.SetRecovery(a.Recovery())
	guest.Help = overview.Command{} // summary.Fill adds the failover
}

// findPausedCopy advises destroying the process of a paused old primary, so that its disks can be used as a last resort. Its
// agent keeps that process until the guest runs elsewhere, and no failover uses a copy that still has such a process.
func (c *statusBuilder) findPausedCopy() {
	var lossless ft.Reason
	switch host := c.assessment.PrimaryHost(); {
	case c.assessment.PrimaryHostHasNoImages():
		lossless = reasons.ProvideImages.With(host)
	case host != "" && c.isHostLost(host) && c.guestStatus.State != overview.ServiceUnknown:
		lossless = reasons.BringHostBack.With(host)
	default:
		return
	}
	for old := range c.assessment.Instances() {
		onceDestroyed := reported.Instance{Host: old.Host, Guest: new(*old.Guest)}
		onceDestroyed.Guest.State = ft.GuestShutOff
		if !reported.IsPausedPrimary(old.Guest) || !old.StaleIn(c.assessment.Record().Ownership) || !c.assessment.IsLastResort(onceDestroyed) {
			continue
		}
		if c.guestStatus.State == overview.ServiceUnknown {
			c.guestStatus.State = overview.ServiceDown
		}
		c.guestStatus.SetRecovery(overview.RecoveryStatus{Recovery: overview.RecoveryRepair}, reasons.UsePausedCopy.With(lossless, old.Host.Host))
		c.guestStatus.Help = virsh("destroy", old)
		return
	}
}

// findEmptyTarget advises the operator how to end a failover whose target has lost an image. The leader must not end it
// automatically: the target's storage may only be late, and abandoning the failover would outdate the only current copy.
func (c *statusBuilder) findEmptyTarget(f ft.Failover) {
	target := c.assessment.Instance(ft.Instance{Host: f.To, UUID: f.UUID})
	if !reported.IsReporting(target.Host) || !target.Guest.ImageMissing || f.Kind().Planned() {
		return
	}
	if c.assessment.NewestOutdated() == nil {
		return
	}
	c.guestStatus.SetRecovery(overview.RecoveryStatus{Recovery: overview.RecoveryRepair}, reasons.ProvideOrDiscardImage.With(f.To))
	c.guestStatus.Help = overview.Command{Line: reported.UndefineCommand(*target.Guest), On: f.To}
}
