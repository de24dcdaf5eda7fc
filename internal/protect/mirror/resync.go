package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// A replica that was disconnected only needs what has changed since. From the moment at which a replica joins, QEMU records
// changes in a dirty bitmap on each disk's quorum. They are sent in rounds, the last one while the guest is paused. A
// bitmap lasts as long as the QEMU process: after a restart of the guest, the disks are copied in full.

// bitmaps is the prefix of the bitmaps' names. The replica's generation follows it.
const bitmaps = "since"

const (
	// lastRound is how many bytes may always be left for the time when the guest is paused.
	lastRound = 4 << 20
	// tooMuch is the limit for a guest that writes about as fast as we send. Above it the disks are copied in full, in
	// a way that slows the guest's writes down.
	tooMuch = 16 << 20
)

// trackChanges makes QEMU record changes from now on. The guest is paused. If QEMU refuses, the next replica is made in full.
func (p *Primary) trackChanges(ctx context.Context, l protect.Link) error {
	for n := range l.EachDisk() {
		if err := p.QEMU.May(ctx, "block-dirty-bitmap-add", protect.Args{"node": protect.QuorumOf(n), "name": l.ID(bitmaps)}); err != nil {
			return err
		}
	}
	return nil
}

// bitmap is a dirty bitmap of a block node.
type bitmap struct {
	node, name string
	bytes      int64
}

// bitmaps returns our bitmaps on the guest's disks.
func (p *Primary) bitmaps(ctx context.Context) (all []bitmap, err error) {
	var nodes []struct {
		Name    string `json:"node-name"`
		Bitmaps []struct {
			Name  string `json:"name"`
			Count int64  `json:"count"`
		} `json:"dirty-bitmaps"`
	}
	if err := p.QEMU.Monitor.QMP(ctx, "query-named-block-nodes", protect.Args{"flat": true}, &nodes); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if strings.HasPrefix(b.Name, bitmaps) {
				all = append(all, bitmap{n.Name, b.Name, b.Count})
			}
		}
	}
	return all, nil
}

// changed returns how many bytes have changed on all disks since the replica of a generation joined. known is false if a
// disk has no such bitmap.
func (p *Primary) changed(ctx context.Context, l protect.Link) (bytes int64, known bool, err error) {
	all, err := p.bitmaps(ctx)
	disks := 0
	for _, b := range all {
		if b.name == l.ID(bitmaps) {
			bytes += b.bytes
			disks++
		}
	}
	return bytes, err == nil && disks == l.Disks && disks > 0, err
}

// forgetChanges removes all bitmaps except those of one generation.
func (p *Primary) forgetChanges(ctx context.Context, l protect.Link) error {
	all, err := p.bitmaps(ctx)
	for _, b := range all {
		if b.name != l.ID(bitmaps) {
			err = errors.Join(err, p.QEMU.May(ctx, "block-dirty-bitmap-remove", protect.Args{"node": b.node, "name": b.name}))
		}
	}
	return err
}

// A backup job puts a filter above its source, which copies each old block before it is overwritten, and fails that write if the
// target fails. So the source is a view of the disk, through which the guest does not write. The job may then read a block that is
// being written, which is sent again in the next round.

// viewOf names the view of a disk, and round the bitmaps of a round. That on the view has what the round sends. That on the quorum
// has what the guest writes meanwhile.
func viewOf(l protect.Link, disk int) string { return protect.Nth(l.ID(protect.Views), disk) }

func roundOf(l protect.Link) string { return l.ID("round") }

// sendChanges starts to send what has changed since an earlier replica joined. That stays in its bitmap until endRound.
func (p *Primary) sendChanges(ctx context.Context, l protect.Link, bandwidth int64) error {
	limits, err := p.Limits(ctx, l, bandwidth)
	if err != nil {
		return err
	}
	var actions []protect.Args
	for n := range l.Disks {
		// Without force-share, the job would forbid the guest to write.
		view := protect.Args{"driver": "raw", "node-name": viewOf(l, n), "file": protect.QuorumOf(n), "read-only": true, "force-share": true}
		if err := p.QEMU.Do(ctx, "blockdev-add", view); err != nil {
			return err
		}
		actions = append(actions, onBitmap("add", protect.QuorumOf(n), roundOf(l)), onBitmap("add", viewOf(l, n), roundOf(l)),
			merging(viewOf(l, n), roundOf(l), protect.QuorumOf(n), l.Earlier().ID(bitmaps)))
	}
	if err := p.QEMU.Do(ctx, "transaction", protect.Args{"actions": actions}); err != nil {
		return err
	}
	for n := range l.Disks {
		job := protect.Args{
			"device": viewOf(l, n), "job-id": l.Job(n), "target": l.Node(n), "sync": "bitmap", "bitmap": roundOf(l),
			"bitmap-mode": "never", "auto-dismiss": false, "on-target-error": "report",
		}
		if limits[n] > 0 {
			job["speed"] = limits[n]
		}
		if err := p.QEMU.Do(ctx, "blockdev-backup", job); err != nil {
			return err
		}
	}
	return nil
}

// onBitmap and merging return actions of a transaction.
func onBitmap(verb, node, name string) protect.Args {
	return protect.Args{"type": "block-dirty-bitmap-" + verb, "data": protect.Args{"node": node, "name": name}}
}

func merging(node, name, from, its string) protect.Args {
	return protect.Args{"type": "block-dirty-bitmap-merge", "data": protect.Args{"node": node, "target": name, "bitmaps": []protect.Args{{"node": from, "name": its}}}}
}

// endRound follows jobs that have sent everything. What is left to send is what the guest has written meanwhile.
func (p *Primary) endRound(ctx context.Context, l protect.Link) error {
	var actions []protect.Args
	for n := range l.Disks {
		if err := p.QEMU.Do(ctx, "job-dismiss", protect.Args{"id": l.Job(n)}); err != nil {
			return err
		}
		if err := p.QEMU.Do(ctx, "blockdev-del", protect.Args{"node-name": viewOf(l, n)}); err != nil {
			return err
		}
		quorum, since := protect.QuorumOf(n), l.Earlier().ID(bitmaps)
		actions = append(actions, onBitmap("clear", quorum, since), merging(quorum, since, quorum, roundOf(l)), onBitmap("remove", quorum, roundOf(l)))
	}
	return p.QEMU.Do(ctx, "transaction", protect.Args{"actions": actions})
}

// dropRound removes what a round that has failed has left of a disk, after its job.
func (p *Primary) dropRound(ctx context.Context, l protect.Link, disk int) error {
	return errors.Join(p.QEMU.Sweep(ctx, viewOf(l, disk)), p.QEMU.May(ctx, "block-dirty-bitmap-remove", protect.Args{"node": protect.QuorumOf(disk), "name": roundOf(l)}))
}

// sendLast sends the remaining changes while the guest is paused. A backup job flushes nothing, but stop does, also if the
// guest is paused: from here on the bitmap has only what is written later, and the rest must be there whatever ends.
func (p *Primary) sendLast(ctx context.Context, l protect.Link) error {
	if err := p.sendChanges(ctx, l, 0); err != nil {
		return err
	}
	err := protect.Until(ctx, "the last of what has changed", func(ctx context.Context) (bool, error) {
		_, ready, err := p.ResyncProgress(ctx, l)
		return ready, err
	})
	if err != nil {
		return err
	}
	if err := p.endRound(ctx, l); err != nil {
		return err
	}
	return p.QEMU.Do(ctx, "stop", nil)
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

// Resync connects to an earlier replica and brings it up to date, except for the last changes, which Join sends while the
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
