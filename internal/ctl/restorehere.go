package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/ctl/exit"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// restoreKeepsFree is the room that a restore leaves for its guest's first writes. It may take the rest of what pulls keep free.
const restoreKeepsFree ft.MiB = 256

// restoreAnswer is `ftctl restore -o json`.
type restoreAnswer struct {
	Version int             `json:"version"`
	Guests  []restoredGuest `json:"guests"` // in the order of their starts; empty with the keys below
	// With `--all`, the guests that are not started, because they had been stopped individually.
	LeftOff []string `json:"left_off,omitempty"`
	// With `--in-place`, `--home` or `--cancel`, the outcome for each guest. In a dry run it has no stage.
	Restores []ft.RestoreProgress `json:"restores,omitempty"`
	Removed  string               `json:"removed,omitempty"` // with `--remove`, the name of the restored guest
	File     string               `json:"file,omitempty"`    // with `--file`, the path of what was written
	Listing  []string             `json:"listing,omitempty"` // with `--list`, the lines of `ls -la`
	// With `--file` or `--list`, a sentence for each file system below the path that cannot be mounted, and is left out.
	Warnings []string `json:"warnings,omitempty"`
}

// restoredGuest is the outcome for one guest.
type restoredGuest struct {
	Guest string    `json:"guest"` // the original's name
	Point int       `json:"point"` // the number of the point
	Taken time.Time `json:"taken"` // its time
	restore.Restored
	Error string `json:"error,omitempty"` // why it is not restored; left out: it is
}

// candidates returns the points of a held guest among which --at chooses.
func (r *restoring) candidates(h restore.History) ([]store.Point, error) {
	points, err := h.Guest.Points()
	if err != nil || r.number == 0 {
		return points, err
	}
	return r.numbered(h.Name, points)
}

// numbered returns the one point that --at names by its number.
func (r *restoring) numbered(guest string, points []store.Point) ([]store.Point, error) {
	i := slices.IndexFunc(points, func(p store.Point) bool { return p.Number == r.number })
	if i < 0 {
		return nil, exit.New(exit.Usage, fmt.Sprintf("%s has no point %d", guest, r.number), "ftctl points GUEST lists them")
	}
	if points[i].Damaged != "" {
		return nil, exit.New(exit.Failed, fmt.Sprintf("point %d is damaged, because %s", r.number, points[i].Damaged), "ftctl points GUEST lists the others")
	}
	return points[i : i+1], nil
}

// onArchive makes guests, images or files of points on this machine.
func (r *restoring) onArchive(ctx context.Context, args []string) error {
	histories, err := r.historiesOf(ctx, r.site, args)
	if err != nil {
		return err
	}
	var requests []restore.Request
	for _, h := range histories {
		release, err := h.Guest.Hold()
		if err != nil {
			return err
		}
		defer release()
		if h.Points, err = r.candidates(h); err != nil {
			return err
		}
		point, found := restore.At(h.Points, r.moment)
		switch {
		case r.all && h.WasRetiredAt(r.moment):
			r.Warn("%s is left out, because the cluster had stopped offering it; to restore it: ftctl restore %s", h.Name, h.Guest.UUID)
		case found:
			r.explainChoice(h, point, r.moment)
			name := definition.RestoredName(cmp.Or(r.as, point.Guest))
			requests = append(requests, restore.Request{
				Guest: h.Guest, Point: point, Name: name, Networks: r.networks, BootFiles: r.site.BootFiles, OriginalFormat: r.originalFormat,
			})
		case r.all:
			r.Warn("%s is left out, because each of its points is newer than that, or damaged", h.Name)
		}
	}
	if len(requests) == 0 {
		return exit.New(exit.Usage, "each point is newer than that, or damaged", "ftctl points lists them")
	}
	if r.file != "" || r.list != "" {
		return r.readFiles(ctx, requests[0])
	}
	answer := restoreAnswer{Version: 1, Guests: []restoredGuest{}}
	if r.all && r.to == "" {
		requests, answer.LeftOff = r.selectForBoot(requests)
	}
	if len(requests) == 0 {
		return r.Result(answer, "No guest is started.")
	}
	if err := r.checkNetwork(ctx, requests); err != nil {
		return err
	}
	return r.restoreAll(ctx, requests, answer)
}

