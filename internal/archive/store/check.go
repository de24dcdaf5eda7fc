package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// This file detects corrupt files in the archive. Each restore point has a manifest, a JSON file with the SHA-256 of each of its other
// files. A file is identified by its suffix, the part of its name after the restore point's number. Damage is recorded in the manifest.
// A restore point is "listed" until it expires. After that, only the images that others use as backing files remain.

// These values replace the checksum of a file that is missing or unreadable.
const (
	missingSum    = "missing"
	unreadableSum = "unreadable"
)

// Check detects corruption by comparing the files of the guest's restore points with their checksums, and records the result in
// the manifests. It checks a restore point if interval has passed since its last check, or if its files were modified since.
func (g Guest) Check(ctx context.Context, now time.Time, interval time.Duration) error {
	inventory, err := g.readInventory()
	for _, m := range inventory.manifests {
		if len(m.Sums) == 0 {
			continue
		}
		checkedRecently := now.Sub(m.Checked).Abs() < interval
		if checkedRecently && !g.wasModified(*m, now) {
			continue
		}
		found := map[string]string{}
		for suffix := range m.Sums {
			if found[suffix], err = actualSum(ctx, g.File(m.Number, suffix)); err != nil {
				return err
			}
		}
		if err := g.recordSums(m.Number, found, now); err != nil {
			return err
		}
	}
	return err
}

// wasModified reports whether a file of a restore point was removed or modified since the last check, or has no known checksum. A
// check writes the manifest last, so the manifest's modification time serves as the time of the check.
func (g Guest) wasModified(m manifest, now time.Time) bool {
	checked, err := os.Stat(g.File(m.Number, string(m.state)))
	if err != nil {
		return false
	}
	for suffix, sum := range m.Sums {
		file, err := os.Stat(g.File(m.Number, suffix))
		if errors.Is(err, fs.ErrNotExist) && m.Damaged == "" && m.state == stateListed {
			return true
		}
		if err != nil {
			continue
		}
		// A modification time in the future is ignored, because it would trigger a check in every round.
		isNewer := file.ModTime().After(checked.ModTime()) && !file.ModTime().After(now)
		if isNewer || sum == unknownSum {
			return true
		}
	}
	return false
}

// recordSums compares the checksums in found with a restore point's manifest, and records any damage there. If found covers all
// files of the restore point, checkedAt is the time of the check, and earlier findings are cleared. Otherwise checkedAt must be
// zero.
func (g Guest) recordSums(point int, found map[string]string, checkedAt time.Time) error {
	return g.withChangeLock(func() error {
		m, err := g.readManifest(point)
		if err != nil || len(m.Sums) == 0 {
			return ignoreMissing(err)
		}
		if !checkedAt.IsZero() {
			m.Checked = checkedAt
			m.Damaged = ""
			m.Rotten = nil
		}
		for _, suffix := range slices.Sorted(maps.Keys(found)) {
			// An expired restore point may have lost files. The inventory detects whether another image needs them.
			if found[suffix] == missingSum && m.state != stateListed {
				continue
			}
			if suffix == PlainTPM && !m.has(PlainTPM) { // The file was encrypted during the check.
				continue
			}
			if damage := m.describeDamage(suffix, found[suffix]); damage != "" {
				m.Damaged = damage
				m.Rotten = append(m.Rotten, suffix)
			} else if m.Sums[suffix] == unknownSum {
				m.Sums[suffix] = found[suffix]
			}
		}
		return g.writeManifest(m)
	})
}

// describeDamage describes the damage to one of the restore point's files, given the file's actual checksum. It returns an empty string
// if the file is intact.
func (m manifest) describeDamage(suffix, sum string) string {
	if sum == missingSum || sum == unreadableSum {
		return fileName(m.Number, suffix) + " cannot be read"
	}
	if !m.accepts(suffix, sum) {
		return fileName(m.Number, suffix) + " has changed"
	}
	return ""
}

// ErrDamaged means that a restore point needs a file that does not match its checksum. Other restore points may still be
// intact.
var ErrDamaged = errors.New("the restore point is damaged")

