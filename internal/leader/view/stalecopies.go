package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// staleCopyAlarms returns alarms for old primaries that belong to no pair any more, because an operator could mistake one for
// the guest itself, and for those with changes that a failover has left behind.
func staleCopyAlarms(index *reported.Index) (all []ft.Alarm) {
	for _, s := range index.StaleCopies() {
		var why ft.Reason
		switch {
		case !reported.IsReporting(s.Host):
			continue
		case hasChangesLeftBehind(s.Instance, index.Ledger()):
			why = reasons.ChangesLeftBehind.With(s.Guest.Name, s.Host.Host)
		case s.Paired:
			continue
		case s.Guest.State.Active() && !s.Guest.IsReplica():
			why = reasons.StartedFromStaleDisks.With(s.Guest.Name, s.Host.Host)
		case reported.IsPrimary(s.Guest):
			why = reasons.CopyAboutToRetire.With(s.Guest.Name, s.Host.Host)
		case s.StoredState() == ft.FormerPrimary:
			why = reasons.OldDisksRemain.With(s.Guest.Name, s.Host.Host)
		default:
			continue
		}
		all = append(all, ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.Host.Host, Pair: s.Ownership.Pair, Text: why.String()})
	}
	return all
}

// missingMetadataAlarms returns alarms for domains that run without metadata while the protected guest with the same UUID is on
// another host. No agent requests a lease for such a domain, so nothing else would stop it.
func missingMetadataAlarms(index *reported.Index) (all []ft.Alarm) {
	for s := range reported.AllDomains(&ft.View{Hosts: index.Hosts()}) {
		if s.Guest.Pair != nil || s.Guest.State != ft.GuestRunning {
			continue
		}
		copies := index.Copies(s.Guest.UUID)
		if !reported.IsReporting(s.Host) || len(copies) == 0 {
			continue
		}
		record := index.GuestOf(copies[0])
		if primary := index.CurrentPrimary(record); record.Spec.Protected && reported.IsReporting(primary.Host) && !record.On(s.Host.Host).IsCurrent() {
			all = append(all, ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.Host.Host, Pair: record.Pair, Text: reasons.StartedFromStaleDisks.With(s.Guest.Name, s.Host.Host).String()})
		}
	}
	return all
}
