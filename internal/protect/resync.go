package protect

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ftagent/internal/wire"
)

// A copy that was disconnected only needs what has changed since. From the moment at which a copy joins, QEMU records
// changes in a dirty bitmap on each disk's quorum. They are sent in rounds, the last one while the guest is paused. A
// bitmap lasts as long as the QEMU process: after a restart of the guest, the disks are copied in full.

// bitmaps is the prefix of the bitmaps' names. The copy's generation follows it.
const bitmaps = "since"

const (
	// lastRound is how many bytes may always be left for the time when the guest is paused.
	lastRound = 4 << 20
	// tooMuch is the limit for a guest that writes about as fast as we send. Above it the disks are copied in full, in
	// a way that slows the guest's writes down.
	tooMuch = 16 << 20
)

// note makes QEMU record changes from now on. The guest is paused. If QEMU refuses, the next copy is made in full.
func (p *Primary) note(ctx context.Context, l Link) error {
	for n := range l.each() {
		if err := p.q.may(ctx, "block-dirty-bitmap-add", args{"node": quorumOf(n), "name": l.id(bitmaps)}); err != nil {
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

// notes returns our bitmaps on the guest's disks.
func (p *Primary) notes(ctx context.Context) (all []bitmap, err error) {
	var nodes []struct {
		Name    string `json:"node-name"`
		Bitmaps []struct {
			Name  string `json:"name"`
			Count int64  `json:"count"`
		} `json:"dirty-bitmaps"`
	}
	if err := p.q.m.QMP(ctx, "query-named-block-nodes", args{"flat": true}, &nodes); err != nil {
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

// changed returns how many bytes have changed on all disks since the copy of a generation joined. known is false if a
// disk has no such bitmap.
func (p *Primary) changed(ctx context.Context, l Link) (bytes int64, known bool, err error) {
	all, err := p.notes(ctx)
	disks := 0
	for _, b := range all {
		if b.name == l.id(bitmaps) {
			bytes += b.bytes
			disks++
		}
	}
	return bytes, err == nil && disks == l.Disks && disks > 0, err
}

// forgetChanges removes all bitmaps except those of one generation.
func (p *Primary) forgetChanges(ctx context.Context, l Link) error {
	all, err := p.notes(ctx)
	for _, b := range all {
		if b.name != l.id(bitmaps) {
			err = errors.Join(err, p.q.may(ctx, "block-dirty-bitmap-remove", args{"node": b.node, "name": b.name}))
		}
	}
	return err
}

// A backup job puts a filter above its source, which copies each old block before it is overwritten, and fails that write if the
// target fails. So the source is a view of the disk, through which the guest does not write. The job may then read a block that is
// being written, which is sent again in the next round.

const views = "view"

// view names the view of a disk, and round the bitmaps of a round. That on the view has what the round sends. That on the quorum
// has what the guest writes meanwhile.
func (l Link) view(disk int) string { return nth(l.id(views), disk) }

func (l Link) round() string { return l.id("round") }

// sendChanges starts to send what has changed since an earlier copy joined. That stays in its bitmap until endRound.
func (p *Primary) sendChanges(ctx context.Context, l Link, bandwidth int64) error {
	limits, err := p.limits(ctx, l, bandwidth)
	if err != nil {
		return err
	}
	var actions []args
	for n := range l.Disks {
		// Without force-share, the job would forbid the guest to write.
		view := args{"driver": "raw", "node-name": l.view(n), "file": quorumOf(n), "read-only": true, "force-share": true}
		if err := p.q.do(ctx, "blockdev-add", view); err != nil {
			return err
		}
		actions = append(actions, onBitmap("add", quorumOf(n), l.round()), onBitmap("add", l.view(n), l.round()),
			merging(l.view(n), l.round(), quorumOf(n), l.Earlier().id(bitmaps)))
	}
	if err := p.q.do(ctx, "transaction", args{"actions": actions}); err != nil {
		return err
	}
	for n := range l.Disks {
		job := args{
			"device": l.view(n), "job-id": l.job(n), "target": l.node(n), "sync": "bitmap", "bitmap": l.round(),
			"bitmap-mode": "never", "auto-dismiss": false, "on-target-error": "report",
		}
		if limits[n] > 0 {
			job["speed"] = limits[n]
		}
		if err := p.q.do(ctx, "blockdev-backup", job); err != nil {
			return err
		}
	}
	return nil
}

// onBitmap and merging return actions of a transaction.
func onBitmap(verb, node, name string) args {
	return args{"type": "block-dirty-bitmap-" + verb, "data": args{"node": node, "name": name}}
}

func merging(node, name, from, its string) args {
	return args{"type": "block-dirty-bitmap-merge", "data": args{"node": node, "target": name, "bitmaps": []args{{"node": from, "name": its}}}}
}

// Earlier returns the link of the copy that is brought up to date.
func (l Link) Earlier() Link {
	l.Generation = l.Since
	return l
}

// endRound follows jobs that have sent everything. What is left to send is what the guest has written meanwhile.
func (p *Primary) endRound(ctx context.Context, l Link) error {
	var actions []args
	for n := range l.Disks {
		if err := p.q.do(ctx, "job-dismiss", args{"id": l.job(n)}); err != nil {
			return err
		}
		if err := p.q.do(ctx, "blockdev-del", args{"node-name": l.view(n)}); err != nil {
			return err
		}
		quorum, since := quorumOf(n), l.Earlier().id(bitmaps)
		actions = append(actions, onBitmap("clear", quorum, since), merging(quorum, since, quorum, l.round()), onBitmap("remove", quorum, l.round()))
	}
	return p.q.do(ctx, "transaction", args{"actions": actions})
}

// dropRound removes what a round that has failed has left of a disk, after its job.
func (p *Primary) dropRound(ctx context.Context, l Link, disk int) error {
	return errors.Join(p.q.sweep(ctx, l.view(disk)), p.q.may(ctx, "block-dirty-bitmap-remove", args{"node": quorumOf(disk), "name": l.round()}))
}

// sendLast sends the remaining changes while the guest is paused. A backup job flushes nothing, but stop does, also if the
// guest is paused: from here on the bitmap has only what is written later, and the rest must be there whatever ends.
func (p *Primary) sendLast(ctx context.Context, l Link) error {
	if err := p.sendChanges(ctx, l, 0); err != nil {
		return err
	}
	err := until(ctx, "the last of what has changed", func(ctx context.Context) (bool, error) {
		_, ready, err := p.Mirrored(ctx, l)
		return ready, err
	})
	if err != nil {
		return err
	}
	if err := p.endRound(ctx, l); err != nil {
		return err
	}
	return p.q.do(ctx, "stop", nil)
}

// kept returns the generation of an earlier copy on the new host that can be brought up to date, or 0.
func (t *orderRun) kept(ctx context.Context) (int, error) {
	m := t.mark.Replication
	if m.Generation == 0 || m.Peer.Host != t.o.Move.To {
		return 0, nil
	}
	_, known, err := t.p.changed(ctx, t.copyLink(m.Generation, wire.Endpoint{}))
	if err != nil || !known {
		return 0, err
	}
	return m.Generation, nil
}

// CatchUp connects to an earlier copy and brings it up to date, except for the last changes, which Join sends while the
// guest is paused. wait blocks until everything that is being sent has arrived. If the guest writes faster than we can
// send, the disks are copied in full instead. So are those of a guest whose I/O threads do not allow a backup job, unless
// little has changed.
func (p *Primary) CatchUp(ctx context.Context, l *Link, bandwidth int64, wait func() error) error {
	for n := range l.Disks {
		if err := p.open(ctx, *l, n); err != nil {
			return err
		}
	}
	clash, err := p.q.threadsClash(ctx)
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
			if err := p.keepDisks(ctx, *l, bandwidth); err != nil {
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
