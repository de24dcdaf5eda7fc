package store

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
)

const (
	draftFile = "draft.json"
	// chainMax is the length of a backing chain at which the next restore point starts over without a backing file, because the
	// time that QEMU needs to open a chain grows faster than its length. A chain only gets this long if its merges keep
	// failing.
	chainMax = 300
)

// Draft is a guest's next restore point while it is being written. Its images are the only ones that receive data from a host,
// so a host cannot modify a completed restore point. The draft is stored, so an interrupted backup resumes where it stopped.
//
// A backup copies blocks from the guest's replica on Host in several passes, and then calls Publish. Mark identifies a moment
// from which that replica tracks its changes in a dirty bitmap, and Backlog lists the blocks that are still to be fetched.
//
// Invariant: while Mark is set, the draft differs from that replica only in the blocks of the Backlog and in the blocks that
// changed since Mark. Any code that could break this must call forgetMark, or later restore points would silently miss changes.
type Draft struct {
	guest Guest
	last  Point // the restore point on which the draft is based, or zero
	// isChecked is set once makeUsable has checked the passphrase and the images from earlier backup runs.
	isChecked bool

	Number  int       `json:"number"`
	Disks   []Disk    `json:"disks,omitempty"` // the disks that have a draft image
	Host    ft.HostID `json:"host,omitempty"`
	Mark    string    `json:"mark,omitempty"`
	Backlog backlog   `json:"backlog,omitempty"`
	// Fingerprints replaces Mark for read-only disks. It holds the fingerprint of each such disk's files, by disk name.
	Fingerprints map[string]string `json:"stamps,omitempty"`
	// DoneBytes is how much of the backlog was completed since the last restore point, or since Mark was lost.
	DoneBytes uint64 `json:"done_bytes,omitempty"`
	// Each backup also compares one section of every disk in full. Swept is the fraction of each disk that these comparisons
	// had covered at the time Compared.
	Swept    float64   `json:"swept,omitempty"`
	Compared time.Time `json:"compared,omitzero"`
	// Stalled is the time of Host's first failure since the last restore point, or since the last long pass that made progress.
	// It is zero if there was none.
	Stalled time.Time `json:"stalled,omitzero"`
	// BackingChecked is when CheckBacking last found no damage.
	BackingChecked time.Time `json:"backing_checked,omitzero"`
}

// Draft loads the guest's next restore point, in the state that earlier passes have left it. It starts a new draft if the
// stored one is unusable, and recovers from a crash during Publish.
func (g Guest) Draft() (*Draft, error) {
	if err := errors.Join(g.store.CheckFormat(), g.store.CheckSpace()); err != nil {
		return nil, err
	}
	if err := MakeDir(g.Dir); err != nil {
		return nil, err
	}
	inventory, err := g.Inventory()
	if err != nil {
		return nil, err
	}
	var last Point
	if points := inventory.Points(); len(points) > 0 {
		last = points[len(points)-1]
	}
	d := &Draft{}
	err = readJSON(filepath.Join(g.Dir, draftFile), d)
	// The service may have crashed after it published this draft, but before it saved the next one.
	wasPublished := d.Number == last.Number && len(d.Backlog) == 0
	if wasPublished {
		d.advancePast(last)
	}
	if err != nil || d.Number != inventory.lastNumber()+1 {
		d = &Draft{Number: inventory.lastNumber() + 1}
	}
	d.guest = g
	// Build on the newest restore point if possible. Otherwise discard the draft's images, unless none has a backing file.
	if last.Number == inventory.lastNumber() && g.canContinue(last) {
		d.last = last
	} else if len(d.Disks) == 0 || slices.ContainsFunc(d.Disks, func(disk Disk) bool { return disk.Backing != 0 }) {
		d.Disks = nil
		d.forgetMark()
	}
	return d, d.undoPublish(inventory)
}

