package virt

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// RPC procedures of remote_protocol.x that the fake answers.
const (
	procConnectOpen     = 1
	procGetXML          = 14
	procLookupByUUID    = 24
	procSupportsFeature = 60
	procAuthList        = 66
	procIsPersistent    = 151
	procGetLibVersion   = 157
	procGetState        = 212
	procGetControlInfo  = 229
	procGetMetadata     = 265
	procListPools       = 281
	procGetJobStats     = 298
	procMigratePerform  = 305
	procRegisterEvent   = 316
	procListAllDomains  = 273
	procEventLifecycle  = 318
	procAllStats        = 344
	procPoolByPath      = 391
	procRefreshPool     = 83
)

// procOfQEMU is added to the procedures of libvirt's second program, for QEMU.
const procOfQEMU = 1 << 16

const procMonitorRegister = procOfQEMU + 4

// fakeDaemon implements the protocol of a libvirt daemon. It can be down or frozen (it reads and does not answer), and
// give any answer.
type fakeDaemon struct {
	mu      sync.Mutex
	down    bool
	thaw    chan struct{} // not nil: frozen until it is closed
	answers map[uint32]func(args []byte) reply
	conns   map[net.Conn]bool
	asked   chan uint32 // the procedures in answers, in the order of the calls
	// besideEvents are the other procedures that were called on a connection with subscriptions.
	besideEvents []uint32
	// storageRestarts counts the restarts of virtstoraged. A connection that has used an earlier one never reaches storage again.
	storageRestarts int
}

// reply is the payload of an answer, or an error. hang means that there is no answer.
type reply struct {
	payload []byte
	code    uint32
	message string
	hang    bool
	after   time.Duration // the answer comes so late, and others overtake it
}

func newFake() *fakeDaemon {
	return &fakeDaemon{
		conns: map[net.Conn]bool{},
		asked: make(chan uint32, 1000),
		answers: map[uint32]func([]byte) reply{
			procGetLibVersion: func([]byte) reply { return reply{payload: u64(nil, 9000000)} },
		},
	}
}

func (d *fakeDaemon) Dial(context.Context) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.down {
		return nil, syscall.ECONNREFUSED
	}
	ours, theirs := net.Pipe()
	d.conns[theirs] = true
	go d.serve(theirs)
	return ours, nil
}

func (d *fakeDaemon) serve(c net.Conn) {
	defer c.Close()
	var callbacks uint32
	subscribed := false
	storageDaemon := -1
	for {
		var head [28]byte
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return
		}
		args := make([]byte, binary.BigEndian.Uint32(head[:])-28)
		if _, err := io.ReadFull(c, args); err != nil {
			return
		}
		proc := binary.BigEndian.Uint32(head[12:])
		if binary.BigEndian.Uint32(head[4:]) == qemuProgram {
			proc += procOfQEMU
		}
		serial := binary.BigEndian.Uint32(head[20:])
		d.mu.Lock()
		thaw, answer := d.thaw, d.answers[proc]
		if proc == procRegisterEvent || proc == procMonitorRegister {
			subscribed = true
		} else if subscribed {
			d.besideEvents = append(d.besideEvents, proc)
		}
		if proc == procListPools || proc == procPoolByPath {
			if storageDaemon < 0 {
				storageDaemon = d.storageRestarts
			}
			if storageDaemon != d.storageRestarts {
				answer = func([]byte) reply { return reply{code: 1, message: "internal error: client socket is closed"} }
			}
		}
		d.mu.Unlock()
		if thaw != nil {
			go func() { // keep reading, like a socket's buffer
				<-thaw
				d.reply(c, proc, serial, answer, args, &callbacks)
			}()
			continue
		}
		d.reply(c, proc, serial, answer, args, &callbacks)
	}
}

func (d *fakeDaemon) reply(c net.Conn, proc, serial uint32, answer func([]byte) reply, args []byte, callbacks *uint32) {
	var r reply
	switch {
	case answer != nil:
		r = answer(args)
		d.asked <- proc
	case proc == procAuthList:
		r.payload = u32(nil, 0)
	case proc == procListAllDomains:
		r.payload = u32(u32(nil, 0), 0)
	case proc == procConnectOpen:
	case proc == procRegisterEvent:
		*callbacks++
		r.payload = u32(nil, *callbacks)
	default:
		r.code, r.message = 3, "this function is not supported"
	}
	if r.hang {
		return
	}
	status := uint32(0)
	if r.code != 0 {
		status = 1
		r.payload = u32(str(u32(u32(u32(nil, r.code), 10), 1), r.message), 2)
	}
	send := func() { _, _ = c.Write(packet(proc, 1, serial, status, r.payload)) } // the client may be gone
	if r.after > 0 {
		time.AfterFunc(r.after, send)
		return
	}
	send()
}

// event sends a lifecycle event on every connection that has subscribed to it.
func (d *fakeDaemon) event() {
	d.mu.Lock()
	defer d.mu.Unlock()
	body := u32(u32(dom(u32(nil, 1), "g", 1, 7), 2), 0)
	for c := range d.conns {
		go func() { _, _ = c.Write(packet(procEventLifecycle, 2, 0, 0, body)) }()
	}
}

func (d *fakeDaemon) set(proc uint32, answer func([]byte) reply) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.answers[proc] = answer
}

func (d *fakeDaemon) freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.thaw = make(chan struct{})
}

func (d *fakeDaemon) unfreeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.thaw)
	d.thaw = nil
}

// kill closes all connections. down means that new ones are refused.
func (d *fakeDaemon) kill(down bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.down = down
	for c := range d.conns {
		_ = c.Close()
		delete(d.conns, c)
	}
}

// The part of XDR that the answers need.

func u32(b []byte, v uint32) []byte { return binary.BigEndian.AppendUint32(b, v) }
func u64(b []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(b, v) }
func str(b []byte, s string) []byte {
	b = append(u32(b, uint32(len(s))), s...)
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return b
}

// dom is a domain whose uuid ends with the byte n. id -1 means that it is not active.
func dom(b []byte, name string, n byte, id int32) []byte {
	b = append(str(b, name), make([]byte, 15)...)
	b = append(b, n)
	return u32(b, uint32(id))
}

func intParam(b []byte, field string, v int32) []byte {
	return u32(u32(str(b, field), 1), uint32(v))
}
func ullongParam(b []byte, field string, v uint64) []byte { return u64(u32(str(b, field), 4), v) }
func stringParam(b []byte, field, v string) []byte        { return str(u32(str(b, field), 7), v) }

func packet(proc, typ, serial, status uint32, payload []byte) []byte {
	b := u32(nil, uint32(28+len(payload)))
	for _, v := range []uint32{0x20008086, 1, proc, typ, serial, status} {
		b = u32(b, v)
	}
	return append(b, payload...)
}

// start runs a client of the fake until the test ends.
func start(t *testing.T, d *fakeDaemon) *Client {
	t.Helper()
	c, err := New(Options{Socket: "/run/x", Dial: d.Dial, Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context())) // the test's context ends before the cleanup
	ended := make(chan error)
	go func() { ended <- c.Run(ctx) }()
	t.Cleanup(func() {
		synctest.Wait() // go-libvirt has a harmless race if a connection ends while it is made
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
		d.kill(true)
	})
	return c
}
