package control

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/restores"
)

// Resize tells a guest's host to grow one of the guest's disks. In a dry run, the hosts only check that they could.
func (b API) Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Resized{}, err
	}
	v := l.View()
	if h := v.Host(r.Host); h == nil || h.Guest(r.UUID) == nil {
		return wire.Resized{}, reasons.HostHasNoSuchGuest.With(strconv.Quote(string(r.Host)), strconv.Quote(r.Guest)).Fault(ft.FaultInput)
	}
	if err := restores.CheckNoRollback(&v, r.Host, r.UUID); err != nil {
		return wire.Resized{}, err
	}
	isDryRun := api.IsDryRun(ctx)
	resized, err := l.peers.GrowDisk(ctx, r.Host, wire.GrowDisk{
		SecondaryRef: wire.SecondaryRef{Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: r.Guest, UUID: r.UUID},
		Growth:       r.Growth, Check: isDryRun,
	})
	if err == nil && !isDryRun && r.Bytes > 0 {
		l.recordResize(ctx, &v, r, resized)
	}
	return resized, err
}

// recordResize records the event for a disk that has grown. If the request is a retry, the disk may already have had its new size,
// and the first attempt may or may not have recorded the event.
func (l *Controller) recordResize(ctx context.Context, v *ft.View, r wire.ResizeRequest, resized wire.Resized) {
	event := ft.Event{Host: r.Host, Text: fmt.Sprintf("disk %s of %s is resized to %s", resized.Disk, r.Guest, phrase.DiskSize(resized.Bytes))}
	if pair := v.Host(r.Host).Guest(r.UUID).Pair; pair != nil {
		event.Pair = pair.Name
	}
	isRecorded := func(e ft.Event) bool { return e.Text == event.Text }
	if resized.FromBytes != resized.Bytes || !slices.ContainsFunc(l.Voter.Ledger().Events, isRecorded) {
		l.recordCommand(ctx, r.By, event)
	}
}
