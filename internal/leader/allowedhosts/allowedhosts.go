package allowedhosts

import (
	"cmp"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/reported"
	"ftagent/internal/planner"
)

// An operator can restrict a guest and its replicas to some hosts (ft.AllowedHosts). This file has the leader's checks that
// nothing new is put on another host. Copies that are there already stay until they have been replaced, and no guest is stopped.

// Apply adds each guest's restriction to the view. Old images on a host that is not allowed can never be reused, so
// the view does not list them, and no guest waits for such a host.
func Apply(v *ft.View, index *reported.Index) {
	hosts := v.Snapshot.Hosts
	for i := range v.Snapshot.Pairs {
		p := &v.Snapshot.Pairs[i]
		allowed := index.Record(p.Name).Hosts.Allowed
		if len(allowed) == 0 || !p.Mechanism.IsMirroredOrCOLO() {
			continue
		}
		p.AllowedHosts = allowed
		reported.RemoveFormers(p, func(h ft.HostID) bool { return !p.Permits(hosts, h) })
		// A running guest is shown as degraded instead.
		if outside := p.DisallowedHosts(hosts); p.Off != nil && len(outside) > 0 {
			problem := DescribeOutside(p.Called(), p, outside)
			why := reasons.NeedsRebalance.With(problem)
			if !HasHostLeft(&v.Snapshot, p) {
				why = ft.JoinReasons("; ", problem, reasons.NoAllowedHostLeft.With())
			}
			v.Alarms = append(v.Alarms, ft.Alarm{Code: ft.AlarmRule, Pair: p.Name, Text: why.String()})
		}
	}
}

// HasHostLeft reports whether an allowed host could take one of the guest's copies.
func HasHostLeft(s *ft.Snapshot, p *ft.Pair) bool {
	guest := cmp.Or(p.Primary, p.Off, &ft.Instance{})
	own := slices.IndexFunc(s.Hosts, func(h ft.Host) bool { return h.Name == guest.Host })
	// Only a guest's sole replica must be outside the fault domain of the host on which the guest stays.
	mustBeApart := own >= 0 && !p.HasSet() && p.AllowedHosts.Permits(&s.Hosts[own])
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if i == own || !MayTakeCopy(p, h) {
			continue
		}
		if !mustBeApart || planner.AreApart(s.Policy, p, &s.Hosts[own], h) {
			return true
		}
	}
	return false
}

// MayTakeCopy reports whether a host is open, is allowed, and has the disk space and the name for a new replica of a guest.
func MayTakeCopy(p *ft.Pair, h *ft.Host) bool {
	if !h.Open() || !p.AllowedHosts.Permits(h) || p.HasSecondaryOn(h.Name) {
		return false
	}
	return p.NamesakeOn(h.Name) == nil && p.Demand.WithoutCompute().Fits(h.Free)
}

// DescribeOutside says which copies of a guest are outside its allowed hosts. subject is the guest's name or "it".
// outside is the result of ft.Pair.DisallowedHosts, and must not be empty.
func DescribeOutside(subject string, p *ft.Pair, outside []ft.HostID) ft.Reason {
	if p.HasSecondaryOn(outside[0]) { // The guest's own host would come first.
		return reasons.ReplicaOutsideAllowed.With(subject, phrase.Secondary(p.Mechanism), text.List(outside))
	}
	return reasons.GuestOutsideAllowed.With(subject, text.List(outside))
}

// IsAllowed reports whether the guest of a pair may be on a host. p is nil for a pair that the view does not have.
func IsAllowed(v *ft.View, p *ft.Pair, host ft.HostID) bool {
	return p == nil || p.Permits(v.Snapshot.Hosts, host)
}

// CheckSwitchover refuses a switchover or drill to a host that is not allowed. It makes an exception if the guest would
// otherwise stop, because its disk has failed or its host is shutting down. An existing replica may then take over.
func CheckSwitchover(v *ft.View, p *ft.Pair, record ft.FailoverRecord, f ft.Failover) error {
	if f.To == "" || IsAllowed(v, p, f.To) {
		return nil
	}
	if from := v.Host(f.From); record.Diskless || from != nil && from.ShutsDown {
		return nil
	}
	return ft.NotAllowedFault(p.Called(), f.To)
}

// CheckRestore refuses to restore a guest, or a copy of it, as a new guest on a host that the guest's restriction excludes.
func CheckRestore(l *ledger.Ledger, v *ft.View, r wire.RestoreRequest) error {
	for _, record := range l.FailoverRecords {
		if record.UUID != r.Source.UUID || record.Unprotected {
			continue
		}
		if guest := (ft.Pair{AllowedHosts: record.Hosts.Allowed}); !IsAllowed(v, &guest, r.Host) {
			name := cmp.Or(record.LastKnown.Name, record.Pair)
			return reasons.RestoreHostNotAllowed.With(r.Guest, r.Host, name).Fault(ft.FaultRefused).Unapplied()
		}
	}
	return nil
}

// FirstReplica returns the host of a guest's first replica that is on an allowed host, or an empty string.
func FirstReplica(v *ft.View, p *ft.Pair) ft.HostID {
	for _, replica := range p.Secondaries {
		if IsAllowed(v, p, replica.Host) {
			return replica.Host
		}
	}
	return ""
}
