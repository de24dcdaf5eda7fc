package rpc

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt/socket"
)

// The minimum and maximum length of a libvirt RPC packet, including the four bytes of the length:
// VIR_NET_MESSAGE_HEADER_MAX and VIR_NET_MESSAGE_MAX in virnetprotocol.x.
const (
	frameMin = 28
	frameMax = 32<<20 + 4
)

// procDownload is REMOTE_PROC_STORAGE_VOL_DOWNLOAD.
const procDownload = 209

// streamHole is VIR_NET_STREAM_HOLE, a kind of packet that go-libvirt does not know. Its payload begins with the hole's length.
const streamHole = 6

// framedConn wraps the connection to the libvirt daemon, and passes only well-formed packets to go-libvirt. go-libvirt
// allocates whatever length a packet claims, and panics if a packet is too short. With this wrapper, a server that is not
// libvirt merely loses its connection. framedConn also handles what go-libvirt cannot: QEMU's events, sparse downloads and file
// descriptors.
//
// onEnd is called once, with the reason, when reading has stopped for good. By then go-libvirt has handled all earlier packets.
type framedConn struct {
	net.Conn
	in      *bufio.Reader
	onEnd   func(error)
	onEvent atomic.Pointer[func(qmp.Event)]   // onEvent receives QEMU's events, if it is set.
	search  atomic.Pointer[driver.HoleSearch] // search is set during a sparse download.
	// fileToSend is sent with the next call, if it is set.
	fileToSend atomic.Pointer[os.File]

	ready          []byte // ready is what go-libvirt reads next.
	answeredSerial uint32 // answeredSerial is the serial number of the last download whose reply has arrived.
	finishedSerial uint32 // finishedSerial is the serial number of the last download whose data has ended.
	heldBack       []byte // heldBack holds a download's packets until its reply arrives.
}

func newFramed(c net.Conn, onEnd func(error)) *framedConn {
	return &framedConn{Conn: c, in: bufio.NewReader(c), onEnd: onEnd}
}

// setEventHandler makes Read call handle for each event of a guest's QEMU.
func (f *framedConn) setEventHandler(handle func(qmp.Event)) { f.onEvent.Store(&handle) }

// Read is called by one goroutine, go-libvirt's listener.
func (f *framedConn) Read(p []byte) (int, error) {
	for len(f.ready) == 0 {
		packet, err := readPacket(f.in)
		if err != nil {
			f.onEnd(err)
			// This must not be a *net.OpError: go-libvirt continues to read after errors that claim to be temporary.
			return 0, fmt.Errorf("read: %w", err)
		}
		if handle := f.onEvent.Load(); handle != nil {
			if e, ok := readQEMUEvent(packet[4:]); ok {
				(*handle)(e)
			}
		}
		if search := f.search.Load(); search != nil {
			reportDataOrHole(search, packet)
		}
		f.ready = f.inOrder(packet)
	}
	n := copy(p, f.ready)
	f.ready = f.ready[n:]
	return n, nil
}

// readPacket returns the next packet, including its length prefix. It also returns io.EOF if the connection ends in the middle
// of a packet.
func readPacket(in *bufio.Reader) ([]byte, error) {
	head, err := in.Peek(4)
	if err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head)
	if size < frameMin || size > frameMax {
		return nil, fmt.Errorf("a packet of %d bytes is not libvirt's protocol", size)
	}
	packet := make([]byte, size)
	if _, err = io.ReadFull(in, packet); errors.Is(err, io.ErrUnexpectedEOF) {
		err = io.EOF
	}
	return packet, err
}

// reportDataOrHole reports the data or the hole in a download packet to search. It ignores other packets.
func reportDataOrHole(search *driver.HoleSearch, packet []byte) {
	be := binary.BigEndian
	procedure := be.Uint32(packet[12:])
	kind := be.Uint32(packet[16:])
	payload := packet[frameMin:]
	switch {
	case procedure != procDownload:
	case kind == socket.Stream:
		search.PassData(uint64(len(payload)))
	case kind == streamHole && len(payload) >= 8:
		search.PassHole(be.Uint64(payload))
	}
}

// inOrder holds back the data packets of a download until its reply has arrived, and returns the bytes that go-libvirt may read
// now. libvirtd sends reply and data from different threads, and go-libvirt treats whatever comes first as the reply. It would
// then drop that data and finish the download without an error, or deadlock. A connection has only one download at a time.
//
// After a read error, libvirtd ends the data and then sends the error, which could also deadlock go-libvirt. That error packet
// is dropped, and the caller notices that the download is short.
func (f *framedConn) inOrder(packet []byte) []byte {
	be := binary.BigEndian
	procedure := be.Uint32(packet[12:])
	kind := be.Uint32(packet[16:])
	serial := be.Uint32(packet[20:])
	switch {
	case procedure != procDownload:
		return packet
	case kind == socket.Reply:
		packet = append(packet, f.heldBack...)
		f.answeredSerial = serial
		f.heldBack = nil
		return packet
	case serial == f.finishedSerial:
		return nil
	// A packet without payload ends the data.
	case len(packet) == frameMin:
		f.finishedSerial = serial
	}
	if serial == f.answeredSerial {
		return packet
	}
	f.heldBack = append(f.heldBack, packet...)
	return nil
}
