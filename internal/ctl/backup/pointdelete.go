package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/archive"
	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
)

// deleteHere implements "ftctl points --delete", which deletes the restore points of a guest that is no longer backed up. Those with
// a hold stay, and so do those that a restore is using. The JSON output lists what remains.
func (p *pointActions) deleteHere(ctx context.Context, site archive.Site, h restore.History) error {
	if !archive.ReadStatus(site.Store()).HasEndedBackups(h.Guest) {
		return exit.New(exit.Refused, "as far as the archive knows, "+h.Name+" is still backed up", "delete or unprotect the guest in the cluster, and wait a minute while the archive's service runs")
	}
	now := time.Now()
	unheld, err := h.Guest.Expiring(store.Unheld{Now: now})
	if err != nil {
		return err
	}
	before := listedPoints(h)
	count := fmt.Sprintf("%d of the %s of %s", len(unheld), phrase.Count(len(h.Points), "restore point"), h.Name)
	switch {
	case len(unheld) == 0:
		return exit.New(exit.Refused, "every restore point of "+h.Name+" is held or used by a restore, or another guest's of the same instant is", keptHint(h))
	case p.IsDryRun():
		return p.PrintDryRun(ui.PointsAnswer{Version: 1, Guests: []ui.GuestPoints{before}}, "%s would be deleted", count)
	case h.Guest.Deleted().IsZero():
		p.Warn("%s is no longer backed up, but the cluster has not reported it as deleted", text.Line(h.Name))
	}
	if err := p.AskToConfirm(ctx, nothingChanged, "Delete %s (%s in all)? This cannot be undone.", text.Line(count), phrase.Size(before.Bytes)); err != nil {
		return err
	}
	if err := archive.DeleteUnheld(h.Guest, now); err != nil {
		return err
	}
	after, err := rereadPoints(h)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(after.List, func(point ui.PointSummary) bool { return point.Number == unheld[0].Number }) {
		return exit.New(exit.Refused, "nothing was deleted, because the restore points of "+h.Name+" are being read", "repeat the command after the restore or test boot")
	}
	p.NoteChange()
	return p.Print(ui.PointsAnswer{Version: 1, Guests: []ui.GuestPoints{after}}, func(page *ui.Page) {
		page.Linef("Deleted %s of %s, which freed %s.", phrase.Count(len(before.List)-len(after.List), "restore point"), h.Name, phrase.Size(before.Bytes-min(after.Bytes, before.Bytes)))
		if len(after.List) > 0 {
			page.Linef("These are held or used by a restore, or another guest's restore point of the same instant is:")
			page.Points(after.List)
			page.Linef("%s.", keptHint(h))
		}
	})
}

func keptHint(h restore.History) string {
	return text.Command("ftctl points {} --hold NUMBER --keep 0s", h.Name) + " ends a hold; a restore uses its restore point for three days"
}
