package copystate

import (
	"maps"
	"slices"

	"ftagent/internal/ft"
)

// This file remembers which files a copy's images are, so that another file at the same path is never deleted or overwritten.

// ImageRecord identifies one image of a copy. The zero value means that there is no record, as for a copy that has not run since
// an upgrade.
type ImageRecord struct {
	// FileIdentity has the size and the modification time only while the copy has no process. They are then those that the
	// image had when the agent first found the copy stopped.
	ft.FileIdentity
	// Unverified is true if the file was only found at the image's path. The agent has neither created it nor seen it in use.
	Unverified bool `json:"unverified,omitempty"`
	// OfPrimary is true if the copy was the guest itself, whose images an administrator may replace.
	OfPrimary bool `json:"of_primary,omitempty"`
}

// SetLastImages stores LocalCopyState.LastImages in the background, if the guest is on this host.
func (s *Store) SetLastImages(uuid string, images []ft.LastImage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[uuid]; e != nil && e.state.isGuestItself() && !slices.Equal(images, e.state.LastImages) {
		e.state.LastImages = images
		e.unsaved = true
		s.changed.Raise()
	}
}

// isGuestItself reports whether the copy is the guest, and neither a replica nor stale.
func (c Copy) isGuestItself() bool {
	return c.Metadata != nil && c.Metadata.Role == ft.RolePrimary && !c.IsRetired()
}

// ChangeImageRecords calls change with the records of a guest's images, by path, and stores the result in the background.
// change must not block.
func (s *Store) ChangeImageRecords(uuid string, change func(map[string]ImageRecord)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[uuid]
	if e == nil || e.state.Metadata == nil {
		change(map[string]ImageRecord{}) // A host that has no copy keeps no records.
		return
	}
	records := map[string]ImageRecord{} // Callers of Of may still be reading the old map.
	maps.Copy(records, e.state.ImageRecords)
	change(records)
	if !maps.Equal(records, e.state.ImageRecords) {
		e.state.ImageRecords = records
		e.unsaved = true
		s.changed.Raise()
	}
}
