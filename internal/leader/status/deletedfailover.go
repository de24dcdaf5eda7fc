package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// An administrator may delete a guest on its old host while its failover is stalled, and build another guest in its place. The
// leader then abandons the failover. This requires that the target, the host that was to take over, withdraws by promising
// never to start the guest (see failover/giveup.go). A target that may have started the guest has its newest writes, and refuses to
// withdraw. The failover then continues, and the status shows an alarm about the "revived" guest.

// revivedAlarms returns an alarm for each deleted guest that runs because of a failover.
func revivedAlarms(c *assess.Cluster) (all []ft.Alarm) {
	for _, record := range c.State.Ledger.FailoverRecords {
		f := record.Failover
		if f == nil || f.End() != ft.EndPromoted || f.Kind().Planned() {
			continue
		}
		if message := revivedAlarm(c.View, *f); !message.IsZero() {
			all = append(all, ft.Alarm{Code: ft.AlarmRevived, Host: f.To, Pair: f.Pair, Text: message.String()})
		}
	}
	return all
}

// revivedAlarm returns the alarm if a completed failover has started a deleted guest, and otherwise no reason. The
// alarm lasts while the old host reports the deletion, and afterwards while another guest of the same name runs. If the leader
// learned of the deletion only after the failover, the alarm requires such a namesake, because an administrator may just have
// removed the stale definition on the old host.
func revivedAlarm(v *ft.View, f ft.Failover) ft.Reason {
	isRecent := reported.ReportsDeletion(v.Host(f.From), f.UUID)
	to := v.Host(f.To)
	if !f.Deleted && !isRecent || !reported.IsReporting(to) {
		return ft.Reason{}
	}
	g := to.Guest(f.UUID)
	if g == nil || g.IsReplica() || !g.State.Active() {
		return ft.Reason{}
	}
	fact := reasons.StartedAfterDeletion.With(g.Name, f.From, f.To)
	if other := runningNamesake(v, g); other != "" {
		return reasons.RevivedBesideNamesake.With(fact, g.Name, other)
	}
	if f.Deleted && isRecent {
		return reasons.RevivedUnwanted.With(fact, reported.UndefineCommand(*g))
	}
	return ft.Reason{}
}

// runningNamesake returns a host on which another guest with the same name runs, or an empty string.
func runningNamesake(v *ft.View, g *ft.Guest) ft.HostID {
	for s := range reported.AllDomains(v) {
		isNamesake := s.Guest.Name == g.Name && s.Guest.UUID != g.UUID
		if !isNamesake || !reported.IsReporting(s.Host) {
			continue
		}
		if s.Guest.State.Active() && !s.Guest.IsReplica() {
			return s.Host.Host
		}
	}
	return ""
}
