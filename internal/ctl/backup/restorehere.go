package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
)

// This file has the forms of "ftctl restore" that run on the archive, the backup server, and need no cluster. They boot a
// restore point there as a guest of its own (a recovery instance), or export its disk images.

// restoreKeepsFree is the disk space that a restore on the archive leaves free for the guest's first writes. A restore may use
// the rest of the reserve that backups keep free.
const restoreKeepsFree ft.MiB = 256

// restoreAnswer is `ftctl restore -o json`.
type restoreAnswer struct {
	Version int             `json:"version"`
	Guests  []restoredGuest `json:"guests"` // the restored guests, in their start order. Empty for the forms that use the keys below.
	// With `--all`, the guests that were not started, because they had been stopped individually.
	LeftOff []string `json:"left_off,omitempty"`
	// In the cluster, the outcome for each guest. In a dry run, it has no stage.
	Restores []ft.RestoreProgress `json:"restores,omitempty"`
	Removed  string               `json:"removed,omitempty"` // with `--remove`, the names of what was removed, separated by spaces
	File     string               `json:"file,omitempty"`    // with `--file`, the path of the file that was written
	Listing  []string             `json:"listing,omitempty"` // with `--list`, the lines of `ls -la`
	// With `--isolated`, the result of each guest. Left out in a dry run.
	Rehearsal []rehearsalOutcome `json:"rehearsal,omitempty"`
	// With `--file` or `--list`, one sentence for each file system under the path that was skipped because it cannot be
	// mounted.
	Warnings []string `json:"warnings,omitempty"`
}

// restoredGuest is the outcome of a restore on the archive, for one guest.
type restoredGuest struct {
	Guest string    `json:"guest"` // the name of the original guest
	Point int       `json:"point"` // the number of the restore point
	Taken time.Time `json:"taken"` // when the restore point was taken
	restore.Restored
	Error string `json:"error,omitempty"` // why the guest was not restored. Left out on success.
}

// candidatePoints returns the restore points from which --at chooses. It reads them again, and the caller must hold the guest (see
// store.Guest.Hold), so that retention cannot remove them in the meantime.
func (r *restoreRun) candidatePoints(h restore.History) (_ []store.Point, err error) {
	if h.Points, err = h.Guest.Points(); err != nil {
		return nil, err
	}
	return r.candidatesOf(h)
}

// onArchive implements "ftctl restore" on the archive. It chooses a restore point for each guest, and then boots it, exports
// it, or reads files from it.
func (r *restoreRun) onArchive(ctx context.Context, args []string) error {
	histories, err := r.selectedHistories(ctx, args)
	if err != nil {
		return err
	}
	whyGone := func(h restore.History) string { return r.whyGone(h.Guest.Deleted(), h.Guest.Retired()) }
	isSkipped := func(h restore.History) bool { return r.all && whyGone(h) != "" }
	if err := r.chooseInstants(slices.DeleteFunc(slices.Clone(histories), isSkipped)); err != nil {
		return err
	}
	var requests []restore.Request
	for _, h := range histories {
		release, err := h.Guest.Hold()
		if err != nil {
			return err
		}
		defer release()
		if h.Points, err = r.candidatePoints(h); err != nil {
			return err
		}
		point, found := restore.At(h.Points, r.atTime)
		switch {
		case isSkipped(h):
			r.Warn("%s is skipped, because %s; to restore it: ftctl restore %s", h.Name, whyGone(h), h.Guest.UUID)
		case found:
			r.explainChoice(h, point, r.atTime)
			name := r.nameOfCopy(point.Guest, h.Guest.UUID)
			requests = append(requests, restore.Request{
				Guest: h.Guest, Point: point, Name: name, Networks: r.networks, BootFiles: r.site.BootFiles, OriginalFormat: r.originalFormat,
			})
		case r.all:
			r.Warn("%s is skipped, because each of its restore points is newer than the requested time, or damaged", h.Name)
		case len(histories) > 1:
			return exit.New(exit.Usage, "every restore point of "+h.Name+" is newer than the requested time, or damaged", "ftctl points lists them")
		}
	}
	if len(requests) == 0 {
		return exit.New(exit.Usage, "every restore point is newer than the requested time, or damaged", "ftctl points lists them")
	}
	if r.filePath != "" || r.listPath != "" {
		return r.readFiles(ctx, requests[0])
	}
	answer := restoreAnswer{Version: 1, Guests: []restoredGuest{}}
	if r.all && r.outputDir == "" {
		requests, answer.LeftOff = r.selectForBoot(requests)
	}
	if len(requests) == 0 {
		return r.Result(answer, "No guest is started.")
	}
	if err := r.checkNetwork(ctx, requests); err != nil {
		return err
	}
	if r.isolated {
		if err := r.planRehearsalHere(ctx, requests); err != nil {
			return err
		}
	}
	return r.restoreAll(ctx, slices.Concat(restore.Rounds(requests)...), answer)
}

