package overview

import (
	"cmp"
	"slices"

	"ftagent/internal/base/enum"
	"ftagent/internal/ft"
)

// Lost says which instances of a pair are known to be on dead hosts.
type Lost uint8

// The possible losses.
const (
	LostNothing Lost = iota
	LostPrimary
	LostSecondary
	LostBoth // no instance of the pair is seen running
)

var lostNames = enum.Names{"", "primary", "secondary", "both"}

func (l Lost) String() string { return lostNames.Text(int(l)) }

// MarshalText returns the same text as String.
func (l Lost) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText accepts the names of the losses.
func (l *Lost) UnmarshalText(b []byte) error { return enum.Parse(lostNames, "loss", b, l) }

// InstanceStatus is a primary or a secondary, with its fault domain at the policy's level.
type InstanceStatus struct {
	ft.Instance
	// The fault domain of the instance's host at the policy's level. It is empty if the host has no label at that level.
	FaultDomain ft.Domain `json:"fault_domain"`
}

// PairStatus is one pair in the output of `ftctl pairs`.
type PairStatus struct {
	Name      string          `json:"name"`      // the pair's name
	Mechanism ft.Mechanism    `json:"mechanism"` // how the primary and the secondary are kept in sync
	Primary   *InstanceStatus `json:"primary"`   // the instance that serves, or null if it was not seen on any host
	// Secondaries lists the instances that can take over, the best first. Copies of a PairStatus share the list, so replace it
	// instead of writing to it. pairStatusJSON has its JSON form.
	Secondaries []InstanceStatus `json:"-"`
	// The location of a mirrored guest that an administrator has stopped, if it can be copied and moved while shut off. Omitted
	// for other guests.
	Off *InstanceStatus `json:"off,omitempty"`
	// The libvirt name of a mirrored or COLO guest that is not running. If it is omitted, the name is in `primary` or
	// `secondary`.
	Defined string `json:"defined,omitempty"`
	// The pair's status. Only a `compliant` pair survives the loss of any one fault domain.
	Status ft.PairCompliance `json:"status"`
	// The reason for the status, or another problem, in a sentence. It is empty if there is none.
	Reason string `json:"reason"`
	// The hosts on which the guest or one of its replicas is, although its allowed hosts exclude them. Omitted if there are none.
	DisallowedHosts []ft.HostID `json:"disallowed_hosts,omitempty"`
	// Shorter forms of the reason. Omitted if there are none.
	Short *ShortReason `json:"short,omitempty"`
	Lost  Lost         `json:"lost,omitzero"` // which instance is on a dead host, if any
	// The `state` of the pair's guest if that is `down`, `paused` or `off`. Omitted otherwise.
	Stopped Service `json:"stopped,omitempty"`
	// How well a mirrored or COLO pair is currently protected. Omitted for other kinds of pairs, and with --from-dump.
	Protection *ft.PairProtection `json:"protection,omitempty"`
	// The replicas whose hosts would not have enough memory or vCPUs to start the guest after the loss of one fault domain.
	// Omitted if there are none.
	Shortages []ft.ReplicaShortage `json:"shortages,omitempty"`
	// Promotes says that the host of a replicated pair's secondary has a program to promote it.
	Promotes bool `json:"promotes,omitempty"`
	// How the secondary of a replicated pair is migrated. Omitted if the configuration of its host applies.
	Migration *ft.MigrationOptions `json:"migration,omitempty"`
	// Confirm is true if a mirrored guest is not failed over automatically, although `mode` of `failover` is `auto`. The guest
	// requires a watchdog or a fence device that its host does not have, so an operator must check that the host is powered
	// off.
	Confirm bool `json:"confirm,omitempty"`
	// What would be wrong with a failover of the running guest, as in `flaw` of `if_host_dies`. Omitted if nothing would.
	Flaw Flaw `json:"flaw,omitempty"`
	// Seconds from the loss of the guest's host until the guest can start elsewhere, for a guest on local disks whose writes go
	// through the relay. If it is omitted, the host's value applies.
	StartsAfterS float64 `json:"starts_after_s,omitempty"`
}

