package status

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// This file turns the lasting faults that hosts report (ft.HostFault) into alarms, and into the status of the guests that they affect.

// applyServiceFaults marks a running guest as down if its host knows that it does not serve.
func (c *statusBuilder) applyServiceFaults() {
	guest := &c.guestStatus
	if guest.State != overview.ServiceRunning || !c.domain.IsReported() || !c.domain.HostIsAlive() {
		return
	}
	for _, fault := range c.domain.Host.Faults {
		if fault.Effect == ft.EffectService && fault.Concerns(guest.UUID) {
			guest.State = overview.ServiceDown
			guest.SetReason(reasons.HostFaultStopsGuest.With(fault.Text))
			guest.Recovery = overview.RecoveryRepair
			guest.SetDetail(ft.Verbatim(fault.Remedy))
			return
		}
	}
}

// libvirtHookFlaw names a host of the guest or of its replicas on which nothing would keep libvirt from starting a stale copy.
func (c *statusBuilder) libvirtHookFlaw() setupFlaw {
	f := c.faultFlaw(func(fault ft.HostFault) bool { return fault.Code == ft.AlarmLibvirtHook })
	if !f.reason.IsZero() {
		f.command.Line = doctorCommand
	}
	return f
}

// hostFlaw names any other fault of a host that may prevent or spoil the guest's failover.
func (c *statusBuilder) hostFlaw() setupFlaw {
	if f := c.faultFlaw(func(fault ft.HostFault) bool { return fault.Code != ft.AlarmLibvirtHook }); !f.reason.IsZero() {
		return f
	}
	return c.voterFlaw()
}

// faultFlaw describes the first fault that degrades the guest, among those for which matches returns true.
func (c *statusBuilder) faultFlaw(matches func(ft.HostFault) bool) setupFlaw {
	instances := c.assessment.CurrentInstances(c.domain)
	if c.assessment.IsReplicatedPair() && c.replica.IsReported() {
		instances = append(instances, c.replica)
	}
	for _, instance := range instances {
		isReplica := instance.Host.Host != c.guestStatus.Host
		for _, fault := range instance.Host.Faults {
			degrades := fault.Effect == ft.EffectTakeover && isReplica
			if fault.Effect == ft.EffectProtection {
				degrades = reported.IsMirroredOrCOLO(instance.Guest) // The secondary of a replicated pair already runs, and has no copies.
			}
			if degrades && fault.Concerns(instance.Guest.UUID) && matches(fault) {
				return setupFlaw{reason: reasons.HostFaultRisksFailover.With(fault.Text), remedy: ft.Verbatim(fault.Remedy)}
			}
		}
	}
	return setupFlaw{}
}

// voterFlaw names a live voter that cannot vote, if the failover after the loss of the guest's host would need its vote.
func (c *statusBuilder) voterFlaw() (f setupFlaw) {
	terms := c.status.Failover
	if terms == nil {
		return f
	}
	cannotVote := func(h ft.HostID) bool {
		host := c.cluster.View.Host(h)
		return host != nil && host.CannotVote && h != c.guestStatus.Host
	}
	i := slices.IndexFunc(terms.Voters, cannotVote)
	if i < 0 {
		return f
	}
	remaining := slices.DeleteFunc(slices.Clone(terms.Voters), func(h ft.HostID) bool {
		return h == c.guestStatus.Host || cannotVote(h) || c.stateOf(h) == ft.StateDead
	})
	if len(remaining) < ft.Majority(len(terms.Voters)) {
		f.reason = reasons.VoterCannotVote.With(terms.Voters[i], c.guestStatus.Host)
		f.remedy = reasons.RepairVoter.With()
		f.command.Line = commandOf(f.remedy)
	}
	return f
}