// explainChoice warns if the chosen restore point may not be the one that the user expects, because later ones are damaged or
// the clock was set back.
func (r *restoreRun) explainChoice(h restore.History, chosen store.Point, at time.Time) {
	if damaged := restore.DamagedAfter(h.Points, chosen, at); damaged > 0 {
		r.Warn("%s: restore point %d is used, because damaged files affect the %s after it", h.Name, chosen.Number, phrase.Count(damaged, "restore point"))
	}
	if other, _ := restore.Closest(h.Points, at); !at.IsZero() && other.Number != chosen.Number {
		r.Warn("the clock was set back before restore point %d of %s, which may be newer than its timestamp; for the earlier restore point %d, use --at '%s'",
			chosen.Number, h.Name, other.Number, other.Taken.Local().Format(time.DateTime))
	}
}

// restoreAll boots or exports the requested guests in the given order, and prints the results. With --all or --isolated, it
// continues after a failure.
func (r *restoreRun) restoreAll(ctx context.Context, requests []restore.Request, answer restoreAnswer) error {
	if err := r.checkNoneExists(requests); err != nil {
		return err
	}
	failed := false
	continues := r.all || r.isolated
	starting := map[string]restore.Restored{} // starting holds the guests that were booted but not yet waited for, by pair name.
	for _, request := range requests {
		r.awaitGuests(ctx, request.Point.Start, starting)
		guest, err := r.restoreOne(ctx, request, requests)
		outcome := restoredGuest{Guest: request.Point.Guest, Point: request.Point.Number, Taken: request.Point.Taken, Restored: guest}
		switch {
		case errors.Is(err, restore.ErrExists) && !continues:
			return exit.New(exit.Refused, err.Error(), "choose another name with --as")
		case errors.Is(err, store.ErrDamaged) && !continues:
			return exit.New(exit.Failed, err.Error(), "choose an earlier restore point with --at; ftctl points lists them")
		case err != nil && (!continues || ctx.Err() != nil):
			return err
		case err != nil:
			outcome.Error = err.Error()
			failed = true
		case r.outputDir == "" && !r.IsDryRun():
			starting[request.Point.Pair] = guest
		}
		if err == nil {
			r.NoteChange()
		}
		answer.Guests = append(answer.Guests, outcome)
	}
	if r.isolated && !r.IsDryRun() {
		answer.Rehearsal = r.judgeRehearsalHere(ctx, requests, answer.Guests)
	}
	if err := r.Print(answer, func(p *ui.Page) { r.show(p, answer.Guests) }); err != nil {
		return err
	}
	if err := cmp.Or(ctx.Err(), r.checkBooted(ctx, requests)); err != nil {
		return err
	}
	if err := r.concludeRehearsal(answer.Rehearsal); err != nil || !failed {
		return err
	}
	return exit.Silent(exit.Failed)
}

// checkNoneExists refuses to restore several named guests if one of them has been restored already, before any is started.
func (r *restoreRun) checkNoneExists(requests []restore.Request) error {
	if r.all || len(requests) < 2 {
		return nil
	}
	for _, request := range requests {
		if err := restore.CheckUnused(r.dirOf(request)); err != nil {
			return exit.New(exit.Refused, err.Error(), "first remove it, with --remove if it was booted")
		}
	}
	return nil
}

// dirOf returns the directory that gets the files of a restored guest.
func (r *restoreRun) dirOf(request restore.Request) string {
	if r.outputDir != "" {
		return filepath.Join(r.outputDir, request.Name)
	}
	return request.Guest.RestoredDir(request.Name)
}

