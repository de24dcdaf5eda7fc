package view

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// staleCopyAlarms returns alarms for old primaries that belong to no pair any more, because an operator could mistake one for
// the guest itself, and for those with changes that a failover has left behind.
func staleCopyAlarms(index *reported.Index) (all []ft.Alarm) {
	for _, s := range index.StaleCopies() {
		alarm := ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.Host.Host, Pair: s.Ownership.Pair}
		switch {
		case !reported.IsReporting(s.Host):
			continue
		case hasChangesLeftBehind(s.Instance, index.Ledger()):
			alarm.Text = fmt.Sprintf("the old disks of %s on %s have changes that the guest is missing; copy what you need, and then run %s", s.Guest.Name, s.Host.Host, reported.DiscardCommand(s))
		case s.Paired:
			continue
		case s.Guest.State.Active() && !s.Guest.IsReplica():
			alarm.Text = startedStaleText(s.Instance)
		case reported.IsPrimary(s.Guest):
			alarm.Text = fmt.Sprintf("%s on %s has stale disks, and its agent is about to retire it", s.Guest.Name, s.Host.Host)
		case s.StoredState() == ft.FormerPrimary:
			alarm.Text = fmt.Sprintf("%s on %s has stale disks from before a failover; once you need nothing on them, %s deletes them", s.Guest.Name, s.Host.Host, reported.DiscardCommand(s))
		default:
			continue
		}
		all = append(all, alarm)
	}
	return all
}

func startedStaleText(s reported.Instance) string {
	return fmt.Sprintf("%s was started on %s from stale disks. Run virsh destroy %s on that host", s.Guest.Name, s.Host.Host, text.Shell(s.Guest.Name))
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
			all = append(all, ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.Host.Host, Pair: record.Pair, Text: startedStaleText(s)})
		}
	}
	return all
}
