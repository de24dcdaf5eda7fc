package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// A guest that was booted from a restore point has a directory below restoredDir. Two files in it pin the restore point and the
// images that the guest needs, so that they do not expire. QEMU's own locks would protect the images only while the guest runs.
const (
	restoredDir  = "restored"
	pinnedPoint  = "point"
	pinnedImages = "images" // format version 1 has no such file
)

// RestoredDir returns the directory for the files of the named guest that is booted from a restore point.
func (g Guest) RestoredDir(name string) string { return filepath.Join(g.Dir, restoredDir, name) }

// Booted returns the names of the guests that have a RestoredDir.
func (g Guest) Booted() (names []string) {
	entries, _ := os.ReadDir(filepath.Join(g.Dir, restoredDir)) // the directory usually does not exist
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// Pin protects a restore point and the given images from deletion, until the RestoredDir with this name is removed. The caller
// must have called Hold.
func (g Guest) Pin(name string, point int, images []string) error {
	names := []string{}
	for _, file := range images {
		names = append(names, filepath.Base(file))
	}
	if err := writeJSON(filepath.Join(g.RestoredDir(name), pinnedImages), names); err != nil {
		return err
	}
	return writeJSON(filepath.Join(g.RestoredDir(name), pinnedPoint), point)
}

// Pinned returns the number of the restore point from which the named guest was booted.
func (g Guest) Pinned(name string) (point int, err error) {
	err = readJSON(filepath.Join(g.RestoredDir(name), pinnedPoint), &point)
	return point, err
}

const (
	// restorePinFile records the restore point that the cluster last requested for a restore. That restore point does not
	// expire for restorePinDuration.
	restorePinFile     = "lent.json"
	restorePinDuration = 3 * 24 * time.Hour
	// copyPinFile is the same for a copy or a rehearsal, which must not release the restore point of an unfinished rollback.
	copyPinFile = "lent-for-copy.json"
)

type restorePin struct {
	Point int       `json:"point"`
	At    time.Time `json:"at"`
}

// PinForRestore protects a restore point from expiring between the steps of a restore into the cluster. It replaces any earlier
// such protection. The caller must have called Hold.
func (g Guest) PinForRestore(point int) error {
	return writeJSON(filepath.Join(g.Dir, restorePinFile), restorePin{point, time.Now()})
}

// PinForCopy is like PinForRestore, for a restore that leaves the original guest alone.
func (g Guest) PinForCopy(point int) error {
	return writeJSON(filepath.Join(g.Dir, copyPinFile), restorePin{point, time.Now()})
}

// pinnedIn returns the restore point that the named pin file protects now, or 0.
func (g Guest) pinnedIn(file string) int {
	var pin restorePin
	if readJSON(filepath.Join(g.Dir, file), &pin) != nil || time.Since(pin.At).Abs() >= restorePinDuration {
		return 0
	}
	return pin.Point
}

// pins lists the restore points and images that must not expire, because booted guests or a restore need them.
type pins struct {
	points []int
	images []string
	upTo   int // all restore points up to this number are pinned, for pins of format version 1
}

func (p pins) hasPoint(point int) bool { return point <= p.upTo || slices.Contains(p.points, point) }

// withoutPinned removes the pinned restore points from a list of expired ones. It modifies the list.
func (p pins) withoutPinned(expired []int) []int { return slices.DeleteFunc(expired, p.hasPoint) }

func (g Guest) pins() (all pins, err error) {
	for _, file := range []string{restorePinFile, copyPinFile} {
		if point := g.pinnedIn(file); point != 0 {
			all.points = append(all.points, point)
		}
	}
	entries, err := os.ReadDir(filepath.Join(g.Dir, restoredDir))
	for _, e := range entries {
		var point int
		var images []string
		if err := errors.Join(
			ignoreMissing(readJSON(filepath.Join(g.RestoredDir(e.Name()), pinnedPoint), &point)),
			ignoreMissing(readJSON(filepath.Join(g.RestoredDir(e.Name()), pinnedImages), &images)),
		); err != nil {
			return all, err
		}
		all.points = append(all.points, point)
		all.images = append(all.images, images...)
		if images == nil {
			all.upTo = max(all.upTo, point)
		}
	}
	return all, ignoreMissing(err)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
