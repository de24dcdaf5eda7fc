package store

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Inventory is a snapshot of the files in a guest's directory on the archive. Each restore point has a manifest, which is a
// JSON file with its description and checksums, and one qcow2 image for each disk, which may be backed by an image of an
// earlier restore point. A restore point is "listed" until it expires. The inventory links each image to its backing file, and
// passes damage on to the images above it.
type Inventory struct {
	manifests []*manifest // sorted by number
	files     []*file     // sorted by number
	byName    map[string]*file
}

// file is a file that belongs to a restore point. Its name is the restore point's number followed by suffix.
type file struct {
	number    int
	suffix    string
	owner     *manifest // the restore point's manifest, or nil if there is none
	usedBytes uint64    // disk space used, in bytes

	// The remaining fields are set only for images.
	header
	parent *file  // the backing file, or nil if there is none or it is missing
	damage string // what is wrong with the image or its backing files, or empty
}

func (f *file) name() string { return fileName(f.number, f.suffix) }

func (f *file) isImage() bool { return strings.HasSuffix(f.suffix, ".qcow2") }

func (f *file) isListed() bool { return f.owner != nil && f.owner.state == stateListed }

// disk returns the manifest's entry for an image, or nil if there is none.
func (f *file) disk() *Disk {
	if f.owner == nil {
		return nil
	}
	return diskNamed(f.owner.Disks, strings.TrimSuffix(f.suffix[1:], ".qcow2"))
}

// numberedFile matches the name of a restore point's file. Its groups are the number and the suffix.
var numberedFile = regexp.MustCompile(`^([0-9]{8,10})(-[a-z]+\.qcow2|\.(?:json|base|expired|(?:xml|original|tpm)(?:\.enc)?))$`)

// Inventory reads all manifests and the headers of all images. It first reads without a lock. If that finds damage, it reads
// again under the lock, because a concurrent change can make a file seem missing.
func (g Guest) Inventory() (Inventory, error) {
	v, err := g.readInventory()
	if err != nil || !slices.ContainsFunc(v.Points(), func(p Point) bool { return p.Damaged != "" }) {
		return v, err
	}
	// Locking fails in a read-only directory, which needs no lock.
	if release, err := lock(filepath.Join(g.Dir, changeLock), syscall.LOCK_SH); err == nil {
		defer release()
	}
	return g.readInventory()
}

func (g Guest) readInventory() (Inventory, error) {
	v := Inventory{byName: map[string]*file{}}
	entries, err := os.ReadDir(g.Dir)
	if err != nil {
		return v, ignoreMissing(err)
	}
	for _, e := range entries {
		if parts := numberedFile.FindStringSubmatch(e.Name()); parts != nil {
			number, _ := strconv.Atoi(parts[1]) // the pattern matches only digits
			if err := ignoreMissing(v.add(g, &file{number: number, suffix: parts[2]})); err != nil {
				return Inventory{}, err
			}
		}
	}
	return v, nil
}

// add adds a file to the inventory, and reads the manifest of its restore point if necessary. Files must be added in the order
// of their numbers.
func (v *Inventory) add(g Guest, f *file) error {
	if v.lastNumber() != f.number {
		m, err := g.readManifest(f.number)
		if err == nil {
			v.manifests = append(v.manifests, &m)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(v.manifests) > 0 && v.lastNumber() == f.number {
		f.owner = v.manifests[len(v.manifests)-1]
	}
	f.usedBytes = spaceOf(g.File(f.number, f.suffix))
	if f.isImage() {
		if err := v.linkImage(g, f); err != nil {
			return err
		}
	}
	v.files = append(v.files, f)
	v.byName[f.name()] = f
	return nil
}

// linkImage reads an image's header, finds its backing file, and records any damage to the image or its chain.
func (v *Inventory) linkImage(g Guest, f *file) (err error) {
	f.header, err = readHeader(g.File(f.number, f.suffix))
	if errors.Is(err, errNoImage) {
		f.damage = f.name() + " cannot be read"
	} else if err != nil {
		return err
	}
	f.parent = v.byName[f.backing]
	if f.parent != nil {
		f.damage = f.parent.damage
	} else if f.backing != "" {
		f.damage = f.backing + " is missing"
	}
	if f.owner == nil {
		return nil
	}
	if _, hasSum := f.owner.Sums[f.suffix]; !hasSum && f.disk() != nil {
		f.owner.Damaged = fileName(f.number, string(f.owner.state)) + " has changed"
	}
	f.damage = cmp.Or(f.owner.damageOf(f.suffix), f.damage)
	return nil
}

func spaceOf(file string) uint64 {
	var stat syscall.Stat_t
	_ = syscall.Stat(file, &stat) // a missing file uses no space
	return uint64(stat.Blocks) * 512
}

// lastNumber returns the number of the newest manifest, or 0 if there is none.
func (v Inventory) lastNumber() int {
	if len(v.manifests) == 0 {
		return 0
	}
	return v.manifests[len(v.manifests)-1].Number
}

// Points returns the listed restore points, oldest first. A restore point is marked as damaged if any file that it needs is
// damaged or missing.
func (v Inventory) Points() (all []Point) {
	for _, m := range v.manifests {
		if m.state != stateListed {
			continue
		}
		p := m.Point
		for _, suffix := range p.suffixes() {
			if f := v.byName[fileName(p.Number, suffix)]; f != nil {
				p.Damaged = cmp.Or(p.Damaged, f.damage)
			} else {
				p.Damaged = cmp.Or(p.Damaged, fileName(p.Number, suffix)+" is missing")
			}
		}
		all = append(all, p)
	}
	return all
}

// Points returns the guest's listed restore points, oldest first.
func (g Guest) Points() ([]Point, error) {
	v, err := g.Inventory()
	return v.Points(), err
}

// Bytes returns, by number, the disk space that each listed restore point uses in addition to the earlier ones. It includes the
// remaining images of the expired restore points directly before it.
func (v Inventory) Bytes() map[int]uint64 {
	all := map[int]uint64{}
	next := 0 // the number of the nearest listed restore point at or after f
	for _, f := range slices.Backward(v.files) {
		if f.isListed() {
			next = f.number
		}
		if next != 0 && !slices.Contains(states, state(f.suffix)) {
			all[next] += f.usedBytes
		}
	}
	return all
}
