//go:build lab

package mirror

import (
	"errors"
	"syscall"
	"testing"

	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
	"ftagent/internal/relay/nbd"
)

const badSector = 5 << 20

// rot makes one sector of the replica unreadable, with the error that Linux gives for a bad medium.
func (p *pair) rot() {
	p.Helper()
	rule := object{"event": "none", "iotype": "read", "errno": int(syscall.ENODATA), "sector": badSector / sectorBytes}
	p.do(p.away.qemu, "blockdev-add", object{"driver": "blkdebug", "node-name": "fault", "image": libvirts, "inject-error": []object{rule}})
	c := qmp.On(p.away)
	p.must(c.BlockExportAdd(p.Context(), qmp.Export{ID: "fault", Node: "fault", Name: "fault"})) // activates it in a process that waits
	p.must(c.BlockdevReopen(p.Context(), qmp.Raw{Name: "gate", Of: "fault"}))
	p.damage(p.away.image, badSector) // shows whether anybody writes there
}

// A verification overwrites a sector that the replica cannot read, which is how a disk gets it back, and goes on behind it.
func TestAnUnreadableSectorIsRewritten(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.byHand(p.filled("a", nil, 8))
	direct(p, p.create("b", 8<<20))
	p.must(p.replicate(t.Context(), p.away.Target, 0))
	p.rot()
	p.damage(p.away.image, 8<<20-1)
	if is := p.verify(); is.DifferentBytes != relay.BlockBytes+sectorBytes || hasFailed(p.seen()) {
		t.Errorf("%+v and %+v: want a block and a sector that differ, and a well replica", is, p.seen())
	}
	p.equal(p.here.image, p.away.image)
}

// A comparison takes it for a difference, and not for a reason to copy the whole disk.
func TestAnUnreadableSectorOfAnOldImage(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.byHand(p.filled("a", nil, 8)).leave()
	direct(p, p.filled("b", nil, 8))
	p.rot()
	if different, err := p.compare(func() {}); err != nil || different == 0 || different > 2<<20 {
		t.Fatalf("%d bytes differ: %v", different, err)
	}
	p.must(p.replicate(t.Context(), p.away.Target, 0))
	p.equal(p.here.image, p.away.image)
}

// A guest runs on its replica alone, and reads a sector that is unreadable there. It gets an error, and goes on.
func TestAnUnreadableSectorOfASoleReplica(t *testing.T) {
	t.Parallel()
	p, ctx := newPair(t), t.Context()
	p.boot(p.filled("a", nil, 8))
	p.must(p.insert(ctx))
	direct(p, p.create("b", 8<<20))
	p.must(p.replicate(ctx, p.away.Target, 0))
	p.must(p.relay.PinReplica(ctx, uuid, p.away.Generation))
	p.must(datapath.GoDiskless(ctx, p.q, p.guest, p.disks))
	p.rot()
	guest := p.handOn("sole-" + disk.Target)
	p.keeps(begin(func() error {
		if _, err := guest.conn.ReadAt(make([]byte, sectorBytes), badSector); !errors.Is(err, nbd.EIO) {
			return errors.Join(errors.New("the read does not get EIO"), err)
		}
		_, err := guest.conn.ReadAt(make([]byte, sectorBytes), badSector+sectorBytes)
		return err
	}))
	guest.write(0, 1)
}
