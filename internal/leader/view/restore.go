package view

import (
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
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
func lostMetadataReason(record *reported.Record, s *reported.Instance) string {
	if record.Diskless {
		return fmt.Sprintf("it has lost ftagent's metadata, and its images have been stale since a disk failed. Stop it on %[1]s, and run ftctl failover %[2]s --force", s.Host.Host, text.Shell(s.Guest.Name))
	}
	if s.Guest.PairError != "" {
		return fmt.Sprintf("ftagent's metadata in its guest on %s is malformed", s.Host.Host)
	}
	return fmt.Sprintf("its guest on %s has lost ftagent's metadata; the leader is rewriting it", s.Host.Host)
}
