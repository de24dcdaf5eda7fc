package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
)

// This file adds to the status of a shut-off mirrored guest which hosts have its current data. Nothing is replicated while the
// guest is off, so the answer comes from its ownership record in the cluster state, which lists its copies, and from the hosts'
// reports. PairProtection.DefinitionChanges describes changes made to the guest while it was off, which its replicas do not have.

// countCopies lists the hosts that have the current data of a shut-off mirrored guest, and adds the reason to its status if
// there are too few.
func (c *statusBuilder) countCopies() {
	guest, record := &c.guestStatus, c.assessment.Record().Ownership
	if guest.State != overview.ServiceOff || !c.pairStatus.Mechanism.Has(ft.DiskReplica) || !record.Spec.Protected {
		return
	}
	if record.PrimaryHost == "" || c.hasOnlySharedDisks() {
		return
	}
	guest.Copies = []ft.HostID{}
	if c.domain.Guest.Off != nil && c.domain.Guest.Unready != "" {
		guest.AddReason(reasons.CopyUnready.With(record.PrimaryHost, c.domain.Guest.Unready))
	} else if c.domain.Guest.ImageMissing {
		guest.AddReason(reasons.OwnImageMissing.With(record.PrimaryHost))
	} else if !c.isHostLost(record.PrimaryHost) && !record.Diskless() {
		guest.Copies = append(guest.Copies, record.PrimaryHost)
	}
	for _, host := range record.HostsWith(ownership.Current, ownership.MaybePrimary) {
		if why := c.whyUnready(host); why != "" {
			guest.AddReason(reasons.CopyUnready.With(host, why))
		} else if c.keepsReplica(host) {
			guest.Copies = append(guest.Copies, host)
		}
	}
	if c.protection.DefinitionChanges != "" {
		guest.AddReason(c.protection.WhyChanged)
	}
	if guest.Replica != "" && c.isHostLost(guest.Replica) && len(guest.Replicas) == 0 {
		guest.AddReason(reasons.ReplicaHostDead.With(guest.Replica))
		guest.Replica = ""
	}
	if summary.LacksCopy(guest) {
		guest.AddReason(currentCopiesReason(guest.Copies))
	}
	if guest.Sync != nil {
		guest.SetDetail(reasons.CopyProgress.With(guest.Sync.Percent))
	}
}

func (c *statusBuilder) hasOnlySharedDisks() bool {
	metadata := reported.LikelierOf(c.domain, c.replica).Metadata()
	return len(metadata.Shared) > 0 && metadata.Copied() == 0
}

// isHostLost reports whether a host is dead or forgotten.
func (c *statusBuilder) isHostLost(host ft.HostID) bool {
	return c.hosts[host] == nil || c.stateOf(host) == ft.StateDead
}

// whyUnready returns why a host that is alive could not start the guest from its replica, or an empty string.
func (c *statusBuilder) whyUnready(host ft.HostID) string {
	for r := range c.assessment.Replicas() {
		if r.Host.Host == host && !c.isHostLost(host) {
			return r.Guest.Unready
		}
	}
	return ""
}

// keepsReplica reports whether a host whose replica the ownership record lists as current still has that replica, as far as is
// known.
func (c *statusBuilder) keepsReplica(host ft.HostID) bool {
	if c.isHostLost(host) || c.protection.DefinitionChanges != "" {
		return false
	}
	f := assess.RecentSwitchover(c.cluster.Now, *c.assessment.Record().FailoverRecord)
	if c.assessment.Record().FailoverInProgress() || f != nil && f.From == host { // the two hosts report their new roles at different moments
		return true
	}
	for r := range c.assessment.Replicas() {
		if r.Host.Host == host {
			return c.assessment.IsCurrent(r)
		}
	}
	justSwitched := c.pairStatus.Off != nil && summary.SetOfGuest(&c.guestStatus).On(host) // the view keeps a replica whose host has yet to report it
	return justSwitched || !reported.IsReporting(c.cluster.View.Host(host))
}

func currentCopiesReason(hosts []ft.HostID) ft.Reason {
	switch len(hosts) {
	case 0:
		return reasons.NoCurrentCopy.With()
	case 1:
		return reasons.OneCurrentCopy.With(hosts[0])
	}
	return reasons.FewCurrentCopies.With(phrase.SomeHosts(hosts))
}