// Verify compares all files that a restore point needs, including its backing files, with their checksums. It records damage in the
// manifest, so that the archive raises an alarm and stops using the affected restore points. The caller must have called Hold.
func (g Guest) Verify(ctx context.Context, p Point) error {
	files, err := g.neededFiles(p)
	if err != nil {
		return err
	}
	for _, file := range files {
		found, err := g.examineFile(ctx, file)
		if err != nil {
			return err
		}
		if damage := found.damage(); damage != "" {
			// The damage is reported even if the directory is read-only or full.
			_ = g.recordSums(found.owner.Number, map[string]string{found.suffix: found.sum}, time.Time{})
			return fmt.Errorf("%w: %s, which belongs to the restore point of %s", ErrDamaged, damage, found.owner.Taken.Local().Format(time.DateTime+" MST"))
		}
	}
	return nil
}

// neededFiles returns the paths of a restore point's files and of their backing files.
func (g Guest) neededFiles(p Point) (files []string, err error) {
	for _, suffix := range p.suffixes() {
		files = append(files, g.File(p.Number, suffix))
	}
	for _, disk := range p.Disks {
		chain, err := g.Chain(p.Number, disk)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		files = append(files, chain.Files[1:]...)
	}
	return files, nil
}

// checkFiles compares the given files with their checksums. It records the first damaged file in its manifest, and returns
// ErrDamaged.
func (g Guest) checkFiles(ctx context.Context, files []string) error {
	for _, file := range files {
		found, err := g.examineFile(ctx, file)
		if err != nil {
			return err
		}
		damage := found.damage()
		if damage != "" || found.owner.Sums[found.suffix] == unknownSum {
			if err := g.recordSums(found.owner.Number, map[string]string{found.suffix: found.sum}, time.Time{}); err != nil {
				return err
			}
		}
		if damage != "" {
			return fmt.Errorf("%w: %s", ErrDamaged, damage)
		}
	}
	return nil
}

// VerifyUnshared compares the files that chain has and other does not have with their checksums. It records damage as Verify does.
// The caller must have called Hold.
func (g Guest) VerifyUnshared(ctx context.Context, chain, other Chain) error {
	isShared := func(file string) bool { return slices.Contains(other.Files, file) }
	return g.checkFiles(ctx, slices.DeleteFunc(slices.Clone(chain.Files), isShared))
}

// Reexamined rechecks the files that the manifests list as damaged, and returns a Guest that ignores the records that are wrong
// for this directory. It changes no file. A second copy of the archive receives such records with the manifests, even if its
// own images are intact.
func (g Guest) Reexamined(ctx context.Context) (Guest, error) {
	inventory, err := g.readInventory()
	intact := map[int]bool{}
	for _, m := range inventory.manifests {
		intact[m.Number] = len(m.Rotten) > 0
		for _, suffix := range m.Rotten {
			sum, err := actualSum(ctx, g.File(m.Number, suffix))
			if err != nil {
				return g, err
			}
			intact[m.Number] = intact[m.Number] && m.describeDamage(suffix, sum) == ""
		}
	}
	g.knownIntact = intact
	return g, err
}

// finding is the actual checksum of a file, together with the manifest that the file belongs to.
type finding struct {
	owner       manifest
	suffix, sum string
}

func (f finding) damage() string { return f.owner.describeDamage(f.suffix, f.sum) }

// examineFile computes a file's checksum and reads its manifest, in that order. A merge writes the manifest before it replaces the
// image, so the opposite order could compare a new image with an old manifest and report false damage.
func (g Guest) examineFile(ctx context.Context, file string) (f finding, err error) {
	parts := numberedFile.FindStringSubmatch(filepath.Base(file))
	if parts == nil {
		return f, fmt.Errorf("%w: its manifest names the file %q", ErrDamaged, filepath.Base(file))
	}
	if f.sum, err = actualSum(ctx, file); err != nil {
		return f, err
	}
	number, _ := strconv.Atoi(parts[1]) // the pattern matches only digits
	f.owner, err = g.readManifest(number)
	f.owner.Number = number
	f.suffix = parts[2]
	return f, ignoreMissing(err)
}

// actualSum returns a file's checksum, or missingSum or unreadableSum.
func actualSum(ctx context.Context, file string) (string, error) {
	switch sum, err := sumOf(ctx, file); {
	case errors.Is(err, fs.ErrNotExist):
		return missingSum, nil
	case errors.Is(err, syscall.EIO):
		return unreadableSum, nil
	default:
		return sum, err
	}
}
