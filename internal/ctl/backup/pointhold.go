package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// This file implements "ftctl points --hold", which keeps an existing restore point beyond the retention settings.

// holdMax limits a hold, only to prevent arithmetic overflow.
const holdMax = 100 * 365 * 24 * time.Hour

// holdHere places a hold on this archive. It asks before it shortens or ends one.
func (p *pointActions) holdHere(ctx context.Context, h restore.History) error {
	g := listedPoints(h)
	if err := p.checkHasPoint(g); err != nil {
		return err
	}
	request := store.HoldRequest{Point: p.hold, Now: time.Now(), Keep: p.keep, Reason: text.Line(p.Reason()), MayShorten: true}
	before := h.Points[slices.IndexFunc(h.Points, func(point store.Point) bool { return point.Number == p.hold })]
	point, err := h.Guest.WithoutWriting().PlaceHold(request)
	if err != nil {
		return err
	}
	result := func() error {
		summary := point.Summary(h.Bytes[p.hold], request.Now)
		summary.HeldWith = h.Guest.HoldsOfOthers([]store.Point{point}, request.Now)[point.Instant]
		return p.showHold(g, summary)
	}
	if p.IsDryRun() {
		return result()
	}
	isShortened := point.KeepS < before.KeepS || point.SuspiciousBytes < before.SuspiciousBytes
	if isShortened && before.IsHeld(request.Now) {
		note := ui.PointNote(before.Summary(0, request.Now))
		if err := p.AskToConfirm(ctx, nothingChanged, "Shorten the hold of restore point %d (%s)?", p.hold, text.Line(note)); err != nil {
			return err
		}
	}
	if point, err = h.Guest.PlaceHold(request); err != nil {
		return err
	}
	p.NoteChange()
	return result()
}

// holdInCluster asks an archive to add or extend a hold. guests has the guest's restore points at each archive.
func (p *pointActions) holdInCluster(ctx context.Context, cl Cluster, guests []ui.GuestPoints) error {
	g := guests[0]
	if len(guests) > 1 {
		return exit.New(exit.Usage, "several archives have restore points of "+g.Guest+", each with its own numbers", "choose one with --archive, such as --archive "+g.Archive)
	}
	if err := p.checkHasPoint(g); err != nil {
		return err
	}
	if p.IsDryRun() {
		ctx = api.DryRun(ctx)
	}
	progress, err := cl.RequestPoint(ctx, wire.PointRequest{Archive: g.Archive, UUID: g.UUID, Hold: p.hold, KeepS: int64(p.keep.Seconds()), Reason: p.Reason()})
	if err != nil {
		return err
	}
	if progress.Point == nil {
		return exit.New(exit.Failed, "the archive "+g.Archive+" has not confirmed the hold", "")
	}
	return p.showHold(g, *progress.Point)
}

func (p *pointActions) checkHasPoint(g ui.GuestPoints) error {
	if !slices.ContainsFunc(g.List, func(point ui.PointSummary) bool { return point.Number == p.hold }) {
		return exit.New(exit.Usage, fmt.Sprintf("%s has no restore point %d", g.Guest, p.hold), text.Command("ftctl points", g.Guest)+" lists them")
	}
	return nil
}

func (p *pointActions) showHold(g ui.GuestPoints, point ui.PointSummary) error {
	if point.Damaged != "" {
		p.Warn("restore point %d is damaged, because %s", point.Number, text.Line(point.Damaged))
	}
	held := ui.GuestPoints{Guest: g.Guest, UUID: g.UUID}
	held.Archive = g.Archive
	answer := ui.PointsAnswer{Version: 1, Guests: []ui.GuestPoints{withPointList(held, []ui.PointSummary{point})}}
	outcome := "held until " + point.HeldUntil().Local().Format(time.DateTime)
	if point.KeepS == 0 {
		outcome = "no longer held"
		for _, other := range point.HeldWith {
			p.Warn("it is still kept, because %s has a held restore point of the same instant; to end that hold, run %s",
				text.Line(other.Guest), text.Command(fmt.Sprintf("ftctl points {} --hold %d --keep 0s", other.Number), other.Guest))
		}
	}
	if point.KeepS > 0 && point.Instant != "" {
		outcome += ", together with the other guests' restore points of the same instant"
	}
	if p.IsDryRun() {
		return p.PrintDryRun(answer, "restore point %d of %s would be %s", point.Number, g.Guest, outcome)
	}
	return p.Print(answer, func(page *ui.Page) { page.Linef("restore point %d of %s is %s", point.Number, g.Guest, outcome) })
}
