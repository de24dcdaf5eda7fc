package overview

import "slices"

// A running guest is protected if it would come back automatically, as it was, after the loss of its host. IfLost holds the
// leader's prediction of that loss, and IfLost.Protection is the only function that derives the word "protected" from it.

// Flaw is what would be wrong with a failover, although a secondary would survive. IfLost explains the values. The empty value
// means that nothing would.
type Flaw string

// These flaws concern the guest's secondaries, or a second running instance of the guest.
const (
	FlawReplica          Flaw = "replica"
	FlawPlacement        Flaw = "placement"
	FlawCapacity         Flaw = "capacity"
	FlawRecoveryInstance Flaw = "recovery-instance"
)

// These flaws concern the setup of the guest, its hosts or the cluster. No resync or move removes them.
const (
	FlawDevice      Flaw = "device"
	FlawAddress     Flaw = "address"
	FlawLibvirtHook Flaw = "libvirt-hook"
	FlawHost        Flaw = "host"
	FlawOperator    Flaw = "operator"
	FlawTransient   Flaw = "transient"
)

// IsOfSetup reports whether only a change to the setup removes the flaw. The leader reports such a flaw only if the guest's
// secondaries have none.
func (f Flaw) IsOfSetup() bool {
	return slices.Contains([]Flaw{FlawDevice, FlawAddress, FlawLibvirtHook, FlawHost, FlawOperator, FlawTransient}, f)
}

// Protection returns the protection level of a running guest that is in a pair, and is neither syncing nor suspended.
func (i IfLost) Protection() ProtectionLevel {
	switch {
	case i.Flaw != "":
		return ProtectionLevelDegraded
	case i.Impact == ImpactRestarts, i.Impact == ImpactContinues, i.Impact == ImpactPromoted:
		return ProtectionLevelProtected
	case i.Impact == ImpactManual:
		return ProtectionLevelStandbyOnly
	}
	return ProtectionLevelDegraded
}

// IsReplicated reports whether the guest is protected, or is degraded only by its setup. Anything that waits for a guest's
// replicas must ask this, because a flaw of the setup would make it wait forever.
func (g *GuestStatus) IsReplicated() bool {
	return g.Protection == ProtectionLevelProtected || g.Protection == ProtectionLevelDegraded && g.IfLost.Flaw.IsOfSetup()
}

// WaitsForOperator reports whether the operator has chosen to confirm each failover. Such a choice degrades no guest. f may be nil.
func (f *FailoverTerms) WaitsForOperator() bool { return f != nil && f.Mode == "confirm" }
