package qemusim

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// files runs do with the world locked, if libvirt answers.
func (h *Host) files(ctx context.Context, do func()) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	do()
	return nil
}

// Snapshot switches the disks in a running guest's definitions to overlay images. It does not change QEMU's block graph.
func (h *Host) Snapshot(uuid, suffix string) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	d := h.domains[uuid]
	for _, def := range []*Definition{d.Config, d.Live} {
		def.Disks, def.Chain = slices.Clone(def.Disks), true
		for i := range def.Disks {
			def.Disks[i].Image += suffix
			h.Images[def.Disks[i].Image] = true
		}
	}
}

// FileState reports whether a file exists and is the one that QEMU has open.
func (h *Host) FileState(ctx context.Context, file string) (state ft.FileState, err error) {
	err = h.files(ctx, func() {
		if _, medium := h.Files[file]; !medium && !h.Images[file] {
			state = ft.FileMissing
		} else if h.Replaced[file] {
			state = ft.FileUnused
		}
	})
	return state, err
}

// ZFSHoleSearchWaits reports whether the host's images are on ZFS with default settings (Host.OnZFS).
func (h *Host) ZFSHoleSearchWaits() bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.OnZFS
}

// IsOnZFS reports whether the host's images are on ZFS (Host.OnZFS).
func (h *Host) IsOnZFS(context.Context, string) bool { return h.ZFSHoleSearchWaits() }

// IsGone reports whether a file does not exist.
func (h *Host) IsGone(ctx context.Context, file string) bool {
	state, err := h.FileState(ctx, file)
	return err == nil && state == ft.FileMissing
}

// CanUpgrade reports whether an image is in version 2 of qcow2.
func (h *Host) CanUpgrade(_ context.Context, image string) (bool, error) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.Version2[image], nil
}

// UpgradeImage converts an image to version 3 of qcow2.
func (h *Host) UpgradeImage(_ context.Context, image string) error {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	for _, d := range h.domains {
		if h.Version2[image] && d.QEMU != nil && slices.ContainsFunc(d.Live.Disks, func(k ft.DiskSpec) bool { return k.Image == image }) {
			d.QEMU.wrong("the header of " + image + " is written while QEMU has it open")
		}
	}
	delete(h.Version2, image)
	return nil
}

// PlaceNVRAM returns the definition unchanged, because simulated hosts never share UEFI variables.
func (*Host) PlaceNVRAM(_ context.Context, doc string, _ ft.HostID) (string, error) { return doc, nil }

// Retitle does nothing, because simulated guests have no titles.
func (*Host) Retitle(context.Context, string, string) error { return nil }

// Media returns the drives and read-only disks of a definition.
func (*Host) Media(doc string) ([]ft.Medium, error) {
	if !strings.Contains(doc, `"Media"`) { // skip parsing, because the simulator calls this often
		return nil, nil
	}
	d, err := Read(doc)
	return d.Media, err
}

// WithMedia returns a definition with these media.
func (*Host) WithMedia(doc string, media []ft.Medium) (string, error) {
	if len(media) == 0 {
		return doc, nil
	}
	d, err := Read(doc)
	d.Media = media
	return d.Doc(), err
}

// Large is the content of a medium that is too large to be copied.
const Large = "large"

func sumOf(content string) string {
	if content == "" || content == Large {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
}

// MediumSum returns the digest of a small medium.
func (h *Host) MediumSum(ctx context.Context, file string) (sum string, err error) {
	err = h.files(ctx, func() { sum = sumOf(h.Files[file]) })
	return sum, err
}

// ReadMedium returns a part of a medium.
func (h *Host) ReadMedium(ctx context.Context, file string, offset, length uint64) (part []byte, err error) {
	err = h.files(ctx, func() {
		all := h.Files[file]
		part = []byte(all[min(offset, uint64(len(all))):min(offset+length, uint64(len(all)))])
	})
	return part, err
}

// StoreMedium stores a medium, unless the host has it. It overwrites nothing.
func (h *Host) StoreMedium(ctx context.Context, file, sum string, content func() ([]byte, error)) (string, error) {
	has := false
	err := h.files(ctx, func() {
		if theirs, taken := h.Files[file]; taken && sumOf(theirs) != sum {
			file += ".other"
		}
		has = sumOf(h.Files[file]) == sum
	})
	if err != nil || has {
		return file, err
	}
	data, err := content()
	if err != nil {
		return "", err
	}
	return file, h.files(ctx, func() { h.Files[file], h.Fetched[file] = string(data), true })
}

// DeleteMedium deletes a medium that StoreMedium has stored.
func (h *Host) DeleteMedium(ctx context.Context, _, file string) error {
	return h.files(ctx, func() {
		if h.Fetched[file] {
			delete(h.Files, file)
			delete(h.Fetched, file)
		}
	})
}

// IsDamagedImage reports whether an image is in BadHeaders.
func (h *Host) IsDamagedImage(ctx context.Context, image, _ string) (bool, error) {
	if err := h.answers(ctx); err != nil {
		return false, err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.BadHeaders[image], nil
}

func (h *Host) hasBadHeader(d *Domain) bool {
	return d.Config != nil && slices.ContainsFunc(d.Config.Disks, func(k ft.DiskSpec) bool { return h.BadHeaders[k.Image] })
}
