package nbd

import (
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// A server with Nagle's algorithm sends no reply while the one before is unacknowledged.
func TestHurryLeavesNoReplyUnacknowledged(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer ln.Close()
	near, err := net.Dial("tcp", ln.Addr().String())
	must(err)
	defer near.Close()
	far, err := ln.Accept()
	must(err)
	defer far.Close()
	raw, err := far.(*net.TCPConn).SyscallConn()
	must(err)
	c, s := newConn(newSocket(near), near, disk), newConn(newSocket(far), far, disk)
	const rounds = 100
	late := 0
	for range rounds {
		must(errors.Join(c.WriteRequest(Request{Command: Flush}, nil), c.Send()))
		_, err := s.ReadRequest()
		must(errors.Join(err, s.WriteReply(Reply{}, nil), s.Send()))
		_, err = c.ReadReply()
		must(err)
		c.Hurry()
		must(raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			must(err)
			late += int(info.Unacked)
		}))
	}
	if late > rounds/2 { // the kernel may deliver an acknowledgement a moment later
		t.Errorf("%d of %d replies were not acknowledged", late, rounds)
	}
}
