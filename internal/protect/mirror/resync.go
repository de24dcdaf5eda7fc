package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// A replica that was disconnected only needs what has changed since. A dirty bitmap on each disk's quorum records that. It begins when
// the replica is attached: the guest is paused then, and both images are flushed. It is never cleared while the replica is attached,
// because a write may have reached only one image. So blocks that are not in it are identical even if both hosts lose power. It is on
// the quorum because an external snapshot replaces libvirt's node. The changes are sent in rounds, the last one while the guest is paused.

// bitmaps is the prefix of the bitmaps' names. The replica's generation follows it.
const bitmaps = "since"

const (
	// lastRound is how many bytes may always be left for the time when the guest is paused.
	lastRound = 4 << 20
	// tooMuch is the limit for a guest that writes about as fast as we send. Above it the disks are copied in full, in
	// a way that slows the guest's writes down.
	tooMuch = 16 << 20
)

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

// changed returns how many bytes have changed on all disks since the replica of a link was attached. known is false if a disk has no
// such bitmap.
func (p *Primary) changed(ctx context.Context, l protect.Link) (bytes int64, known bool, err error) {
	nodes, err := p.QEMU.QueryNamedBlockNodes(ctx)
	disks := 0
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if b.Name == l.ID(bitmaps) {
				bytes += b.DirtyBytes
				disks++
			}
		}
	}
	return bytes, err == nil && disks == l.Disks && disks > 0, err
}

// forgetChanges removes all our bitmaps except those of one generation.
func (p *Primary) forgetChanges(ctx context.Context, l protect.Link) error {
	nodes, err := p.QEMU.QueryNamedBlockNodes(ctx)
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if strings.HasPrefix(b.Name, bitmaps) && b.Name != l.ID(bitmaps) {
				err = errors.Join(err, qmp.IgnoreRefusal(p.QEMU.Do(ctx, qmp.Bitmap{Node: n.Name, Name: b.Name}.Remove())))
			}
		}
	}
	return err
}

// A backup job puts a filter above its source, which copies each old block before it is overwritten, and fails that write if the
// target fails. So the source is a view of the disk, through which the guest does not write. The job may then read a block that is
// being written, which is sent again in the next round.

// sendChanges starts to send what has changed since an earlier replica was attached. That stays in its bitmap until endRound.
func (p *Primary) sendChanges(ctx context.Context, l protect.Link, bandwidth int64) error {
	limits, err := p.Limits(ctx, l, bandwidth)
	if err != nil {
		return err
	}
	var actions []qmp.Action
	for n := range l.Disks {
		quorum, view := protect.QuorumOf(n), viewOf(l, n)
		if err := p.QEMU.BlockdevAdd(ctx, qmp.View{Name: view, Of: quorum}); err != nil {
			return err
		}
		actions = append(actions, roundOf(l, quorum).Add(), roundOf(l, view).Add(), roundOf(l, view).Merge(changesOf(l.Earlier(), n)))
	}
	if err := p.QEMU.Transaction(ctx, actions...); err != nil {
		return err
	}
	for n := range l.Disks {
		job := qmp.Copy{Job: l.Job(n), Source: viewOf(l, n), Target: l.Node(n), Speed: limits[n]}
		if err := p.QEMU.BlockdevBackup(ctx, job, roundOf(l, job.Source).Name); err != nil {
			return err
		}
	}
	return nil
}

// endRound follows jobs that have sent everything. What is left to send is what the guest has written meanwhile.
func (p *Primary) endRound(ctx context.Context, l protect.Link) error {
	var actions []qmp.Action
	for n := range l.Disks {
		if err := p.QEMU.JobDismiss(ctx, l.Job(n)); err != nil {
			return err
		}
		if err := p.QEMU.BlockdevDel(ctx, viewOf(l, n)); err != nil {
			return err
		}
		changes, round := changesOf(l.Earlier(), n), roundOf(l, protect.QuorumOf(n))
		actions = append(actions, changes.Clear(), changes.Merge(round), round.Remove())
	}
	return p.QEMU.Transaction(ctx, actions...)
}

// sendLast sends the remaining changes while the guest is paused. A backup job flushes nothing, but stop does, also if the
// guest is paused: from here on the bitmap has only what is written later, and the rest must be there whatever ends.
func (p *Primary) sendLast(ctx context.Context, l protect.Link) error {
	if err := p.sendChanges(ctx, l, 0); err != nil {
		return err
	}
	err := qmp.Until(ctx, "the last of what has changed", func(ctx context.Context) (bool, error) {
		_, ready, err := p.ResyncProgress(ctx, l)
		return ready, err
	})
	if err != nil {
		return err
	}
	if err := p.endRound(ctx, l); err != nil {
		return err
	}
	return p.QEMU.Stop(ctx)
}

// resyncBase returns the generation of an earlier replica on the new host that can be brought up to date, or 0.
func (t *job) resyncBase(ctx context.Context) (int, error) {
	m := t.Metadata.Replication
	if m.Generation == 0 || m.Peer.Host != t.Order.Move.To {
		return 0, nil
	}
	_, known, err := t.p.changed(ctx, t.link(m.Generation, wire.Endpoint{}))
	if err != nil || !known {
		return 0, err
	}
	return m.Generation, nil
}

// Resync connects to an earlier replica and brings it up to date, except for the last changes, which AttachReplica sends while the
// guest is paused. wait blocks until everything that is being sent has arrived. If the guest writes faster than we can
// send, the disks are copied in full instead. So are those of a guest whose I/O threads do not allow a backup job, unless
// little has changed.
func (p *Primary) Resync(ctx context.Context, l *protect.Link, bandwidth int64, wait func() error) error {
	for n := range l.Disks {
		if err := p.ConnectDisk(ctx, *l, n); err != nil {
			return err
		}
	}
	clash, err := threadsClash(ctx, p.QEMU)
	if err != nil {
		return err
	}
	for before := int64(0); ; {
		left, known, err := p.changed(ctx, l.Earlier())
		slow := clash || before > 0 && left > before/2
		switch {
		case err != nil:
			return err
		case !known:
			return fmt.Errorf("what has changed since generation %d is not known any more", l.Since)
		case left <= lastRound || slow && left <= tooMuch:
			return nil
		case slow:
			l.Since = 0
			if err := p.StartMirrorJobs(ctx, *l, bandwidth); err != nil {
				return err
			}
			return wait()
		}
		before = left
		err = p.sendChanges(ctx, *l, bandwidth)
		if err == nil {
			err = wait()
		}
		if err == nil {
			err = p.endRound(ctx, *l)
		}
		if err != nil {
			return err
		}
	}
}
