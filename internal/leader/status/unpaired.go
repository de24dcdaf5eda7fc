package status

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/hostloss"
	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
)

// This file builds the status of the guests that are in no pair, that is, that have no replica or other secondary. Some of them
// are members of a group, a set of guests that back each other up and are spread over fault domains. The others are
// unprotected.

// markUnpairedIfHostUnreachable marks a guest that is in no pair as down or unknown if its host is not alive, and reports whether it did. Such a guest
// has no recovery, because nothing can start it elsewhere.
func (b *publisher) markUnpairedIfHostUnreachable(guest *overview.GuestStatus) bool {
	isUnreachable := b.markIfHostUnreachable(guest)
	switch {
	case guest.State != overview.ServiceDown:
	case hasLostOnlyAgent(b.cluster, guest.Host):
		guest.State = overview.ServiceUnknown
		guest.SetReason(reasons.OnlyAgentSilent.With(guest.Host))
	default:
		guest.Recovery = overview.RecoveryNone
	}
	return isUnreachable
}

// markCrashed marks a guest that is in no pair as down after a crash.
func markCrashed(guest *overview.GuestStatus, domain reported.Instance) {
	guest.State = overview.ServiceDown
	guest.SetReason(reasons.Crashed.With(guest.Host))
	guest.Recovery, guest.Help = overview.RecoveryRepair, virshStart(domain)
}

// bootsWithHost returns the value of GuestStatus.Autostart for libvirt's own autostart. It returns nil instead of false, so that
// the key is omitted.
func bootsWithHost(domain reported.Instance) *bool {
	if domain.Guest.BootsWithHost {
		return new(true)
	}
	return nil
}

// groupMemberStatuses returns the status of the group members that are in no pair. Their protection comes from their group.
func (b *publisher) groupMemberStatuses() (all []overview.GuestStatus) {
	for i := range b.status.Groups {
		group := &b.status.Groups[i]
		for _, m := range group.Members {
			if m.Pair != "" {
				continue
			}
			guest := overview.GuestStatus{Name: m.Domain, UUID: m.UUID, Host: m.Host, Kind: kindGroup, Group: group.Name, State: overview.ServiceRunning, Protection: overview.ProtectionLevelProtected}
			switch domain := reported.Find(b.byUUID[m.UUID], m.Instance); {
			case m.Host == "":
				guest.State = overview.ServiceUnknown
				guest.SetReason(ft.Verbatim(m.Why))
			case b.markUnpairedIfHostUnreachable(&guest):
			case domain.Crashed():
				markCrashed(&guest, domain)
			case domain.Guest.State == ft.GuestPaused:
				guest.State = overview.ServicePaused
			case !m.Runs:
				guest.State = overview.ServiceOff
				guest.SetReason(ft.Verbatim(m.Why))
				guest.Autostart = bootsWithHost(domain)
			case group.Running > group.Keep: // the group can lose this member and still have as many as it needs
				guest.IfLost.Impact = overview.ImpactGroup
			default:
				guest.IfLost.Impact = overview.ImpactLost
			}
			setMemberProtection(&guest, group)
			b.isListed[m.UUID] = true
			all = append(all, guest)
		}
	}
	return all
}

// setMemberProtection marks a group member as degraded if it is not running or its group is not compliant, and adds advice.
func setMemberProtection(guest *overview.GuestStatus, group *overview.GroupStatus) {
	if guest.State != overview.ServiceRunning || group.Status != ft.PairCompliant {
		guest.Protection = overview.ProtectionLevelDegraded
	}
	if summary.DisplayStateOf(guest) != summary.Degraded {
		return
	}
	guest.SetReason(reasons.GroupDegraded.With(group.Name, group.Status, group.Reason))
	switch {
	case group.Running < len(group.Members):
		guest.SetDetail(reasons.StartGroupMembers.With())
	case group.Status == ft.PairNonCompliant:
		guest.Help.Line = "ftctl rebalance"
	default:
		guest.Help.Line = doctorCommand
	}
}

const kindGroup = "group"

// unprotectedStatuses returns the status of the guests that are in no pair or group. A guest that is defined on several hosts is listed
// once, unless it runs on several.
func (b *publisher) unprotectedStatuses() (all []overview.GuestStatus) {
	ignore := ft.GuestPatterns(b.cluster.State.Settings.Ignore)
	for uuid, domains := range b.byUUID { // summary.Fill sorts them
		if b.isListed[uuid] {
			continue
		}
		domains = slices.DeleteFunc(slices.Clone(domains), func(d reported.Instance) bool {
			return d.Guest.IsReplica() || b.isOldDefinition(d) || d.Guest.IsRehearsed()
		})
		slices.SortStableFunc(domains, b.likelierGuest)
		for i, domain := range domains {
			if i > 0 && (!domain.IsStarted() || domain.Likelihood() < domains[0].Likelihood()) {
				break
			}
			guest := overview.GuestStatus{Name: domain.Guest.Name, UUID: uuid, Host: domain.Host.Host, State: overview.ServiceRunning, Protection: overview.ProtectionLevelNone, Ignored: ignore.Matches(domain.Guest.Name)}
			switch {
			case !domain.Guest.State.Active() && !domain.Crashed():
				guest.State = overview.ServiceOff
				guest.Autostart = bootsWithHost(domain)
			case b.markUnpairedIfHostUnreachable(&guest):
			case domain.Crashed():
				markCrashed(&guest, domain)
			case domain.Guest.State == ft.GuestPaused:
				guest.State = overview.ServicePaused
			default:
				guest.IfLost.Impact = overview.ImpactLost
			}
			b.recordLoss(&guest)
			all = append(all, guest)
		}
	}
	return all
}

// likelierGuest orders the domains of one guest so that the real guest comes first. A stopped domain with stale disks comes
// last, whatever its definition says.
func (b *publisher) likelierGuest(x, y reported.Instance) int {
	record := b.cluster.State.Ledger.Guest(x.Guest.UUID, "", nil)
	stale := func(s reported.Instance) int {
		return leader.OneIf(!s.IsStarted() && record.Lists(s.Host.Host) && !record.On(s.Host.Host).IsCurrent())
	}
	return cmp.Or(stale(x)-stale(y), y.Likelihood()-x.Likelihood())
}

// isOldDefinition reports whether a domain is a stale copy that nobody has started.
func (b *publisher) isOldDefinition(s reported.Instance) bool {
	isRunning := s.IsStarted() && reported.HasReported(s.Host)
	return reported.IsCopy(s.Guest) && !isRunning && s.StaleIn(b.cluster.Index().GuestOf(s))
}

// hasLostOnlyAgent reports whether a host seems to have kept running since its last report: its kernel answers, or its agent has
// left the cluster in order.
func hasLostOnlyAgent(c *assess.Cluster, host ft.HostID) bool {
	h := c.View.Host(host)
	if h == nil || hostloss.HasStopped(c, h) {
		return false
	}
	return h.Left || c.State.Probes[host].AnsweredAt.After(hostloss.LastReportOf(c, host))
}
