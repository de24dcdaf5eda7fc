//go:build lab

package mirror

import (
	"net"
	"syscall"
	"testing"

	"ftagent/internal/nbd"
)

// A guest whose own disk is full gets the error that it would get without a replica. It can still read every acknowledged write,
// and its replica has them, too.
func TestItsOwnDiskFails(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	fill, _ := p.smallDisk("small")
	p.writer.mayFail = syscall.ENOSPC // which pauses a guest with QEMU's default error policy
	p.writer.span.Store(256)
	p.boot(p.create("small/a", diskBytes))
	p.load()
	p.protect(p.create("b", diskBytes), 0)
	fill()
	p.writer.span.Store(512)
	p.until("writes fail", func() bool { return p.writer.failed.Load() > 100 })
	p.writes(100)
	p.must(p.writer.stop())
	p.has(p.away.image)

	socket, err := new(net.Dialer).DialContext(t.Context(), "unix", p.here.socket())
	p.must(err)
	defer socket.Close()
	conn, err := nbd.Open(socket, "load", nil)
	p.must(err)
	got := make([]byte, diskBytes)
	for at := 0; at < diskBytes; at += 1 << 20 {
		_, err := conn.ReadAt(got[at:][:1<<20], int64(at))
		p.must(err)
	}
	p.must(p.writer.check(got))
}
