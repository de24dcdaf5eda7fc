package view

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// unheardFor returns the time since the report r arrived, or since this host became leader if that is more recent.
func (in Inputs) unheardFor(r Received) time.Duration {
	if since := leader.LaterOf(r.At, in.Leads); !since.IsZero() {
		return in.Now.Sub(since)
	}
	return 0
}

// whyStepDown returns why this leader should step down, or no reason. It should if at least two other voters are up and none
// of them gets a report through. A single such voter proves nothing, because the fault may be on its side.
func (in Inputs) whyStepDown(hosts []ft.HostView, reports map[ft.HostID]Received) ft.Reason {
	timeout, lateVoters := in.MaxAge/leader.MissedReports+leader.ReportTimeout, 0
	for i := range hosts {
		switch h := &hosts[i]; {
		case h.Host == in.Leadership.Leader, !slices.Contains(in.Voters, h.Host):
		case h.State == ft.StateDead, h.Left:
		case in.unheardFor(reports[h.Host]) < timeout:
			return ft.Reason{}
		default:
			lateVoters++
		}
	}
	if lateVoters < 2 {
		return ft.Reason{}
	}
	return reasons.VotersUnheard.With(timeout)
}

// withNewerEvidence downgrades the protection that the primary's host has reported if that report is too old, or if newer information
// contradicts it.
func withNewerEvidence(protection ft.PairProtection, primary, secondary *reported.Instance) ft.PairProtection {
	state := ft.ProtectionDegraded
	var why ft.Reason
	primaryHost := primary.Host
	switch {
	case !reported.HasReplicaInSync(protection) && protection.State != ft.ProtectionMoving:
	case primaryHost.Held && primary.Metadata().ReplicaRequired:
		why = reasons.WritesHeldUnreported.With(primaryHost.Host)
	case !primaryHost.Fresh:
		state, why = ft.ProtectionUnknown, reasons.GuestHostReportOld.With(primaryHost.Host, primaryHost.Age.Round(time.Second))
	case secondary == nil || !secondary.HostIsAlive():
	case !secondary.Host.Fresh:
		why = reasons.ReplicaHostReportOld.With(secondary.Host.Host, secondary.Host.Age.Round(time.Second))
	case secondary.Host.Age < primaryHost.Age && missesPrimary(*secondary):
		why = reasons.ReplicaLostContact.With(secondary.Host.Host, secondary.DisconnectedFor().Round(time.Second))
	}
	if !why.IsZero() {
		protection.State = state
		protection.SetReason(why)
		protection.Since = time.Time{}
	}
	return protection
}

// missesPrimary reports whether a required replica is degraded because it has lost contact with its guest.
func missesPrimary(s reported.Instance) bool {
	return s.Metadata().ReplicaRequired && s.DisconnectedFor() > 0 && s.Guest.Health.Protection == ft.ProtectionDegraded
}