// explainChoice warns if the chosen point may not be the one that the owner expects.
func (r *restoring) explainChoice(h restore.History, chosen store.Point, at time.Time) {
	if damaged := restore.DamagedAfter(h.Points, chosen, at); damaged > 0 {
		r.Warn("%s: point %d is taken, because damaged files rule out %s after it", h.Name, chosen.Number, phrase.Count(damaged, "point"))
	}
	if other, _ := restore.Closest(h.Points, at); !at.IsZero() && other.Number != chosen.Number {
		r.Warn("the clock was set back before point %d of %s, which may be newer than it says; for the earlier point %d, use --at '%s'",
			chosen.Number, h.Name, other.Number, other.Taken.Local().Format(time.DateTime))
	}
}

func (r *restoring) restoreAll(ctx context.Context, requests []restore.Request, answer restoreAnswer) error {
	failed := false
	starting := map[string]restore.Restored{} // by pair
	for _, request := range slices.Concat(restore.Rounds(requests)...) {
		r.awaitGuests(ctx, request.Point.Start, starting)
		guest, err := r.restoreOne(ctx, request, requests)
		outcome := restoredGuest{Guest: request.Point.Guest, Point: request.Point.Number, Taken: request.Point.Taken, Restored: guest}
		switch {
		case errors.Is(err, restore.ErrExists) && !r.all:
			return exit.New(exit.Refused, err.Error(), "choose another name with --as")
		case errors.Is(err, store.ErrDamaged) && !r.all:
			return exit.New(exit.Failed, err.Error(), "choose an earlier point with --at; ftctl points lists them")
		case err != nil && (!r.all || ctx.Err() != nil):
			return err
		case err != nil:
			outcome.Error, failed = err.Error(), true
		case r.to == "" && !r.dry:
			starting[request.Point.Pair] = guest
		}
		if err == nil {
			r.noteChange()
		}
		answer.Guests = append(answer.Guests, outcome)
	}
	if err := r.Print(answer, func(p *ui.Page) { r.show(p, answer.Guests) }); err != nil || !failed {
		return err
	}
	return exit.Silent(exit.Failed)
}

// awaitGuests waits once for each guest that another starts after.
func (r *restoring) awaitGuests(ctx context.Context, order ft.StartOrder, starting map[string]restore.Restored) {
	for _, pair := range order.After {
		guest, is := starting[pair]
		if !is {
			continue
		}
		delete(starting, pair)
		r.Say("Waiting for %s to come up.", guest.Name)
		if _, err := guest.Await(ctx, r.site.BootWait); err != nil {
			r.Warn("%s is not up (%v)", guest.Name, err)
		}
	}
}

func (r *restoring) restoreOne(ctx context.Context, request restore.Request, all []restore.Request) (restore.Restored, error) {
	dir := request.Guest.RestoredDir(request.Name)
	if r.to != "" {
		dir = filepath.Join(r.to, request.Name)
	}
	switch {
	case request.HasSuccessor(all, time.Now()):
		return restore.Restored{}, fmt.Errorf("another guest with its name has a newer point; to get both: ftctl restore %s --as NAME", request.Guest.UUID)
	case r.dry:
		return restore.Restored{Name: request.Name, Dir: dir}, restore.CheckUnused(dir)
	case r.to != "":
		return restore.Export(ctx, request, dir)
	}
	request.Copying = func(disk string, bytes uint64) {
		r.Say("Copying %v of disk %s of %s first, because the point has more files than this libvirt opens.", ft.MiB(bytes>>20+1), disk, request.Point.Guest)
	}
	return restore.Boot(ctx, request)
}

func (r *restoring) show(p *ui.Page, guests []restoredGuest) {
	for _, g := range guests {
		point := fmt.Sprintf("%s of %s", g.Guest, g.Taken.Local().Format(time.DateTime))
		switch {
		case g.Error != "":
			p.Linef("%s is not restored: %s", point, g.Error)
		case r.dry:
			p.Linef("%s would be restored as %s", point, g.Name)
		case r.to != "":
			p.Linef("%s is written to %s", point, g.Dir)
			for _, image := range g.Images {
				p.Linef("  %s", describeImage(image))
			}
		default:
			p.Linef("%s runs as %s\n  It writes to %s\n  It holds its point until ftctl restore %s --remove", point, g.Name, g.Dir, text.Shell(g.Name))
		}
		for _, note := range g.Notes {
			p.Linef("  %s", note)
		}
	}
	if r.dry {
		p.Linef(ui.DryRun)
	}
}

func describeImage(image restore.Image) string {
	says := filepath.Base(image.File) + " is a " + image.Format + " image"
	if image.Encrypted {
		says += " under the archive's passphrase"
	}
	if image.Format != image.OriginalFormat {
		says += ", but the original is " + image.OriginalFormat + "; to replace that file, export with --original-format"
	}
	return says
}
