package stale

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A stale copy may be all that is left of its guest. The status then says so, and advises how to recover the guest from the copy,
// instead of how to delete it.

// describeLastCopy completes the status of a stale copy if no host that responds has a current copy of its guest.
func (sv *Survey) describeLastCopy(s reported.StaleCopy, status *overview.StaleCopy) {
	primary := sv.Index().CurrentPrimary(s.Ownership)
	if !hasData(s.Instance) || reported.IsReporting(primary.Host) && hasData(primary) {
		return
	}
	others := slices.DeleteFunc(reported.DomainsOf(sv.View, s.Guest.UUID), func(other reported.Instance) bool {
		return other.Host.Host == s.Host.Host || !hasData(other)
	})
	isCurrent := func(other reported.Instance) bool {
		return reported.IsReporting(other.Host) && (!reported.IsCopy(other.Guest) || !other.StaleIn(s.Ownership))
	}
	if slices.ContainsFunc(others, isCurrent) {
		return
	}
	isAway := func(host ft.HostID) bool { return !reported.IsReporting(sv.View.Host(host)) && !sv.IsForgotten(host) }
	switch {
	case !status.Kept && !s.Ownership.Spec.Protected: // The reason says that it may be the last copy, and when it is removed.
	case len(others) > 0, slices.ContainsFunc(HostsWithCopies(s.Ownership, nil), isAway):
		status.Reason = reasons.MayBeLastCopy.With().String()
	default:
		status.Reason = reasons.IsLastCopy.With().String()
	}
	name := s.Guest.Name
	switch a := sv.Assess(s.Ownership.Pair); {
	case a.PairInView() != nil && a.Record().UUID == s.Guest.UUID && a.IsLastResort(s.Instance):
		status.Recover.Line = reasons.FailOverToCopy.With(a.PairInView().Called()).String()
	case s.StoredState() == ft.FormerPrimary:
		status.Recover = overview.Command{Line: reasons.FreeAndStartCopy.With(name).String(), On: s.Host.Host}
	default:
		status.Reason += "; " + reasons.CopyCannotBeStarted.With().String()
		status.Recover = overview.Command{Line: reasons.ListCopyImages.With(name).String(), On: s.Host.Host}
	}
}

// hasData reports whether a domain has all of its images, and is not a replica that was never completed.
func hasData(s reported.Instance) bool { return !s.Guest.ImageMissing && !s.HoldsNoData() }

// HostsWithCopies returns the hosts that have a copy of a guest, according to its ownership record or to the reports.
func HostsWithCopies(record ownership.Guest, domains []reported.Instance) []ft.HostID {
	var hosts []ft.HostID
	for _, listed := range record.Copies {
		hosts = append(hosts, listed.Host)
	}
	if record.Takeover != nil {
		hosts = append(hosts, record.Takeover.To)
	}
	for _, domain := range domains {
		hosts = append(hosts, domain.Host.Host)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
