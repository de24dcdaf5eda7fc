package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// A guest whose replicas are in sync may still not come back automatically and as it was, because of the way in which it, its
// hosts or the cluster are set up. This file finds such flaws. They change only the guest's status: the protection of its pair
// stays "protected", so the guest keeps its replicas and its failover, and holds up no plan, drain or maintenance.

// setupFlaw describes one flaw of a guest's setup. Its reason is zero if the guest does not have the flaw.
type setupFlaw struct {
	reason  ft.Reason
	remedy  ft.Reason
	command overview.Command // command is zero if no single command removes the flaw.
}

// flawOf returns the flaw for a reason that has a remedy.
func flawOf(reason ft.Reason) setupFlaw { return setupFlaw{reason: reason, remedy: remedyOf(reason)} }

// judgeSetup returns the first flaw of the guest's setup with its remedy, and the reasons of all of them.
func (c *statusBuilder) judgeSetup() (first finding) {
	for _, found := range []struct {
		kind overview.Flaw
		setupFlaw
	}{
		{overview.FlawHost, c.hostFlaw()},
		{overview.FlawHost, c.differenceFlaw()},
		{overview.FlawDevice, c.deviceFlaw()},
		{overview.FlawOperator, c.operatorFlaw()},
		{overview.FlawAddress, c.addressFlaw()},
		{overview.FlawLibvirtHook, c.libvirtHookFlaw()},
		{overview.FlawTransient, c.transientFlaw()},
	} {
		if first.flaw == "" && !found.reason.IsZero() {
			first = finding{flaw: found.kind, remedy: found.remedy, command: found.command}
		}
		first.reason = ft.JoinReasons("; ", first.reason, found.reason)
	}
	return first
}

// deviceFlaw says which device of the guest, or which data, a failover would not bring along.
func (c *statusBuilder) deviceFlaw() setupFlaw {
	switch {
	case c.domain.Guest.Unfit != "":
		return flawOf(reasons.DeviceUnsupported.With(c.domain.Guest.Unfit))
	case len(c.protection.LeftOut) > 0:
		return flawOf(reasons.DisksLeftOut.With(ft.NameDisks(c.protection.LeftOut)))
	}
	return setupFlaw{}
}

// withUnfitDeviceBlamed puts an unsupported device first in the finding about a replica that is not ready, because the device may be
// the cause. The guest's owner would otherwise supply what the replica's host is missing, such as an empty file for an NVDIMM.
func (c *statusBuilder) withUnfitDeviceBlamed(f finding) finding {
	if c.domain.Guest.Unfit == "" {
		return f
	}
	device := c.deviceFlaw()
	if !f.reason.Has(reasons.DeviceUnsupported) { // The host may have given the same reason in a refusal.
		f.reason = ft.JoinReasons("; ", device.reason, f.reason)
	}
	f.remedy = device.remedy
	f.correctsPair = true
	return f
}

// operatorFlaw says why the guest's failover would wait for a person. It is no flaw that the operator has chosen to confirm failovers.
func (c *statusBuilder) operatorFlaw() (f setupFlaw) {
	guest, terms := &c.guestStatus, c.status.Failover
	if terms == nil || terms.WaitsForOperator() {
		return f
	}
	switch restored := assess.WhyNoAutomaticStart(&c.cluster.State.Ledger, guest.UUID); {
	case !restored.IsZero():
		f = setupFlaw{reason: restored, remedy: reasons.RemoveRecoveryInstance.With()}
	case !guest.IfLost.Confirm:
		return f
	case terms.Mode != "auto":
		f = setupFlaw{reason: reasons.FailoverModeNotAuto.With(terms.Mode), remedy: reasons.TurnOnAutomaticFailovers.With()}
		f.command.Line = commandOf(f.remedy)
	case c.status.Paused():
		f = setupFlaw{reason: reasons.ClusterIsPaused.With(), remedy: reasons.EndThePause.With()}
		f.command.Line = commandOf(f.remedy)
	case !c.pairStatus.Mechanism.IsMirroredOrCOLO():
		f = flawOf(reasons.NoFenceDevice.With())
	case reported.OnSharedStorage(c.domain.Guest):
		f = flawOf(reasons.SharedDisksWithoutFence.With(guest.Host))
	default:
		f = flawOf(reasons.NoWatchdogOrFence.With(guest.Host))
	}
	f.reason = reasons.FailoverNeedsOperator.With(f.reason)
	return f
}

// transientFlaw says that the guest survives the loss of its host, but not that of its process. libvirt deletes a transient guest
// together with its process, so its host can neither report a crash nor end a hang.
func (c *statusBuilder) transientFlaw() setupFlaw {
	if c.domain.Guest.Transient {
		return flawOf(reasons.TransientStaysDown.With(c.guestStatus.Host))
	}
	return setupFlaw{}
}
