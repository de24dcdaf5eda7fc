package qemusim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ftagent/internal/ft"
)

// This file simulates what tells the files at one path apart, and which guests depend on a file.

// FileIdentity returns the identity of an image, which changes whenever another file gets its path.
func (h *Host) FileIdentity(ctx context.Context, file string) (ft.FileIdentity, error) {
	stat, err := h.Stat(ctx, file)
	if errors.Is(err, fs.ErrPermission) {
		return ft.FileIdentity{}, err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if !h.Images[file] {
		return ft.FileIdentity{}, fs.ErrNotExist
	}
	return ft.FileIdentity{ID: fmt.Sprint(h.creations[file], h.Replaced[file]), Bytes: stat.Bytes, Modified: stat.Modified}, nil
}

// ReplaceImage deletes an image that no process has open, and puts an unrelated file at its path. The world must be locked.
func (h *Host) ReplaceImage(image string) {
	h.creations[image]++
	h.Images[image] = true
	for _, uuid := range sorted(h.domains) {
		if slices.ContainsFunc(h.domains[uuid].Definition().Disks, func(disk ft.DiskSpec) bool { return disk.Image == image }) {
			h.ChangeImages(uuid)
		}
	}
}

// UsesByOtherGuests reports which of the images a guest other than uuid has as a disk, a medium or a backing file.
func (h *Host) UsesByOtherGuests(ctx context.Context, uuid string, images []string) (ft.ImageUses, error) {
	uses := ft.ImageUses{Users: map[string]string{}}
	err := h.files(ctx, func() {
		for _, other := range sorted(h.domains) {
			d := h.domains[other]
			for _, file := range slices.Concat(h.filesOf(d.Live), h.filesOf(d.Config)) {
				if other != uuid && slices.Contains(images, file) {
					uses.Users[file] = d.Definition().Name
				}
			}
		}
	})
	return uses, err
}

// filesOf returns the files that a definition, which may be nil, depends on. The world must be locked.
func (h *Host) filesOf(def *Definition) (files []string) {
	if def == nil {
		return nil
	}
	for _, disk := range def.Disks {
		for file := disk.Image; file != ""; file = h.Backing[file] {
			files = append(files, file)
		}
	}
	for _, medium := range def.Media {
		files = append(files, medium.Path)
	}
	return files
}
