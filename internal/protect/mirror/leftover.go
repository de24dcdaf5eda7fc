package mirror

import (
	"cmp"
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// What only the switchover still calls.

// notice notes that a write to a replica has failed.
func (t *job) notice(e qmp.Event) {
	if e.Event == qmp.EventQuorumBad {
		v := releasedHealth{Health: protect.Health{Role: ft.RolePrimary, Generation: t.Metadata.Replication.Generation}}
		v.Event(time.Time{}, e)
		t.missed = cmp.Or(t.missed, v.bad)
	}
}

// link describes the replica of a generation as the primary's QEMU knows it.
func (t *job) link(generation int, place wire.Endpoint) protect.Link {
	l := t.Link(generation, place)
	if len(t.detached) > 0 {
		l.Disks = max(l.Disks, len(t.Metadata.Replication.Order))
	}
	l.NICs, l.HoldWrites, l.TLS = nil, t.Settings.HoldWrites, t.d.Identity != nil
	return l
}

// keepVariables resumes the copy of the firmware's variables, for a guest that already runs.
func (t *job) keepVariables(ctx context.Context, l protect.Link) {
	if err := t.p.KeepVariables(ctx, l); err != nil {
		t.Log.Error().Err(err).Msg("the variables of the guest's firmware are not copied any more")
	}
}

const bitmaps = "since"

// changesOf is the bitmap of what has changed on a disk since the replica of a link was attached.
func changesOf(l protect.Link, disk int) qmp.Bitmap {
	return qmp.Bitmap{Node: protect.QuorumOf(disk), Name: l.ID(bitmaps)}
}

// trackChanges makes QEMU record changes from now on. The guest is paused. If QEMU refuses, the next replica is made in full.
func (p *Primary) trackChanges(ctx context.Context, l protect.Link) error {
	for n := range l.EachDisk() {
		if err := qmp.IgnoreRefusal(p.QEMU.Do(ctx, changesOf(l, n).Add())); err != nil {
			return err
		}
	}
	return nil
}
