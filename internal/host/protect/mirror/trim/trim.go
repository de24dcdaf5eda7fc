// Package trim frees the space that a mirrored guest has discarded. The data path drops discards, so this package detects them
// and replays them as writes of zeroes, which become holes in both the guest's image and the replica's.
//
// Time is divided into periods, each with two dirty bitmaps. One records writes and discards, and the other only writes. A
// block that is only in the first was discarded. See DESIGN.md.
package trim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay/nbd"
)

const (
	// Margin is the minimum length of a period. The recording of writes therefore starts at least Margin before the recording
	// of the discards that it is compared with.
	Margin = 800 * time.Millisecond
	// minDiscardBytes is how much the guest must discard in one period to make a pause worthwhile.
	minDiscardBytes = 1 << 20
	// sectorBytes is the granularity of the bitmaps, and the smallest unit that a guest can discard. With a larger granularity,
	// the data next to a discard would count as discarded.
	sectorBytes = 512
)

// The name prefixes of the two bitmaps of a period. The period's number follows the prefix.
const (
	touchedPrefix = "touched" // what was written or discarded
	writtenPrefix = "written" // what was written
)

// Disk detects and replays the discards on one disk of a guest. It does not rely on any bitmap that an earlier Disk has left in
// QEMU.
type Disk struct {
	Spec ft.DiskSpec
	// BeforePause, if not nil, is called with the blocks that are about to be freed, while the guest is still running.
	BeforePause func(context.Context, protect.QEMU, []nbd.Range)

	// the device's name in QEMU
	drive string
	// current is the period whose discards are being recorded or replayed. QEMU has its bitmaps, and the written bitmap of the
	// previous period. next is set, and has its own bitmaps, only while current is being replayed.
	current, next *period
	replayedUpTo  uint64 // the offset up to which current has been replayed
}

// period is an interval in which discards are collected. NextPeriod begins it. Its bitmaps keep recording until they are
// removed, even after the next period has begun.
type period struct {
	number     int // period 0 records only writes, in preparation for period 1
	beganAt    time.Time
	slowWrites int64 // how many writes had taken at least Margin when the period began
	// writesTracked means that every write in this period's touched bitmap is known to be in the written bitmap of the previous
	// period.
	writesTracked bool
}

// touchedBitmap returns the bitmap of a period on the disk's top node, which receives writes and discards.
func (d *Disk) touchedBitmap(period int) qmp.Bitmap {
	return qmp.Bitmap{Node: datapath.Top(d.Spec.Target), Name: touchedPrefix + strconv.Itoa(period)}
}

// writtenBitmap returns the bitmap of a period on the node further down that receives only writes.
func (d *Disk) writtenBitmap(period int) qmp.Bitmap {
	return qmp.Bitmap{Node: datapath.Both(d.Spec.Target), Name: writtenPrefix + strconv.Itoa(period)}
}

// Due reports whether there are discards for Replay to free.
func (d *Disk) Due() bool { return d.next != nil }

// Unsettled reports whether the recording of discards has not started yet, or a replay is due.
func (d *Disk) Unsettled() bool { return d.current == nil || d.current.number == 0 || d.Due() }

// Reset forgets the discards that have not been replayed. The next call of NextPeriod starts the recording again.
func (d *Disk) Reset() { *d = Disk{Spec: d.Spec, BeforePause: d.BeforePause} }

// ResetAfter is Reset after a failure. If a query was withheld, it also removes d's bitmaps by name. Forget cannot list them for as
// long as the medium is in its drive, and each would fill up to 256 MiB of QEMU's memory per TiB of disk.
func (d *Disk) ResetAfter(ctx context.Context, q protect.QEMU, failure error) {
	defer d.Reset()
	if d.current == nil || !qmp.IsWithheld(failure) {
		return
	}
	for n := max(d.current.number-1, 0); n <= d.current.number+1; n++ {
		// QEMU refuses for those that do not exist. After any other error, Forget removes the bitmap later.
		_ = q.Do(ctx, d.touchedBitmap(n).Remove())
		_ = q.Do(ctx, d.writtenBitmap(n).Remove())
	}
}

// NextPeriod begins the next period if the guest has used the disk, unless a replay is Due. Call it every second while the
// guest writes, because a block that is written and discarded within two periods stays allocated. None of its commands waits
// for the guest's requests.
func (d *Disk) NextPeriod(ctx context.Context, q protect.QEMU) (err error) {
	switch {
	case d.current == nil:
		err = d.begin(ctx, q)
	case !d.Due() && clock.Now(ctx).Sub(d.current.beganAt) >= Margin:
		err = d.advance(ctx, q)
	}
	if err != nil {
		d.ResetAfter(ctx, q, err)
		return fmt.Errorf("the discards on %s cannot be recorded: %w", d.Spec.Target, err)
	}
	return nil
}

