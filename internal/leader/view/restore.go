package view

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// guestNeedingMetadata returns the guest of a pair if it has lost its metadata and the leader should restore them, and otherwise nil.
func guestNeedingMetadata(now time.Time, hosts []ft.HostView, record *reported.Record, instances []reported.Instance) *reported.Instance {
	if !record.Ownership.Spec.Protected {
		return nil
	}
	if s := reported.GuestWithoutMetadata(hosts, record, instances); s != nil && record.CanRestoreMetadata(now, s) {
		return s
	}
	return nil
}

// lostMetadataReason explains the status of a protected guest that has no metadata.
func lostMetadataReason(record *reported.Record, s *reported.Instance) ft.Reason {
	if record.Diskless {
		return reasons.MetadataLostAfterDiskFailure.With(s.Host.Host, s.Guest.Name)
	}
	if s.Guest.PairError != "" {
		return reasons.MetadataMalformed.With(s.Host.Host)
	}
	return reasons.MetadataBeingRewritten.With(s.Host.Host)
}
