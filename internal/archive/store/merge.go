package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// This file executes merges. Each image of a restore point is a qcow2 file that is backed by the image of an earlier one. A merge shortens
// such a chain: it copies an image and some of its backing files into a new file with the same content, which then replaces the image.
// An image without a backing file is a root. tree.go decides which merges are due.

// mergePrefix, followed by the name of an image, names the temporary file that will replace that image.
const mergePrefix = "fold-"

// Merge executes a merge that DueMerges has returned. It first verifies the images that it reads, because the new image's
// checksum would otherwise hide their corruption.
//
// Merge does not call Hold, so restore points can expire while it runs. If that makes the merge unnecessary, it returns nil.
func (g Guest) Merge(ctx context.Context, merge Merge) error {
	// A small merge may use half of the reserved space, because on a full disk an expiry may free space only after such merges.
	if merge.Bytes < g.store.KeepFree/2 {
		g.store.KeepFree /= 2
	}
	file := filepath.Join(g.Dir, mergePrefix+merge.Image())
	err := g.writeMerge(ctx, merge, file)
	if _, _, recheckErr := g.upperFiles(merge); errors.Is(recheckErr, errMergeObsolete) {
		err = nil
	}
	return errors.Join(err, ignoreMissing(os.Remove(file)))
}

// errMergeObsolete means that a planned merge has become unnecessary.
var errMergeObsolete = errors.New("the image has expired, or has a new root")

// upperFiles returns the images that a merge combines, and the name of the new image's backing file, which is empty for a new
// root.
func (g Guest) upperFiles(merge Merge) (upper Chain, backing string, err error) {
	upper, err = g.Chain(merge.Point, merge.Disk)
	if errors.Is(err, fs.ErrNotExist) {
		return upper, "", errMergeObsolete
	}
	if err != nil || merge.Onto == 0 {
		return upper, "", err
	}
	backing = fileName(merge.Onto, imageSuffix(merge.Disk.Name))
	cut := slices.Index(upper.Files, filepath.Join(g.Dir, backing))
	if cut < 0 {
		return upper, "", errMergeObsolete
	}
	upper.Files = upper.Files[:cut]
	return upper, backing, nil
}

// writeMerge writes the merged image to file, and then replaces the old image with it.
func (g Guest) writeMerge(ctx context.Context, merge Merge, file string) error {
	upper, backing, err := g.upperFiles(merge)
	if err != nil {
		return err
	}
	if err := g.store.checkSpaceFor(min(merge.Bytes, merge.Disk.Bytes)); err != nil {
		return err
	}
	if err := g.checkFiles(ctx, upper.Files); err != nil {
		return err
	}
	blocks, err := g.store.planCopy(ctx, upper)
	if err != nil {
		return err
	}
	if err := blocks.write(ctx, file, backing); err != nil {
		return err
	}
	sum, err := finalizeImage(ctx, file)
	if err != nil {
		return err
	}
	return g.withChangeLock(func() error { return g.replaceImage(merge, file, sum) })
}

// replaceImage puts a merged image in the place of the old one. It first writes a manifest that accepts the checksums of both
// images, so a crash between the two steps causes no false damage and leaves the merge due.
func (g Guest) replaceImage(merge Merge, file, sum string) error {
	if _, _, err := g.upperFiles(merge); err != nil { // The caller holds changeLock, so no expiry can delete the new backing file after this check.
		return err
	}
	m, err := g.readManifest(merge.Point)
	if err != nil {
		return err
	}
	disk := diskNamed(m.Disks, merge.Disk.Name)
	suffix := imageSuffix(merge.Disk.Name)
	if disk == nil || m.Sums == nil {
		return fmt.Errorf("the manifest of restore point %d cannot be read", merge.Point)
	}
	m.Former = append(m.Former, m.Sums[suffix])
	m.Sums[suffix] = sum
	disk.Backing = merge.Onto
	if err := g.writeManifest(m); err != nil {
		return err
	}
	return rename(file, g.File(merge.Point, suffix))
}

func (s Store) checkSpaceFor(bytes uint64) error {
	space, err := s.Space()
	if err == nil && space < bytes {
		return fmt.Errorf("the copy needs %v of free space in %s", ft.MiB((s.KeepFree+bytes)>>20+1), s.Dir)
	}
	return err
}

func (s Store) removeUnfinishedMerges() error {
	guests, err := s.Guests()
	for _, g := range guests {
		if err := g.removeWhere(func(name string) bool { return strings.HasPrefix(name, mergePrefix) }); err != nil {
			s.Log.Warn().Err(err).Str("uuid", g.UUID).Msg("cannot remove an unfinished merge")
		}
	}
	return err
}

func (g Guest) removeWhere(unwanted func(name string) bool) error {
	entries, err := os.ReadDir(g.Dir)
	for _, e := range entries {
		if unwanted(e.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(g.Dir, e.Name())))
		}
	}
	return err
}

// Shorten returns a chain of maxFiles files that has the same content as the longer chain c. It combines the upper files of c
// into the new image file, and leaves the originals unchanged. It calls onCopy with the number of bytes before it starts to
// copy.
//
// The caller must have called Hold, and must remove file after an error.
func (g Guest) Shorten(ctx context.Context, c Chain, maxFiles int, file string, onCopy func(bytes uint64)) (Chain, error) {
	cut := len(c.Files) - maxFiles + 1
	blocks, err := g.store.planCopy(ctx, Chain{Files: c.Files[:cut], Passphrase: c.Passphrase})
	if err != nil {
		return c, err
	}
	if err := g.store.checkSpaceFor(blocks.data.Bytes()); err != nil {
		return c, err
	}
	onCopy(blocks.data.Bytes())
	c.Files = slices.Concat([]string{file}, c.Files[cut:])
	return c, blocks.write(ctx, file, c.Files[1])
}
