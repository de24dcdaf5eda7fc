package trim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay/nbd"
)

// The data path of a mirrored guest drops discards, so they are replayed later as writes of zeroes, which become holes on both
// hosts. Discards are collected in periods (see trim.go). A block was discarded if it is in the period's "touched" bitmap,
// which records writes and discards, but not in the "written" bitmap. A replay reads both bitmaps over NBD while the guest
// runs. It then pauses the guest briefly, checks the blocks again, and zeroes them.

const (
	// pauseBudget is the time after which a pause starts no further write of zeroes. pieceBytes is the maximum length of one
	// such write.
	pauseBudget = 50 * time.Millisecond
	pieceBytes  = 32 << 20
	// pauseTimeout is the timeout for all commands of a pause. They may have to wait for a replica that has become unreachable.
	pauseTimeout = 20 * time.Second
	// holeBytes is the amount of zeroes that must produce a hole with any cluster size. If it does not, the image cannot have
	// holes.
	holeBytes = 4 << 20
	// windowBytes is how much of the disk is searched at a time. searchBudget limits how long one call of Replay searches.
	windowBytes  = 1 << 30
	searchBudget = 500 * time.Millisecond
)

// ExportIDs is the prefix of the IDs of the NBD exports that a replay creates.
const ExportIDs = "trim-"

// These errors of Replay are expected conditions, and do not indicate a fault.
var (
	// ErrSlow means that a guest write took so long that it cannot be distinguished from a discard. The discards of that period
	// are not replayed.
	ErrSlow = errors.New("the guest's writes were too slow")
	// ErrNoHoles means that writing zeroes frees no space in this image. Further replays would pause the guest for nothing.
	ErrNoHoles = errors.New("the image does not deallocate discarded blocks")
)

// Server controls the NBD server of the guest's QEMU. Stop also ends the server's exports.
type Server interface {
	Start(ctx context.Context) error
	Dial(ctx context.Context, export, of string) (Map, error)
	Stop(ctx context.Context) error
}

// Map queries the block status of an NBD export. It is implemented by nbd.Map.
type Map interface {
	Size() uint64
	// Where returns the parts of a range in which the status bit is set, or those in which it is clear.
	Where(in nbd.Range, set bool) ([]nbd.Range, error)
	Flush() error
	Disconnect()
	Close()
}

// Pause describes the pause of the guest in one call of Replay.
type Pause struct {
	For   time.Duration // the length of the pause, or 0 if the guest was not paused
	Bytes uint64        // the number of bytes that were freed
}

// replay is the state of one call of Replay.
type replay struct {
	*Disk
	Pause
	q protect.QEMU
	// the touched bitmap, the written bitmap, and the holes of the image
	touchedMap, writtenMap, holeMap Map
	// zeroesAsData is set if the disk uses a mirror job, which never turns zeroes into holes. The zeroes are then written as ordinary
	// data, and a node below the job detects them and makes the holes.
	zeroesAsData bool
}

// Replay frees the next part of the discarded blocks, in one short pause of the guest. Call it only while Due is true. It does
// nothing to a guest that is not running. Nothing else may pause or resume the guest, or change its block graph, during the
// call.
//
// After an error the Disk is reset, and the pending discards are lost. The exception is an NBD server that cannot be started.
func (d *Disk) Replay(ctx context.Context, q protect.QEMU, s Server) (Pause, error) {
	if err := s.Start(ctx); err != nil {
		return Pause{}, err // a backup may be using the server; the discards stay pending
	}
	r := &replay{Disk: d, q: q}
	done, err := r.run(ctx, s)
	cleanupCtx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.QueryTimeout)
	defer cancel()
	if err = errors.Join(err, s.Stop(cleanupCtx)); err == nil && done {
		err = d.endPeriod(ctx, q)
	}
	if err != nil {
		d.ResetAfter(cleanupCtx, q, err)
		return r.Pause, fmt.Errorf("the discarded blocks of %s were not freed: %w", d.Spec.Target, err)
	}
	return r.Pause, nil
}

