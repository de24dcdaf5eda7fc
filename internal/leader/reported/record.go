package reported

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

// Record combines the ledger's two records of a protected guest: the failover record, which is stored under the pair's
// name, and the ownership record, which is stored under the guest's UUID. It points into the ledger, which must not be modified.
type Record struct {
	*ft.FailoverRecord
	Ownership ownership.Guest
}

// firstMetadataTimeout is how long after ftctl protect a host may still report the guest without metadata before they count as
// lost.
const firstMetadataTimeout = 15 * time.Second

// CanRestoreMetadata reports whether the ledger has the settings of a guest's metadata, and the guest should have them by now.
func (w *Record) CanRestoreMetadata(now time.Time, guest *Instance) bool {
	if w.LastKnown.Generation > 0 { // a leader has recorded the guest's state
		return w.LastKnown.Protected()
	}
	spec := w.Ownership.Spec
	return spec.Settings.Mechanism.IsMirroredOrCOLO() && now.Add(-guest.Host.Age).Sub(spec.Since).Abs() > firstMetadataTimeout
}

// Settings returns the pair's last known settings, or else those with which its protection began.
func (w *Record) Settings() ft.PairSettings {
	if w.LastKnown.Settings.Mechanism.IsMirroredOrCOLO() {
		return w.LastKnown.Settings
	}
	return w.Ownership.Spec.Settings
}

// OutdatedBy returns the earliest time at which a copy is known to have been outdated, or zero. The ledger keeps
// only the last few of these times.
func (w *Record) OutdatedBy(s Instance) time.Time {
	if at := w.CopyOutdatedAt(s); !at.IsZero() {
		return at
	}
	if len(w.Outdatings) > 0 && w.Outdated(s.Generation()) { // the time was dropped, so it is no later than the oldest time that is kept
		return w.Outdatings[0].At
	}
	return time.Time{}
}

// CopyOutdatedAt returns when a copy stopped being current, or the zero time if that is unknown.
//
// The generation of an old primary does not give that time. It belongs to the newest replica, which the guest may have dropped long
// before it left these disks. An old primary was current for as long as any replica that it lists, and until its failover began.
func (w *Record) CopyOutdatedAt(s Instance) time.Time {
	at := w.OutdatedAt(s.Generation())
	gotEveryWrite := s.Guest.Pair.WasPrimary() && s.Metadata().LocalDiskFailure == ""
	if !gotEveryWrite || !w.Outdated(s.Generation()) {
		return at
	}
	times := []time.Time{at}
	for _, replica := range s.SetMembers() {
		times = append(times, w.OutdatedAt(replica.Generation))
	}
	if f := w.Failover; f != nil && f.From == s.Host.Host && f.End() == ft.EndPromoted {
		times = append(times, f.At)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// ProtectionEnded reports whether an operator has ended the protection of the pair's guest.
func (w *Record) ProtectionEnded() bool {
	return w.Ownership.UUID != "" && !w.Ownership.Spec.Protected
}

// GuestWithoutMetadata returns the guest of a pair if its primary host reports it without metadata, and otherwise nil. A definition
// on any other host is not the guest.
func GuestWithoutMetadata(hosts []ft.HostView, record *Record, instances []Instance) *Instance {
	primaryHost, uuid := record.Host, record.UUID
	for _, s := range instances {
		if IsPrimary(s.Guest) && !s.IsSuperseded(record) {
			return nil
		}
		if record.Host == "" && s.Guest.Pair.Replication != nil && !s.StoredState().Outdated() {
			primaryHost, uuid = s.Guest.Pair.Replication.Peer.Host, s.Guest.UUID
		}
	}
	i := slices.IndexFunc(hosts, func(h ft.HostView) bool { return h.Host == primaryHost })
	if i < 0 || record.Replicated {
		return nil
	}
	if g := hosts[i].Guest(uuid); g != nil && g.Pair == nil && g.State != ft.GuestIncoming {
		return &Instance{&hosts[i], g}
	}
	return nil
}
