package datapath

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ftagent/internal/base/extent"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

const (
	// marks is a node that stores nothing. QEMU has no command that sets a part of a bitmap, but records each write to a node.
	marks = "start-marks"
	// MarkBytes is the most that one of these writes covers.
	MarkBytes = 1 << 30
	// fewMarks is how many are made through the monitor. Each is a call of libvirt, for which a newer QEMU drains all disks twice.
	fewMarks = 8
)

// Marker writes zeroes to parts of a node, through an export. If it fails, the monitor is used.
type Marker func(ctx context.Context, node string, parts extent.Set) error

// mark adds parts to a bitmap on a node of this size.
func mark(ctx context.Context, q protect.QEMU, many Marker, to qmp.Bitmap, bytes uint64, parts extent.Set) (err error) {
	if len(parts) == 0 {
		return nil
	}
	if err := qmp.IgnoreRefusal(q.BlockdevDel(ctx, marks)); err != nil { // that of an earlier agent
		return err
	}
	before, err := protect.Ask(ctx, q.Monitor)
	if err != nil || qmp.Sending(before.Migrate) {
		return cmp.Or(err, protect.ErrSendsMemory)
	}
	if err := q.BlockdevAdd(ctx, qmp.Null{Name: marks, Bytes: bytes}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, q.BlockdevDel(context.WithoutCancel(ctx), marks)) }()
	b := qmp.Bitmap{Node: marks, Name: marks}
	if err := q.Do(ctx, b.Add()); err != nil {
		return err
	}
	if many == nil || uint64(len(parts))+parts.Bytes()/MarkBytes <= fewMarks || many(ctx, marks, parts) != nil {
		for e := range parts.Blocks(MarkBytes) {
			// A save that had ended before has left the new node active.
			if now, err := protect.Ask(ctx, q.Monitor); err != nil || now.SendsMemory() && now != before {
				return cmp.Or(err, protect.ErrSendsMemory)
			}
			if _, err := q.HumanMonitorCommand(ctx, fmt.Sprintf(`qemu-io %s "write -q -z %d %d"`, marks, e.Offset, e.Length)); err != nil {
				return err
			}
		}
	}
	dirty, err := bitmaps(ctx, q)
	if err == nil && uint64(dirty[b]) < parts.Bytes() { // qemu-io prints its errors elsewhere
		err = fmt.Errorf("QEMU has marked %d of %d bytes", dirty[b], parts.Bytes())
	}
	if err != nil {
		return err
	}
	return q.Do(ctx, to.Merge(b))
}
