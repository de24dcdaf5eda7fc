package view

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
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

// whyStepDown returns why this leader should step down, or an empty string. It should if at least two other voters are up and none
// of them gets a report through. A single such voter proves nothing, because the fault may be on its side.
func (in Inputs) whyStepDown(hosts []ft.HostView, reports map[ft.HostID]Received) string {
	timeout, lateVoters := in.MaxAge/leader.MissedReports+leader.ReportTimeout, 0
	for i := range hosts {
		switch h := &hosts[i]; {
		case h.Host == in.Leadership.Leader, !slices.Contains(in.Voters, h.Host):
		case h.State == ft.StateDead, h.Left:
		case in.unheardFor(reports[h.Host]) < timeout:
			return ""
		default:
			lateVoters++
		}
	}
	if lateVoters < 2 {
		return ""
	}
	return fmt.Sprintf("no report from another voter has arrived for %v; check its network", timeout)
}

// withNewerEvidence downgrades the protection that the primary's host has reported if that report is too old, or if newer information
// contradicts it.
func withNewerEvidence(protection ft.PairProtection, primary, secondary *reported.Instance) ft.PairProtection {
	state := ft.ProtectionDegraded
	why := ""
	primaryHost := primary.Host
	switch {
	case protection.State != ft.ProtectionProtected && protection.State != ft.ProtectionMoving:
	case primaryHost.Held && primary.Metadata().ReplicaRequired:
		why = fmt.Sprintf("%s is holding writes while it waits for a replica, and its report has not reached the leader", primaryHost.Host)
	case !primaryHost.Fresh:
		state, why = ft.ProtectionUnknown, fmt.Sprintf("the last report of %s, where it runs, is %v old", primaryHost.Host, primaryHost.Age.Round(time.Second))
	case secondary == nil || !secondary.HostIsAlive():
	case !secondary.Host.Fresh:
		why = fmt.Sprintf("the last report of %s, which would take over, is %v old", secondary.Host.Host, secondary.Host.Age.Round(time.Second))
	case secondary.Host.Age < primaryHost.Age && missesPrimary(*secondary):
		why = fmt.Sprintf("its replica on %s has had no contact with it for %v", secondary.Host.Host, secondary.DisconnectedFor().Round(time.Second))
	}
	if why != "" {
		protection.State = state
		protection.Reason = why
		protection.Since = time.Time{}
	}
	return protection
}

// missesPrimary reports whether a required replica is degraded because it has lost contact with its guest.
func missesPrimary(s reported.Instance) bool {
	return s.Metadata().ReplicaRequired && s.DisconnectedFor() > 0 && s.Guest.Health.Protection == ft.ProtectionDegraded
}