// canContinue reports whether the next restore point may use the images of p as its backing files.
func (g Guest) canContinue(p Point) bool {
	return p.Damaged == "" && !slices.ContainsFunc(p.Disks, func(disk Disk) bool {
		chain, _ := g.Chain(p.Number, disk) // a broken chain already makes the restore point damaged
		return len(chain.Files) >= chainMax
	})
}

// undoPublish reverts an interrupted Publish, by renaming the images back and removing the other numbered files. It also adopts
// a draft of format version 1, whose images had their final names from the start.
func (d *Draft) undoPublish(inventory Inventory) error {
	g := d.guest
	if !slices.ContainsFunc(inventory.files, func(f *file) bool { return f.number == d.Number }) {
		return nil
	}
	return g.withChangeLock(func() error {
		for _, disk := range d.Disks {
			if err := ignoreMissing(rename(g.File(d.Number, imageSuffix(disk.Name)), d.file(disk))); err != nil {
				return err
			}
		}
		return g.removeWhere(func(name string) bool {
			return inventory.byName[name] != nil && inventory.byName[name].number == d.Number
		})
	})
}

// forgetMark discards the change tracking, so that the next pass compares all data.
func (d *Draft) forgetMark() {
	d.Mark = ""
	d.Fingerprints = nil
	d.Backlog = nil
	d.DoneBytes = 0
}

// advancePast resets the draft to be the successor of p, which must have been published with this draft's content.
func (d *Draft) advancePast(p Point) {
	d.Number = p.Number + 1
	d.Disks = nil
	d.DoneBytes = 0
	d.Stalled = time.Time{}
}

func (d *Draft) save() error { return writeJSON(filepath.Join(d.guest.Dir, draftFile), d) }

// Progress reports how much of the backup is done, and how much remains.
func (d *Draft) Progress() ft.PullProgress {
	return ft.PullProgress{Full: d.Backlog.isFull(), DoneBytes: d.DoneBytes, LeftBytes: d.Backlog.bytes()}
}

// Stall records that Host has failed, and returns the time since its first failure.
func (d *Draft) Stall(now time.Time) (time.Duration, error) {
	if !d.Stalled.IsZero() {
		return now.Sub(d.Stalled).Abs(), nil
	}
	d.Stalled = now
	return 0, d.save()
}

// Publish turns the draft into a restore point, and begins the next draft. The backlog must be empty. files holds the content
// of the restore point's other files, by file name suffix.
func (d *Draft) Publish(ctx context.Context, p Point, files map[string][]byte) (_ Point, err error) {
	p.Number = d.Number
	p.Disks = slices.Clone(d.Disks)
	p.Host = d.Host
	p.Checked = p.Taken
	p.Sums = map[string]string{}
	if err := d.holdIfSuspicious(ctx, &p); err != nil {
		return p, err
	}
	for _, disk := range p.Disks {
		if p.Sums[imageSuffix(disk.Name)], err = finalizeImage(ctx, d.file(disk)); err != nil {
			return p, err
		}
	}
	if err := d.guest.withChangeLock(func() error { return d.moveIntoPlace(ctx, p, files) }); err != nil {
		return p, err
	}
	d.last = p
	d.advancePast(p)
	_ = d.save() // if this fails, Guest.Draft detects that the draft was published
	return p, nil
}

// moveIntoPlace gives the draft's files their final names. It writes the manifest last, so that a crash never leaves a visible restore
// point with missing files.
func (d *Draft) moveIntoPlace(ctx context.Context, p Point, files map[string][]byte) (err error) {
	g := d.guest
	for suffix, content := range files {
		if err := atomicfile.Write(g.File(p.Number, suffix), content, 0o600); err != nil {
			return err
		}
		if p.Sums[suffix], err = sumOf(ctx, g.File(p.Number, suffix)); err != nil {
			return err
		}
	}
	for _, disk := range p.Disks {
		if err := rename(d.file(disk), g.File(p.Number, imageSuffix(disk.Name))); err != nil {
			return err
		}
	}
	return g.writeManifest(manifest{p, stateListed})
}
