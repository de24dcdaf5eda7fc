package status

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// A guest whose replicas are in sync may still not come back automatically and as it was, because of the way in which it, its
// hosts or the cluster are set up. This file finds such flaws. They change only the guest's status: the protection of its pair
// stays "protected", so the guest keeps its replicas and its failover, and holds up no plan, drain or maintenance.

// setupFlaw describes one flaw of a guest's setup. Its reason is empty if the guest does not have the flaw.
type setupFlaw struct {
	reason  string
	remedy  string
	command ft.Command // command is zero if no single command removes the flaw.
}

// judgeSetup returns the first flaw of the guest's setup with its remedy, and the reasons of all of them.
func (c *statusBuilder) judgeSetup() (first finding) {
	for _, found := range []struct {
		kind ft.Flaw
		setupFlaw
	}{
		{ft.FlawHost, c.hostFlaw()},
		{ft.FlawHost, c.differenceFlaw()},
		{ft.FlawDevice, c.deviceFlaw()},
		{ft.FlawOperator, c.operatorFlaw()},
		{ft.FlawAddress, c.addressFlaw()},
		{ft.FlawLibvirtHook, c.libvirtHookFlaw()},
		{ft.FlawTransient, c.transientFlaw()},
	} {
		if first.flaw == "" && found.reason != "" {
			first = finding{flaw: found.kind, remedy: found.remedy, command: found.command}
		}
		first.reason = leader.JoinReasons(first.reason, found.reason)
	}
	return first
}

// deviceFlaw says which device of the guest, or which data, a failover would not bring along.
func (c *statusBuilder) deviceFlaw() (f setupFlaw) {
	switch {
	case c.domain.Guest.Unfit != "":
		f.reason = c.domain.Guest.Unfit
		f.remedy = "remove or replace that part of its definition; until then, a failover may lose its data or fail to start the guest"
	case len(c.protection.LeftOut) > 0:
		f.reason = "a failover would leave out its " + ft.NameDisks(c.protection.LeftOut)
		f.remedy = "its replica is about to get the new definition; if this lasts, repeat virsh attach-disk with --config"
	}
	return f
}

// withUnfitDeviceBlamed puts an unsupported device first in the finding about a replica that is not ready, because the device may be
// the cause. The guest's owner would otherwise supply what the replica's host is missing, such as an empty file for an NVDIMM.
func (c *statusBuilder) withUnfitDeviceBlamed(f finding) finding {
	unfit := c.domain.Guest.Unfit
	if unfit == "" {
		return f
	}
	if !strings.Contains(f.reason, unfit) {
		f.reason = leader.JoinReasons(unfit, f.reason)
	}
	f.remedy = c.deviceFlaw().remedy
	f.correctsPair = true
	return f
}

// operatorFlaw says why the guest's failover would wait for a person. It is no flaw that the operator has chosen to confirm failovers.
func (c *statusBuilder) operatorFlaw() (f setupFlaw) {
	const setUpFencing = `set up a fence device and failover.fence; see "Fencing" in man 7 ftagent`
	guest, terms := &c.guestStatus, c.status.Failover
	if terms == nil || terms.WaitsForOperator() {
		return f
	}
	switch restored := assess.WhyNoAutomaticStart(&c.cluster.State.Ledger, guest.UUID); {
	case restored != "":
		f.reason, f.remedy = restored, "remove its recovery instance there"
	case !guest.IfLost.Confirm:
		return f
	case terms.Mode != "auto":
		f.reason, f.command.Line = "failover.mode is "+terms.Mode, "ftctl config set failover.mode auto"
		f.remedy = "turn automatic failovers on"
	case c.status.Paused():
		f.reason, f.command.Line = "the cluster is paused", "ftctl resume"
		f.remedy = "end the pause"
	case !c.pairStatus.Mechanism.IsMirroredOrCOLO():
		f.reason, f.remedy = "no fence device powers off a lost host", setUpFencing
	case reported.OnSharedStorage(c.domain.Guest):
		f.reason, f.remedy = fmt.Sprintf("it has shared disks and %s has no fence device", guest.Host), setUpFencing
	default:
		f.reason = fmt.Sprintf("%s has neither a watchdog nor a fence device", guest.Host)
		f.remedy = `set up one of them; see "Use a watchdog" in man 7 ftagent`
	}
	f.reason += ", so its failover would wait for an operator"
	return f
}

// transientFlaw says that the guest survives the loss of its host, but not that of its process. libvirt deletes a transient guest
// together with its process, so its host can neither report a crash nor end a hang.
func (c *statusBuilder) transientFlaw() (f setupFlaw) {
	if c.domain.Guest.Transient {
		f.reason = "it is transient, so it would stay down if its QEMU crashed or hung"
		f.remedy = fmt.Sprintf("run virsh define on %s with the XML file from which the guest was created", c.guestStatus.Host)
	}
	return f
}
