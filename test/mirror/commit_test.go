//go:build lab

package mirror

import (
	"bytes"
	"testing"
)

// Both images have a page cache, and the replica's disk is the slower one. The guest commits often enough for the relay to flush ahead,
// and sometimes writes more than that expects. Whenever a flush is acknowledged, both hosts could lose their page caches.
func TestAnAcknowledgedFlushIsOnBothDisks(t *testing.T) {
	t.Parallel()
	const writeBytes = 64 << 10 // the replica takes longer for it than the test takes to look
	p := newPair(t)
	near, far := p.storage("near", 8, 0), p.storage("far", 8, 512<<10)
	guest := p.byHand(p.create("near/a", 1<<20))
	cached(p, p.create("far/b", 1<<20))
	p.must(p.replicate(t.Context(), p.away.Target, 0))
	written := 0
	for commit, writes := range []int{1, 1, 1, 1, 1, 1, 2, 0, 1, 1, 3, 1, 1} {
		for range writes {
			_, err := guest.conn.WriteAt(bytes.Repeat([]byte{newer}, writeBytes), int64(written))
			p.must(err)
			written += writeBytes
		}
		p.must(guest.conn.Flush())
		if there, here := far.stored(newer), near.stored(newer); there != written || here != written {
			t.Fatalf("after commit %d the guest's disk has %d bytes and the replica's %d, want %d", commit, here, there, written)
		}
	}
}
