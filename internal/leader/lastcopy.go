package leader

import (
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// A stale copy may be all that is left of its guest. The status then says so, and advises how to recover the guest from the copy,
// instead of how to delete it.

// describeLastCopy completes the status of a stale copy if no host that responds has a current copy of its guest.
func (d *decision) describeLastCopy(s staleCopy, status *ft.StaleCopy) {
	primary := d.ownerships().currentPrimary(s.ownership)
	if !s.hasData() || isReporting(primary.host) && primary.hasData() {
		return
	}
	others := slices.DeleteFunc(domainsOf(d.view, s.guest.UUID), func(other reportedInstance) bool {
		return other.host.Host == s.host.Host || !other.hasData()
	})
	isCurrent := func(other reportedInstance) bool {
		return isReporting(other.host) && (!isCopy(other.guest) || !other.staleIn(s.ownership))
	}
	if slices.ContainsFunc(others, isCurrent) {
		return
	}
	isAway := func(host ft.HostID) bool { return !isReporting(d.view.Host(host)) && !d.isForgotten(host) }
	switch {
	case !status.Kept && !s.ownership.Spec.Protected: // The reason says that it may be the last copy, and when it is removed.
	case len(others) > 0, slices.ContainsFunc(hostsWithCopies(s.ownership, nil), isAway):
		status.Reason = "it may be the guest's last copy, because no host that responds has a current one"
	default:
		status.Reason = "it is the guest's last copy"
	}
	name := s.guest.Name
	switch a := d.assess(s.ownership.Pair); {
	case a.pairInView != nil && a.record.UUID == s.guest.UUID && a.isLastResort(s.reportedInstance):
		status.Recover.Line = summary.Command("ftctl failover", a.pairInView.Called(), " --outdated")
	case s.storedState() == ft.FormerPrimary:
		status.Recover = ft.Command{Line: "ftctl free " + text.Shell(name) + " && virsh start " + text.Shell(name), On: s.host.Host}
	default:
		status.Reason += "; no command starts this replica, but a new guest can use its images"
		status.Recover = ft.Command{Line: "virsh domblklist " + text.Shell(name), On: s.host.Host}
	}
}

// hasData reports whether a domain has all of its images, and is not a replica that was never completed.
func (s reportedInstance) hasData() bool { return !s.guest.ImageMissing && !s.holdsNoData() }