// begin starts period 0, which records only writes. It checks the disk's state after it has added the bitmap. If the disk uses
// the relay at that point, every write passes through the nodes of both bitmaps for as long as they exist.
func (d *Disk) begin(ctx context.Context, q protect.QEMU) error {
	if err := d.Forget(ctx, q); err != nil {
		return err
	}
	if err := q.Do(ctx, d.writtenBitmap(0).AddWithGranularity(sectorBytes)); err != nil {
		return qmp.IgnoreRefusal(err) // QEMU refuses if the disk does not use the relay
	}
	all, err := datapath.Observe(ctx, q, []ft.DiskSpec{d.Spec})
	if err != nil || all[0].State != datapath.Relayed {
		return err
	}
	d.drive = all[0].Drive
	_, counted, err := q.QuerySlowWrites(ctx, d.drive, Margin)
	if err == nil && !counted {
		err = q.BlockLatencyHistogramSet(ctx, d.drive, Margin)
	}
	d.current = &period{beganAt: clock.Now(ctx)}
	return err
}

// Forget removes all bitmaps that this or an earlier Disk has created for the disk, and resets d.
func (d *Disk) Forget(ctx context.Context, q protect.QEMU) error {
	d.Reset()
	nodes, err := q.QueryNamedBlockNodes(ctx)
	for _, n := range nodes {
		if n.Name != datapath.Top(d.Spec.Target) && n.Name != datapath.Both(d.Spec.Target) {
			continue
		}
		for _, b := range n.Bitmaps {
			if err == nil && (strings.HasPrefix(b.Name, touchedPrefix) || strings.HasPrefix(b.Name, writtenPrefix)) {
				err = q.Do(ctx, qmp.Bitmap{Node: n.Name, Name: b.Name}.Remove())
			}
		}
	}
	return err
}

// advance begins the next period, unless the disk is idle. If the current period has at least minDiscardBytes of discards, it
// is kept for Replay. Otherwise it ends immediately.
func (d *Disk) advance(ctx context.Context, q protect.QEMU) error {
	n := d.current.number
	bytes, err := d.dirtyBytes(ctx, q)
	idle := n > 0 && bytes[d.touchedBitmap(n)]+bytes[d.writtenBitmap(n-1)] == 0
	if err != nil || idle {
		return err
	}
	slow, _, err := q.QuerySlowWrites(ctx, d.drive, Margin)
	if err != nil {
		return err
	}
	next := &period{number: n + 1, slowWrites: slow}
	for _, b := range []qmp.Bitmap{d.writtenBitmap(next.number), d.touchedBitmap(next.number)} {
		if err := q.Do(ctx, b.AddWithGranularity(sectorBytes)); err != nil {
			return err
		}
	}
	d.next = next
	next.beganAt = clock.Now(ctx)
	bytes, err = d.dirtyBytes(ctx, q)
	if err != nil || bytes[d.touchedBitmap(n)]-bytes[d.writtenBitmap(n)] >= minDiscardBytes {
		return err
	}
	return d.endPeriod(ctx, q)
}

// dirtyBytes returns how many bytes are set in each bitmap. It returns ErrReplaced if the current period's written bitmap is gone.
func (d *Disk) dirtyBytes(ctx context.Context, q protect.QEMU) (map[qmp.Bitmap]int64, error) {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	if err != nil {
		return nil, err
	}
	all := map[qmp.Bitmap]int64{}
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			all[qmp.Bitmap{Node: n.Name, Name: b.Name}] = b.DirtyBytes
		}
	}
	if _, found := all[d.writtenBitmap(d.current.number)]; !found {
		return nil, ErrReplaced
	}
	return all, nil
}

// ErrReplaced means that the disk is not Relayed any more, or that its nodes were recreated, for example after a backup. It
// does not indicate a fault.
var ErrReplaced = errors.New("the relay was removed")

// endPeriod makes the next period the current one, and removes the bitmaps that only the old period needed.
func (d *Disk) endPeriod(ctx context.Context, q protect.QEMU) error {
	n := d.current.number
	d.current = d.next
	d.next = nil
	d.replayedUpTo = 0
	if n == 0 {
		return nil
	}
	if err := q.Do(ctx, d.touchedBitmap(n).Remove()); err != nil {
		return err
	}
	return q.Do(ctx, d.writtenBitmap(n-1).Remove())
}
