package status

import (
	"cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/replicas"
	"ftagent/internal/leader/reported"
	"ftagent/internal/monitor/summary"
)

// This file adds advice to the status of a guest that runs but is not fully protected. GuestStatus.Help gets a command for the
// operator, and GuestStatus.Detail gets an explanation. GuestStatus.Cause, if set, is the lost host that has caused the
// problem. A standby is the secondary of a replicated pair, a separate guest that ftagent cannot create.

// doctorCommand is the command that the status recommends for a problem with the setup of the hosts.
const doctorCommand = "ftctl doctor"

// findRemedy sets the command that would fix a degraded guest, or describes what ftagent is waiting for. summary.Fill later
// adds the commands that contain the guest's name.
func (c *statusBuilder) findRemedy() {
	guest, pair := &c.guestStatus, c.pairStatus
	inView := c.assessment.PairInView()
	switch noPlace := noPlaceAdvice(c.cluster, inView); {
	case !noPlace.IsZero() && guest.Recovery == "" && pair.Status != ft.PairConflict:
		guest.SetDetail(noPlace)
	case guest.Recovery != "" || guest.Detail != "": // the guest already has advice
	case pair.Status == ft.PairConflict:
		guest.SetDetail(reasons.AwaitsEndOfConflict.With())
	case c.stateOf(guest.Host) != ft.StateAlive && c.agentResponds():
		guest.SetDetail(reasons.AwaitsLibvirt.With(guest.Host))
		guest.Help.Line = doctorCommand
	case c.stateOf(guest.Host) != ft.StateAlive:
		guest.Help = overview.Command{Line: "systemctl restart ftagent", On: guest.Host}
	case c.domain.Health().Hangs && pair.Mechanism.Has(ft.DiskReplica):
		guest.SetDetail(reasons.AwaitsHypervisor.With())
	case !pair.Mechanism.IsMirroredOrCOLO() && (pair.Status == ft.PairUnprotected || guest.Cause != ""):
		c.adviseOnStandby()
	case c.standbyIsPaused():
		guest.Help = virsh("resume", c.replica)
	case pair.Status == ft.PairUnprotected && c.status.Paused():
		c.advise(reasons.NoReplicaWhilePaused.With())
	case pair.Status == ft.PairUnprotected && c.isReprotectedByLeader():
		guest.SetDetail(reasons.ResyncStartsAutomatically.With())
		guest.Cause = cmp.Or(guest.Cause, c.deadHostJustLeft())
	case pair.Status == ft.PairUnprotected: // summary.Fill recommends ftctl protect
	case guest.Cause != "":
		guest.SetDetail(reasons.OutdatesLostReplica.With())
	case c.stateOf(guest.Replica) == ft.StateSuspect:
		guest.SetDetail(reasons.AwaitsSuspectHost.With(guest.Replica))
	case c.protection.Unready != "":
		guest.SetDetail(reasons.FixReplicaHost.With(guest.Replica))
	case pair.Status == ft.PairNonCompliant && !c.cluster.State.Repairs[pair.Name].NoHostReason.IsZero(): // a rebalance would not find a host either
		guest.SetDetail(reasons.ProvideHost.With())
	case len(pair.DisallowedHosts) > 0 && inView != nil && !allowedhosts.HasHostLeft(&c.cluster.View.Snapshot, inView):
		guest.SetDetail(reasons.NoAllowedHostLeft.With())
	case len(pair.DisallowedHosts) > 0, pair.Status == ft.PairNonCompliant && pair.Short != nil && pair.Short.Shared != "":
		guest.Help.Line = "ftctl rebalance"
	case pair.Status == ft.PairNonCompliant:
		guest.Help.Line = "ftctl rebalance --repair-rules"
	case guest.IfLost.Impact == overview.ImpactLost && guest.Replica != "":
		guest.SetDetail(reasons.AwaitsReplica.With())
	case guest.IfLost.Impact == overview.ImpactNoMajority:
		c.adviseOnVoters()
	default:
		guest.Help.Line = doctorCommand
	}
}

// isReprotectedByLeader reports whether the guest will get a new replica without an operator.
func (c *statusBuilder) isReprotectedByLeader() bool {
	state, view := &c.cluster.State, c.views[c.pairStatus.Name]
	if state.Repairs[c.pairStatus.Name].ResyncsTo != "" {
		return true
	}
	needsResume := state.Brake != nil && !state.Settings.Reprotect.Always
	if view == nil || needsResume {
		return false
	}
	if repair := state.Repairs[c.pairStatus.Name]; repair.NeedsSecondary {
		return repair.NoHostReason.IsZero()
	}
	justFailedOver := c.assessment.Record().FailoverInProgress() || c.guestStatus.FailedOver != nil && replicas.NewNeeds(c.cluster).LacksSecondary(view) // a later Step begins the repair
	return justFailedOver && replicas.NewNeeds(c.cluster).ShouldReplaceSecondary(view)
}

// adviseOnStandby advises how a replicated pair can get a working secondary again. Only an operator can create one.
func (c *statusBuilder) adviseOnStandby() {
	guest := &c.guestStatus
	standby := reported.None
	for r := range c.assessment.Replicas() {
		standby = reported.LikelierOf(standby, r.Instance)
	}
	host := guest.Replica
	if standby.IsReported() {
		host = standby.Host.Host
	}
	switch {
	case host == "":
		guest.SetDetail(reasons.CreateStandby.With(guest.Pair, string(guest.Host)+"/"+guest.Name))
	case c.stateOf(host) == ft.StateDead:
		guest.Cause = cmp.Or(guest.Cause, host)
		guest.SetDetail(reasons.ReplaceLostStandby.With(host))
	case standby.IsReported() && standby.Guest.State.Active(): // an administrator has paused the standby
		guest.Help = virsh("resume", standby)
	case standby.IsReported():
		guest.Help = virsh("start", standby)
	}
}

// advise sets the guest's detail, and recommends the command in it.
func (c *statusBuilder) advise(detail ft.Reason) {
	c.guestStatus.SetDetail(detail)
	c.guestStatus.Help.Line = commandOf(detail)
}

// commandOf returns the first command that a reason suggests, or an empty string.
func commandOf(r ft.Reason) string {
	if lines := r.Commands(); len(lines) > 0 {
		return lines[0]
	}
	return ""
}

// remedyOf returns the remedy of a reason as a guest's detail. It has no code of its own.
func remedyOf(r ft.Reason) ft.Reason { return ft.Verbatim(r.Remedy()) }

func virsh(verb string, domain reported.Instance) overview.Command {
	return overview.Command{Line: summary.Command("virsh "+verb, domain.Guest.Name, ""), On: domain.Host.Host}
}

// virshStart returns the command that starts a guest again. With on_crash=preserve its process is still there, and must end first.
func virshStart(domain reported.Instance) overview.Command {
	c := virsh("start", domain)
	if domain.Crashed() && domain.Guest.State.Active() {
		c.Line = virsh("destroy", domain).Line + " && " + c.Line
	}
	return c
}