// checkBooted verifies the restore points of the guests that have been booted, while they run. If the archive's service is running
// on the directory, the check is left to that service.
func (r *restoreRun) checkBooted(ctx context.Context, requests []restore.Request) (err error) {
	hasBooted := !r.IsDryRun() && r.outputDir == ""
	if !hasBooted || r.isolated { // The result of a rehearsal includes the check.
		return nil
	}
	if r.site.Store().IsOwned() {
		r.Say("The archive now verifies the checksums in the background. If it finds damage, ftctl points shows a warning.")
		return nil
	}
	for _, request := range requests {
		for _, instance := range restore.Unchecked(request.Guest) {
			r.Say("Verifying the checksums for %s, which keeps running if you interrupt this.", instance.Name)
			checkErr := instance.Check(ctx)
			switch {
			case errors.Is(checkErr, store.ErrDamaged):
				r.Warn("%s may have wrong data, because %v", instance.Name, checkErr)
				err = exit.New(exit.Failed, "a guest was booted from a damaged restore point", "remove it with --remove, and choose an earlier restore point with --at")
			case checkErr != nil:
				return checkErr
			}
		}
	}
	return err
}

// awaitGuests waits until the guests that the start order lists as dependencies are up. It removes them from the map starting,
// so that each is waited for only once. A guest that does not come up causes only a warning.
func (r *restoreRun) awaitGuests(ctx context.Context, order ft.StartOrder, starting map[string]restore.Restored) {
	for _, pair := range order.After {
		guest, ok := starting[pair]
		if !ok {
			continue
		}
		delete(starting, pair)
		r.Say("Waiting for %s to come up.", guest.Name)
		if _, err := guest.Await(ctx, r.site.BootWait); err != nil {
			r.Warn("%s is not up (%v)", guest.Name, err)
		}
	}
}

// restoreOne boots one guest or, with --to, exports it. It refuses if another requested guest has the same name and a newer
// restore point.
func (r *restoreRun) restoreOne(ctx context.Context, request restore.Request, all []restore.Request) (restore.Restored, error) {
	dir := r.dirOf(request)
	switch {
	case request.HasSuccessor(all, time.Now()):
		return restore.Restored{}, fmt.Errorf("another guest with its name has a newer restore point; to get both: ftctl restore %s --as NAME", request.Guest.UUID)
	case r.IsDryRun():
		return restore.Restored{Name: request.Name, Dir: dir}, restore.CheckUnused(dir)
	case r.outputDir != "":
		return restore.Export(ctx, request, dir)
	}
	request.Copying = func(disk string, bytes uint64) {
		r.Say("Copying %v of disk %s of %s first, because the restore point has more files than this libvirt can open.", ft.MiB(bytes>>20+1), disk, request.Point.Guest)
	}
	return restore.Boot(ctx, request)
}

func (r *restoreRun) show(p *ui.Page, guests []restoredGuest) {
	for _, g := range guests {
		point := fmt.Sprintf("%s as of %s", g.Guest, g.Taken.Local().Format(time.DateTime))
		switch {
		case g.Error != "" && r.isolated && !r.IsDryRun(): // The result of the rehearsal gives the reason.
			p.Linef("%s was not started", point)
		case g.Error != "":
			p.Linef("%s was not restored: %s", point, g.Error)
		case r.IsDryRun():
			p.Linef("%s would be restored as %s", point, g.Name)
		case r.outputDir != "":
			p.Linef("%s was written to %s", point, g.Dir)
			for _, image := range g.Images {
				p.Linef("  %s", describeImage(image))
			}
		case r.isolated:
			p.Linef("%s was started as %s", point, g.Name)
		default:
			p.Linef("%s is running as %s\n  It writes to %s\n  Its restore point is kept until you run %s", point, g.Name, g.Dir, text.Command("ftctl restore {} --remove", g.Name))
		}
		for _, note := range g.Notes {
			p.Linef("  %s", note)
		}
	}
	if r.IsDryRun() {
		p.Linef(ui.DryRun)
	}
}

func describeImage(image restore.Image) string {
	description := filepath.Base(image.File) + " is a " + image.Format + " image"
	if image.Encrypted {
		description += ", encrypted with the archive's passphrase"
	}
	if image.Format != image.OriginalFormat {
		description += ", but the original is " + image.OriginalFormat + "; to replace that file, export with --original-format"
	}
	return description
}
