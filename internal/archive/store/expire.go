package store

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// This file expires restore points in two steps. It first unlists a restore point by renaming its manifest, which changes its state from
// listed to expired. It then deletes the files that no other image needs as a backing file. A restore point is pinned, and does not
// expire, while a guest is booted from it or a restore is using it.

// Expiring returns the restore points that Expire would remove now.
func (g Guest) Expiring(retention Retention) ([]Point, error) {
	points, err := g.Points()
	if err != nil {
		return nil, err
	}
	pinned, err := g.pins()
	if err != nil {
		return nil, err
	}
	expired, err := g.expired(retention, points, pinned)
	return slices.DeleteFunc(points, func(p Point) bool { return !slices.Contains(expired, p.Number) }), err
}

// Expire unlists the expired restore points that are not pinned, and deletes the files that nothing needs any more. It copies
// no data, so it works on a full disk. It does nothing while a reader holds the restore points; see Hold.
func (g Guest) Expire(retention Retention) error {
	return g.unlessHeld(func() error {
		return g.withChangeLock(func() error { return g.expire(retention) })
	})
}

func (g Guest) expire(retention Retention) error {
	inventory, err := g.readInventory()
	if err != nil {
		return err
	}
	pinned, err := g.pins()
	if err := errors.Join(err, g.abandonMerges(inventory.manifests)); err != nil {
		return err
	}
	expiredNumbers, err := g.expired(retention, inventory.Points(), pinned)
	if err != nil {
		return err
	}
	for _, m := range inventory.manifests {
		if !slices.Contains(expiredNumbers, m.Number) {
			continue
		}
		if err := g.unlist(m); err != nil {
			return err
		}
		g.store.Log.Info().Str("uuid", g.UUID).Str("guest", m.Guest).Int("point", m.Number).Time("taken", m.Taken).Msg("restore point expired")
	}
	return g.remove(inventory.unneededFiles(pinned))
}

// remove deletes the named files in order.
func (g Guest) remove(names []string) error {
	if len(names) == 0 {
		return nil
	}
	// A merge may have been killed before its rename was durable. Without this sync, a power failure could bring back the old
	// image after its backing files were deleted.
	if err := syncPath(g.Dir); err != nil {
		return err
	}
	for _, name := range names {
		if err := ignoreMissing(os.Remove(filepath.Join(g.Dir, name))); err != nil {
			return err
		}
	}
	return nil
}

// unneededFiles returns the names of the files of expired restore points that can be deleted. Each image comes before its backing
// file, and the manifests come last, so that an interrupted deletion leaves no broken chain.
func (v Inventory) unneededFiles(pinned pins) (names []string) {
	needed := v.neededImages(pinned)
	hasFiles := map[int]bool{}
	lastBroken := v.lastBrokenLink(needed)
	for _, f := range slices.Backward(v.files) {
		if needed[f] || f.number < lastBroken {
			hasFiles[f.number] = true
			// The file belongs to an expired restore point, and is not its manifest.
		} else if f.owner != nil && f.owner.state == stateExpired && state(f.suffix) != stateExpired {
			names = append(names, f.name())
		}
	}
	for _, m := range v.manifests {
		if m.state == stateExpired && !hasFiles[m.Number] {
			names = append(names, fileName(m.Number, string(stateExpired)))
		}
	}
	return names
}

// lastBrokenLink returns the number of the last restore point at which a needed file is missing, or 0. No earlier file may be
// deleted, because the missing image may depend on it once it is restored from a second copy of the archive.
func (v Inventory) lastBrokenLink(needed map[*file]bool) (number int) {
	for _, f := range v.files {
		if needed[f] && f.backing != "" && f.parent == nil {
			number = f.number
		}
	}
	for _, m := range v.manifests {
		for suffix := range m.Sums {
			if m.state == stateListed && v.byName[fileName(m.Number, suffix)] == nil {
				number = max(number, m.Number)
			}
		}
	}
	return number
}

// neededImages returns the images that a listed restore point or a restored guest depends on, directly or as backing files.
func (v Inventory) neededImages(pinned pins) map[*file]bool {
	needed := map[*file]bool{}
	for _, f := range slices.Backward(v.files) {
		if !needed[f] && !f.isKept(pinned) {
			continue
		}
		needed[f] = true
		needed[f.parent] = true
		// Also keep the backing file that the manifest names. The image's header may be corrupt, and could be repaired from a
		// second copy.
		if disk := f.disk(); disk != nil {
			needed[v.byName[fileName(disk.Backing, f.suffix)]] = true
		}
	}
	return needed
}

// isKept reports whether f is an image that is listed or pinned, as opposed to one that is only needed as a backing file.
func (f *file) isKept(pinned pins) bool {
	if !f.isImage() {
		return false
	}
	return f.isListed() || pinned.hasPoint(f.number) || slices.Contains(pinned.images, f.name())
}