// ShortReason holds shorter forms of a pair's reason, for use in tables.
type ShortReason struct {
	Brief  string `json:"brief"`            // the reason without hosts and fault domains, such as `same rack`
	Common string `json:"common"`           // a wording common to all pairs with this problem, such as `both instances in one rack`
	Shared string `json:"shared,omitempty"` // the host or fault domain that contains both instances
}

// FirstSecondary returns the first of the pair's secondaries, or nil if it has none.
func (l *PairStatus) FirstSecondary() *InstanceStatus {
	first, _ := ft.SplitSecondaries(l.Secondaries)
	return first
}

// Suspended reports whether the pair is unprotected only because an operator has suspended its mirroring.
func (l *PairStatus) Suspended() bool {
	return l.Status == ft.PairUnprotected && l.Protection != nil && l.Protection.Suspended != nil
}

// Critical reports whether the pair needs an operator immediately: it has lost all instances, is in conflict, or is unprotected
// without being suspended.
func (l *PairStatus) Critical() bool {
	if l.Lost == LostBoth || l.Status == ft.PairConflict {
		return true
	}
	return l.Status == ft.PairUnprotected && !l.Suspended()
}

// Exposed reports whether the loss of the primary may stop the guest even though the pair is compliant, because its secondary
// is not ready to take over. It returns false while mirroring is suspended.
func (l *PairStatus) Exposed() bool {
	if l.Status != ft.PairCompliant || l.Protection == nil || l.Protection.Suspended != nil {
		return false
	}
	return !slices.Contains([]ft.Protection{ft.ProtectionUnknown, ft.ProtectionProtected, ft.ProtectionMoving}, l.Protection.State)
}

// Why returns the reason for a pair's status. For a mirrored or COLO pair that is not fully protected, it adds the state of the
// protection.
func (l *PairStatus) Why() string {
	protection := l.Protection
	if protection == nil || protection.State == ft.ProtectionProtected {
		return l.Reason
	}
	primaryUnknown := l.Primary == nil || l.Status == ft.PairUnknown
	if protection.State == ft.ProtectionUnknown && l.Reason != "" && primaryUnknown { // The protection would only repeat the reason.
		return l.Reason
	}
	text := protection.State.String()
	if protection.Reason != "" {
		text += ": " + protection.Reason
	}
	if !protection.Since.IsZero() {
		text += ", since " + ft.ZonedTime(protection.Since)
	}
	if l.Reason != "" && l.Status != ft.PairUnprotected {
		text = l.Reason + "; " + text
	}
	return text
}

// Disallows reports whether the guest, or one of its replicas, is on the given host although that host is not allowed.
func (p *PairStatus) Disallows(host ft.HostID) bool { return slices.Contains(p.DisallowedHosts, host) }

// Called returns the name that messages use for the pair. See ft.Pair.Called.
func (l *PairStatus) Called() string {
	return ft.DisplayName(l.Name, l.Mechanism.IsMirroredOrCOLO(), cmp.Or(l.Primary, &InstanceStatus{}).Domain, l.Defined, cmp.Or(l.FirstSecondary(), &InstanceStatus{}).Domain)
}

// UnmarshalJSON reads an unknown value, from a newer version, as LostNothing.
func (l *Lost) UnmarshalJSON(b []byte) error { return enum.Decode(lostNames, b, l, LostNothing) }

// MovablePrimary returns the location of a guest that can be moved, whether it is running or shut off. It returns nil for any
// other guest.
func (p *PairStatus) MovablePrimary() *InstanceStatus {
	if p.Off != nil {
		return p.Off
	}
	return p.Primary
}

// Verified returns the last verification if it is still relevant, and nil otherwise. An equal result for a replica on another
// host says nothing about the current replica. A difference always stays relevant, because the guest's own host may have caused
// it.
func (l *PairStatus) Verified() *ft.Verification {
	if l.Protection == nil {
		return nil
	}
	v := l.Protection.Verified
	if v.Void() {
		return nil
	}
	onVerifiedHost := func(replica InstanceStatus) bool { return replica.Host == v.Replica }
	if v.Differed() || len(l.Secondaries) == 0 || slices.ContainsFunc(l.Secondaries, onVerifiedHost) {
		return v
	}
	return nil
}
