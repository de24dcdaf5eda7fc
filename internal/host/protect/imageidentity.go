package protect

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/copystate"
)

// This file decides whether the file at an image's path is still the one that a copy has used. The host records a file's identity
// when it creates the file, and whenever a process of the copy has it open. It compares the record before it touches the file.

// sighting is what the host sees of one image of a copy.
type sighting struct {
	file ft.FileIdentity
	// isActive means that the copy has a process, and isOpen that this process may have the file open.
	isActive, isOpen bool
	// isPrimary means that the copy is the guest itself, and isInSync that it is a replica that can take over.
	isPrimary, isInSync bool
	retired             time.Time   // when a failover made the copy stale, or zero
	atShutdown          ft.FileStat // the image according to the copy's shutdown record, or zero
}

// followImage compares an image with its record, and returns the next record and the finding. The invariant is that a record
// moves to another file only if the guest itself has chosen that file, or if the file is an unchanged copy of the recorded one.
func followImage(record copystate.ImageRecord, seen sighting) (copystate.ImageRecord, ft.ImageFinding) {
	isSameFile := record.ID == seen.file.ID
	isFirstSighting := record.ID == ""
	mayAdopt := isFirstSighting || isSameFile || seen.isPrimary
	wasSwitchedOver := record.OfPrimary && seen.isInSync
	switch {
	case seen.isOpen && mayAdopt, wasSwitchedOver:
		record = copystate.ImageRecord{FileIdentity: seen.file}
	case isFirstSighting:
		record = copystate.ImageRecord{FileIdentity: seen.file, Unverified: true}
	case !isSameFile && !seen.isMoved(record):
		return record, ft.ImageReplaced
	}
	record.ID = seen.file.ID
	record.Created = 0
	record.OfPrimary = seen.isPrimary
	switch {
	case seen.isActive:
		record.Bytes, record.Modified = 0, 0
	case seen.isPrimary, record.Modified == 0: // An administrator or a rollback may write to a guest that is shut off.
		record.Bytes, record.Modified = seen.file.Bytes, seen.file.Modified
	}
	return record, seen.findingFor(record)
}

// isMoved reports whether the file has the size and the modification time of the recorded one, as after cp -a to a new disk.
func (s sighting) isMoved(record copystate.ImageRecord) bool {
	matches := func(bytes, modified int64) bool {
		return modified != 0 && modified == s.file.Modified && bytes == s.file.Bytes
	}
	return matches(record.Bytes, record.Modified) || matches(s.atShutdown.Bytes, s.atShutdown.Modified)
}

// findingFor judges a file that has the identity in its record.
func (s sighting) findingFor(record copystate.ImageRecord) ft.ImageFinding {
	isNewerThanCopy := !s.retired.IsZero() && min(s.file.Created, s.file.Modified) > s.retired.UnixNano()
	// Writes do not shrink an image, but cp and qemu-img create truncate an existing file. A power failure can shrink it too,
	// and must not cost a guest its current replica.
	wasTruncated := s.file.Bytes < record.Bytes && !s.isInSync
	switch {
	case record.Unverified && isNewerThanCopy, wasTruncated:
		return ft.ImageReplaced
	case record.Modified != 0 && record.Modified != s.file.Modified:
		return ft.ImageModified
	case record.Unverified:
		return ft.ImageUnverified
	}
	return ft.ImageOwn
}

// identify updates the record of one image of the copy g, and returns the finding. exists is false if there is certainly no such
// file. It does not look at other guests.
func (h *Secondaries) identify(ctx context.Context, g ft.Guest, image string) (finding ft.ImageFinding, exists bool) {
	file, err := h.Hypervisor.FileIdentity(ctx, image)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ft.ImageOwn, false
	case err != nil:
		return ft.ImageUnverified, true
	}
	state := h.Gate.CopyStates.Of(g.UUID)
	isBarred := state.Bars(g.Pair)
	seen := sighting{
		file: file, isActive: g.State.Active(), isOpen: g.State.Active(), retired: state.Retired,
		isPrimary: g.Pair.Role == ft.RolePrimary && !isBarred,
		isInSync:  g.Pair.Role == ft.RoleSecondary && g.Pair.State().Synced() && !g.Pair.State().Outdated(),
	}
	if record := state.ImageRecords[image]; record.ID != file.ID || record.Unverified {
		seen.isOpen = seen.isActive && h.mayBeOpen(ctx, image)
		if h.StatAtShutdown != nil {
			seen.atShutdown = h.StatAtShutdown(g, image)
		}
	}
	h.Gate.CopyStates.ChangeImageRecords(g.UUID, func(records map[string]copystate.ImageRecord) {
		records[image], finding = followImage(records[image], seen)
	})
	return finding, true
}

// mayBeOpen reports whether a QEMU may have a file open. A file that has replaced an open image is not open.
func (h *Secondaries) mayBeOpen(ctx context.Context, image string) bool {
	state, err := h.Hypervisor.FileState(ctx, image)
	return err == nil && state == ft.FileExists
}

// IsReplaced reports whether another file has taken the path of an image of the copy g.
func (h *Secondaries) IsReplaced(ctx context.Context, g ft.Guest, image string) bool {
	finding, _ := h.identify(ctx, g, image)
	return finding == ft.ImageReplaced
}

// RecordCreated records the identities of images that were just created for a secondary.
func (h *Secondaries) RecordCreated(ctx context.Context, uuid string, created []Image) {
	for _, image := range created {
		file, err := h.Hypervisor.FileIdentity(ctx, image.Path)
		if err != nil || image.Overlay {
			h.forgetImage(uuid, image.Path)
			continue
		}
		h.Gate.CopyStates.ChangeImageRecords(uuid, func(records map[string]copystate.ImageRecord) {
			records[image.Path] = copystate.ImageRecord{FileIdentity: ft.FileIdentity{ID: file.ID}}
		})
	}
}

func (h *Secondaries) forgetImage(uuid, image string) {
	h.Gate.CopyStates.ChangeImageRecords(uuid, func(records map[string]copystate.ImageRecord) { delete(records, image) })
}