// run searches for the next discarded blocks and frees them. It reports whether the search has reached the end of the disk, so
// that the period is finished.
func (r *replay) run(ctx context.Context, s Server) (done bool, err error) {
	all, err := datapath.Observe(ctx, r.q, []ft.DiskSpec{r.Spec})
	// Unless the disk is Relayed, writes reach only one of the two bitmaps, and would be mistaken for discards.
	if err != nil || all[0].State != datapath.Relayed {
		return false, cmp.Or(err, ErrReplaced)
	}
	if err := r.checkUnlimited(ctx, r.q); err != nil {
		return false, err
	}
	r.zeroesAsData = all[0].Method == ft.MethodJob
	connCtx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	if err := r.connect(connCtx, s); err != nil {
		return false, err
	}
	defer func() {
		for _, m := range []Map{r.touchedMap, r.writtenMap, r.holeMap} {
			if err == nil {
				m.Disconnect()
			}
		}
	}()
	var blocks []nbd.Range
	for began := clock.Now(ctx); len(blocks) == 0; {
		if r.replayedUpTo == r.touchedMap.Size() || clock.Now(ctx).Sub(began) >= searchBudget {
			return r.replayedUpTo == r.touchedMap.Size(), nil
		}
		window := nbd.Range{From: r.replayedUpTo, To: min(r.replayedUpTo+windowBytes, r.touchedMap.Size())}
		if blocks, err = r.search(window); err != nil {
			return false, err
		}
		if len(blocks) == 0 {
			r.replayedUpTo = window.To
		}
	}
	if err := r.touchedMap.Flush(); err != nil { // flush now, so that the pause does not include the flush
		return false, err
	}
	if r.BeforePause != nil {
		r.BeforePause(ctx, r.q, blocks)
	}
	if st, err := protect.QueryState(ctx, r.q.Monitor); err != nil || !st.Running || st.SendsMemory() {
		return false, err
	}
	return false, r.whilePaused(ctx, func(ctx context.Context) error { return r.free(ctx, blocks) })
}

// connect exports the two bitmaps of the current period and the guest's image, and connects to them until ctx ends.
func (r *replay) connect(ctx context.Context, s Server) (err error) {
	open := func(name, node string, bitmap qmp.Bitmap, statusContext string) (m Map) {
		if err == nil {
			err = r.q.BlockExportAdd(ctx, qmp.Export{ID: ExportIDs + name, Name: name, Node: node, Bitmap: bitmap})
		}
		if err == nil {
			m, err = s.Dial(ctx, name, statusContext)
		}
		if err == nil {
			context.AfterFunc(ctx, m.Close)
		}
		return m
	}
	disk := r.Spec.Target
	touches := r.touchedBitmap(r.current.number)
	writes := r.writtenBitmap(r.current.number - 1)
	r.touchedMap = open(touchedPrefix, datapath.Top(disk), touches, nbd.Bitmap(touches.Name))
	r.writtenMap = open(writtenPrefix, datapath.Top(disk), writes, nbd.Bitmap(writes.Name))
	r.holeMap = open("image", datapath.Local(disk), qmp.Bitmap{}, nbd.Holes)
	return err
}

// search returns the blocks in a window that were discarded, have not been written, and still occupy space in the image.
func (r *replay) search(window nbd.Range) ([]nbd.Range, error) {
	blocks, err := r.touchedMap.Where(window, true)
	if err == nil {
		blocks, err = r.unwritten(innerBlocks(blocks))
	}
	if err != nil || len(blocks) == 0 {
		return nil, err
	}
	data, err := r.holeMap.Where(span(blocks), false)
	return intersect(blocks, outerBlocks(data)), err
}

// unwritten returns those of the blocks that the guest has not written to since the previous period began.
func (r *replay) unwritten(blocks []nbd.Range) ([]nbd.Range, error) {
	if len(blocks) == 0 {
		return nil, nil
	}
	clean, err := r.writtenMap.Where(span(blocks), false)
	return intersect(blocks, innerBlocks(clean)), err
}

func span(all []nbd.Range) nbd.Range { return nbd.Range{From: all[0].From, To: all[len(all)-1].To} }

