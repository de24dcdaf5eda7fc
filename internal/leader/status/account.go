package status

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// statusBuilder builds what ftctl status shows about one pair, which is a protected guest together with its secondaries. It
// starts from the guest's Assessment, and each of its methods fills in a part of the guest's status or corrects the pair's
// status. statusOfPair calls these methods in order.
type statusBuilder struct {
	*publisher
	assessment  *assess.Assessment
	guestStatus overview.GuestStatus
	pairStatus  *overview.PairStatus
	protection  ft.PairProtection // the zero value for a replicated pair, and in a status that is built from a snapshot
	domain      reported.Instance // the domain that runs the guest, or that should run it
	replica     reported.Instance // the secondary that the pair's status shows
	// protectionIsUnreported is true if the guest is degraded only because its host has not reported its protection yet.
	protectionIsUnreported bool
}

// statusOfPair completes the status of a pair, and returns the status of its guest.
func (b *publisher) statusOfPair(pair *overview.PairStatus) overview.GuestStatus {
	c := &statusBuilder{publisher: b, assessment: b.cluster.Assess(pair.Name), pairStatus: pair, domain: reported.None, replica: reported.None}
	c.guestStatus = overview.GuestStatus{Name: pair.Name, Pair: pair.Name, Kind: pair.Mechanism.String(), State: overview.ServiceRunning, Protection: overview.ProtectionLevelDegraded}
	c.locate()
	c.recordReplication()
	c.recordAddressHooks()
	c.findState()
	c.applyServiceFaults()
	switch c.guestStatus.State {
	case overview.ServiceRunning:
		c.guestStatus.Method = c.domain.Health().Method
		c.findProtection()
		if c.guestStatus.Protection == overview.ProtectionLevelDegraded {
			c.findRemedy()
			c.guestStatus.Since = c.degradedSince()
		}
		c.recordUnderWay()
	case overview.ServiceDown:
		c.findRecovery()
	case overview.ServiceOff:
		c.findOutdating()
	case overview.ServicePaused, overview.ServiceUnknown:
	}
	c.findLastResort()
	c.recordLoss(&c.guestStatus)
	c.correctPair()
	c.countCopies()
	c.offerStartOfStoppedGuest()
	c.markPlannedWork()
	return c.guestStatus
}

// locate fills in the guest's name, UUID and hosts. The pair has a primary only while the guest has a process, so for a stopped
// guest the data come from the assessment and the ledger.
func (c *statusBuilder) locate() {
	guest := &c.guestStatus
	pair := c.pairStatus
	a := c.assessment
	if h := pair.FirstSecondary(); h != nil {
		guest.Replica = h.Host
		c.replica = a.Instance(h.Instance)
		c.isListed[h.UUID] = true
		if pair.Mechanism.IsMirroredOrCOLO() {
			guest.Name, guest.UUID = h.Domain, h.UUID
		}
	}
	// A mirrored guest or COLO pair has a UUID even if no host reports an instance, or has ever reported one to this leader.
	if view := c.views[pair.Name]; view != nil {
		guest.UUID = view.UUID
	} else if pair.Mechanism.IsMirroredOrCOLO() {
		guest.UUID = cmp.Or(guest.UUID, a.Record().UUID)
	}
	if h := pair.Primary; h != nil {
		guest.Name = h.Domain
		guest.UUID = h.UUID
		guest.Host = h.Host
		c.domain = a.Instance(h.Instance)
	} else if c.domain = reported.LikelierOf(a.Primary(), c.domainWithoutMetadata()); c.domain.IsReported() {
		guest.Name = c.domain.Guest.Name
		guest.UUID = c.domain.Guest.UUID
		guest.Host = c.domain.Host.Host
	} else {
		guest.Host = cmp.Or(a.PrimaryHost(), a.Record().Host, a.Record().LastKnown.Host, c.replica.Metadata().Peer.Host)
		if len(pair.Secondaries) == 0 {
			guest.Name = cmp.Or(pair.Defined, guest.Name)
		}
		c.countAsDeadIfUnlisted(guest.Host)
	}
	guest.Autostart = bootsWithHost(c.domain)
	if reported.IsMirroredOrCOLO(c.domain.Guest) {
		guest.Autostart = new(c.domain.Guest.StartsWithHost())
	}
	if pair.Mechanism.Has(ft.DiskReplica) {
		guest.DataGiB = c.domain.Guest.DataGiB
	}
	guest.NoClients = assess.HasNoClients(a.Record().Hosts, *c.domain.Guest)
	if !guest.NoClients && pair.Mechanism.IsMirroredOrCOLO() {
		guest.LocalNetworks = c.domain.Guest.LocalNetworks
	}
	guest.FailedOver = c.lastFailover()
	c.isListed[guest.UUID] = true
}

