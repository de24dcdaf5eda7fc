//go:build lab

package mirror

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// Neither QEMU has a page fault for each page of a first copy, also if an agent has ended in the middle of PrimeHeap.
func TestACopyReusesItsBuffers(t *testing.T) {
	t.Parallel()
	const copied = 256 << 20
	p, ctx := newPair(t), t.Context()
	image := p.create("a", 0)
	p.must(os.WriteFile(image, bytes.Repeat([]byte{1}, copied), 0o600))
	p.boot(image)
	p.must(p.insert(ctx))
	p.must(p.q.ChardevAdd(ctx, "ftagent-primer", qmp.Ring{Bytes: 16 << 20}))
	p.startReplica(p.create("b", copied))
	p.must(protect.On(p.away).PrimeHeap(ctx))

	guest, replica := p.pageFaults(p.here), p.pageFaults(p.away.qemu)
	p.must(p.replicate(ctx, p.away.Target, 0))
	guest, replica = p.pageFaults(p.here)-guest, p.pageFaults(p.away.qemu)-replica
	if pages := copied / os.Getpagesize(); max(guest, replica) > pages/5 {
		t.Errorf("%d pages have cost the guest's QEMU %d faults, and the replica %d", pages, guest, replica)
	}
	if left, err := p.q.QueryChardev(ctx); !slices.Equal(left, []string{"monitor"}) {
		t.Errorf("got the character devices %v, %v, want only the monitor", left, err)
	}
}

// pageFaults returns the minor faults of a process.
func (p *pair) pageFaults(q *qemu) int {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", q.process.Process.Pid))
	p.must(err)
	n, err := strconv.Atoi(strings.Fields(string(stat))[9])
	p.must(err)
	return n
}