// whilePaused pauses the guest, which completes its requests in flight, calls do, and resumes the guest. It continues even if the
// agent is told to stop.
//
// If QEMU has not answered a command, the guest stays paused. The zeroes may still be written later, and would overwrite what a
// resumed guest had written in the meantime. The lease enforcer resumes the guest once QEMU responds again.
func (r *replay) whilePaused(ctx context.Context, do func(context.Context) error) error {
	ctx = context.WithoutCancel(ctx)
	pauseCtx, cancel := clock.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	began := clock.Now(ctx)
	defer func() { r.For = clock.Now(ctx).Sub(began) }()
	err := markIfUnanswered(r.q.Stop(pauseCtx))
	if err == nil {
		err = do(pauseCtx)
	}
	if errors.As(err, new(unanswered)) {
		return err
	}
	ctx, cancel = clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	return errors.Join(err, r.q.Resume(ctx))
}

// unanswered wraps the error of a command that QEMU has not answered, and may therefore still execute.
type unanswered struct{ error }

// markIfUnanswered wraps err in unanswered if QEMU has not answered the command, and returns it unchanged otherwise.
func markIfUnanswered(err error) error {
	if !qmp.Answered(err) {
		return unanswered{err}
	}
	return err
}

// free writes zeroes to as many of the found blocks as fit into the pause. The guest must be paused. free reads the written
// bitmap again first, so that it never zeroes a block that the guest has written since the search.
func (r *replay) free(ctx context.Context, found []nbd.Range) (err error) {
	began := clock.Now(ctx)
	if err := r.checkTracked(ctx); err != nil {
		return err
	}
	blocks, err := r.unwritten(found)
	if err != nil || len(blocks) == 0 {
		return err
	}
	if local := datapath.Local(r.Spec.Target); r.zeroesAsData {
		if err := r.q.ReopenSparse(ctx, local, true); err != nil {
			return markIfUnanswered(err)
		}
		defer func() { err = errors.Join(err, r.q.ReopenSparse(ctx, local, false)) }()
	}
	first := blocks[0].From
	for len(blocks) > 0 && (r.Bytes == 0 || clock.Now(ctx).Sub(began) < pauseBudget) {
		piece := nbd.Range{From: blocks[0].From, To: min(blocks[0].To, blocks[0].From+pieceBytes)}
		if err := r.zero(ctx, piece); err != nil {
			return err
		}
		r.replayedUpTo = piece.To
		blocks[0].From = piece.To
		if piece.To == blocks[0].To {
			blocks = blocks[1:]
		}
	}
	holes, err := r.holeMap.Where(nbd.Range{From: first, To: r.replayedUpTo}, true)
	if err == nil && len(holes) == 0 && r.Bytes >= holeBytes {
		return ErrNoHoles
	}
	return err
}

// checkTracked returns ErrSlow unless every write in the current period's touched bitmap is also in the written bitmap of the
// previous period. That holds if no write has taken as long as Margin. A slower write could be mistaken for a discard, and its
// data would be zeroed. The guest must be paused, so that all of its writes have completed.
func (r *replay) checkTracked(ctx context.Context) error {
	if r.current.writesTracked {
		return nil
	}
	slow, counted, err := r.q.QuerySlowWrites(ctx, r.drive, Margin)
	if err != nil {
		return err
	}
	r.current.writesTracked = counted && slow == r.current.slowWrites
	r.next.writesTracked = counted && slow == r.next.slowWrites
	if !r.current.writesTracked {
		return ErrSlow
	}
	return nil
}

// zero writes zeroes that may become a hole, after checking that the guest is still paused. The zeroes go through the guest's
// device, because QEMU allows no second writer. If the write fails on an image, the quorum reports it like a failed write of
// the guest.
func (r *replay) zero(ctx context.Context, piece nbd.Range) error {
	if st, err := protect.QueryState(ctx, r.q.Monitor); err != nil || st.Running || st.SendsMemory() {
		return errors.Join(err, errors.New("the guest may no longer be paused"))
	}
	flags := "-z -u"
	if r.zeroesAsData {
		flags = "-P 0"
	}
	output, err := r.q.HumanMonitorCommand(ctx, fmt.Sprintf(`qemu-io -d %s "write -q %s %d %d"`, r.drive, flags, piece.From, piece.To-piece.From))
	if err == nil && output != "" {
		return fmt.Errorf("qemu-io: %s", output)
	}
	r.Bytes += piece.To - piece.From
	return markIfUnanswered(err)
}