// domainWithoutMetadata returns the guest's domain if it has lost its metadata, and otherwise None. A shut-off domain on a host
// other than the primary host is only an old definition, and is ignored.
func (c *statusBuilder) domainWithoutMetadata() reported.Instance {
	best := reported.None
	for _, domain := range c.byUUID[c.guestStatus.UUID] {
		if domain.Guest.Pair == nil && (domain.IsStarted() || domain.Host.Host == c.assessment.Record().Host) {
			best = reported.LikelierOf(best, domain)
		}
	}
	return best
}

// recordReplication fills in how well the secondary keeps up, and under which conditions it would take over.
func (c *statusBuilder) recordReplication() {
	pair := c.pairStatus
	state := &c.cluster.State
	health := c.domain.Health()
	if view := c.views[pair.Name]; view != nil {
		pair.Protection = new(state.Explain(pair.Name, view.Protection))
		if protection := pair.Protection; protection.State == ft.ProtectionProtected && c.lacksTarget() {
			protection.State = ft.ProtectionDegraded
			protection.SetReason(c.assessment.WhyNoTarget())
			protection.SetUnready(protection.Why())
			protection.Since = time.Time{}
		}
		if pair.Mechanism.Has(ft.DiskReplica) && pair.Primary != nil {
			pair.Confirm = state.Settings.NeedsOperator(c.domain.Host, view)
			pair.StartsAfterS = state.Settings.RequiredStartsAfter(view, c.replica.Tolerance()).Seconds()
		}
	} else if c.assessment.IsReplicatedPair() {
		if meta := c.replica.Guest.Pair; meta != nil {
			pair.Migration = meta.Migration
		}
		pair.Promotes = c.replica.Guest.Promotion != "" && c.replica.Guest.PromotionError == ""
	}
	c.protection = *cmp.Or(pair.Protection, &c.protection)
	c.guestStatus.Wanted, c.guestStatus.Replicas = c.protection.Wanted, c.protection.Replicas
	c.guestStatus.ReplicaImages = c.replicaImages()
	c.guestStatus.Verified = pair.Verified()
	c.guestStatus.PreferredHost = c.assessment.Record().Hosts.Preferred
	c.guestStatus.Failback = c.assessment.Record().Failback
	c.guestStatus.FailbackDetail = state.Failbacks[pair.Name].Detail.String()
	c.guestStatus.AllowedHosts = c.assessment.Record().Hosts.Allowed
	c.guestStatus.LagS = max(health.DisconnectedFor, health.Checkpoint).Round(time.Millisecond).Seconds()
}

// correctPair makes the pair's status agree with its guest's. The pair's status comes from the placement matrix, which knows
// only where the instances run.
func (c *statusBuilder) correctPair() {
	guest, pair := &c.guestStatus, c.pairStatus
	if guest.State == overview.ServiceDown || guest.State.Rests() {
		pair.Stopped = guest.State
	}
	if pair.Protection == nil {
		return
	}
	if pair.Primary == nil || pair.Status == ft.PairUnprotected && guest.Protection == overview.ProtectionLevelSyncing {
		pair.Reason, pair.Short = guest.Reason, nil
	}
	hostIsUnreachable := guest.State != overview.ServiceRunning && c.stateOf(guest.Host) != ft.StateAlive
	if pair.Status == ft.PairCompliant && hostIsUnreachable {
		pair.Status = ft.PairUnknown
		c.status.Summary.Compliant--
		c.status.Summary.Unknown++
	}
}

// dropAlarm removes the alarms of a kind that concern the guest on a host.
func (c *statusBuilder) dropAlarm(code string, host ft.HostID) {
	matches := func(a ft.Alarm) bool { return a.Code == code && a.Pair == c.pairStatus.Name && a.Host == host }
	if slices.ContainsFunc(c.status.Alarms, matches) {
		c.status.Alarms = slices.DeleteFunc(slices.Clone(c.status.Alarms), matches)
	}
}
