// Package virttest is a fake libvirt daemon for tests, which speaks libvirt's RPC protocol.
package virttest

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
)

// RPC procedures of remote_protocol.x that the fake answers.
const (
	procConnectOpen     = 1
	ProcGetXML          = 14
	ProcLookupByUUID    = 24
	ProcSupportsFeature = 60
	procAuthList        = 66
	ProcIsPersistent    = 151
	ProcGetLibVersion   = 157
	ProcGetState        = 212
	ProcGetControlInfo  = 229
	ProcGetMetadata     = 265
	ProcListPools       = 281
	ProcGetJobStats     = 298
	ProcMigratePerform  = 305
	procRegisterEvent   = 316
	procListAllDomains  = 273
	procEventLifecycle  = 318
	ProcAllStats        = 344
	ProcPoolByPath      = 391
	ProcRefreshPool     = 83
	ProcGetCapabilities = 7
	ProcPoolInfo        = 87
	ProcPoolXML         = 88
	ProcGetFreePages    = 340
)

// programOfQEMU is the number of libvirt's second program.
const programOfQEMU = 0x20008087

// ProcOfQEMU is added to the procedures of libvirt's second program, for QEMU.
const ProcOfQEMU = 1 << 16

// ProcMonitorRegister subscribes to the events of a guest's QEMU.
const ProcMonitorRegister = ProcOfQEMU + 4

// FakeDaemon implements the protocol of a libvirt daemon. It can be down or frozen (it reads and does not answer), and
// give any answer.
type FakeDaemon struct {
	Mu      sync.Mutex
	Down    bool
	thaw    chan struct{} // not nil: frozen until it is closed
	Answers map[uint32]func(args []byte) Reply
	Conns   map[net.Conn]bool
	Asked   chan uint32 // the procedures in answers, in the order of the calls
	// BesideEvents are the other procedures that were called on a connection with subscriptions.
	BesideEvents []uint32
	// StorageRestarts counts the restarts of virtstoraged. A connection that has used an earlier one never reaches storage again.
	StorageRestarts int
}

// Reply is the payload of an answer, or an error. hang means that there is no answer.
type Reply struct {
	Payload []byte
	Code    uint32
	Message string
	Hang    bool
	After   time.Duration // the answer comes so late, and others overtake it
}

// NewFake returns a daemon that is up, and knows only its version.
func NewFake() *FakeDaemon {
	return &FakeDaemon{
		Conns: map[net.Conn]bool{},
		Asked: make(chan uint32, 1000),
		Answers: map[uint32]func([]byte) Reply{
			ProcGetLibVersion: func([]byte) Reply { return Reply{Payload: U64(nil, 9000000)} },
		},
	}
}

// Dial returns a new connection to the daemon.
func (d *FakeDaemon) Dial(context.Context) (net.Conn, error) {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	if d.Down {
		return nil, syscall.ECONNREFUSED
	}
	ours, theirs := net.Pipe()
	d.Conns[theirs] = true
	go d.serve(theirs)
	return ours, nil
}

func (d *FakeDaemon) serve(c net.Conn) {
	defer func() { _ = c.Close() }()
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
		if binary.BigEndian.Uint32(head[4:]) == programOfQEMU {
			proc += ProcOfQEMU
		}
		serial := binary.BigEndian.Uint32(head[20:])
		d.Mu.Lock()
		thaw, answer := d.thaw, d.Answers[proc]
		if proc == procRegisterEvent || proc == ProcMonitorRegister {
			subscribed = true
		} else if subscribed {
			d.BesideEvents = append(d.BesideEvents, proc)
		}
		if proc == ProcListPools || proc == ProcPoolByPath {
			if storageDaemon < 0 {
				storageDaemon = d.StorageRestarts
			}
			if storageDaemon != d.StorageRestarts {
				answer = func([]byte) Reply { return Reply{Code: 1, Message: "internal error: client socket is closed"} }
			}
		}
		d.Mu.Unlock()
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

func (d *FakeDaemon) reply(c net.Conn, proc, serial uint32, answer func([]byte) Reply, args []byte, callbacks *uint32) {
	var r Reply
	switch {
	case answer != nil:
		r = answer(args)
		d.Asked <- proc
	case proc == procAuthList:
		r.Payload = U32(nil, 0)
	case proc == procListAllDomains:
		r.Payload = U32(U32(nil, 0), 0)
	case proc == procConnectOpen:
	case proc == procRegisterEvent:
		*callbacks++
		r.Payload = U32(nil, *callbacks)
	default:
		r.Code, r.Message = 3, "this function is not supported"
	}
	if r.Hang {
		return
	}
	status := uint32(0)
	if r.Code != 0 {
		status = 1
		r.Payload = U32(Str(U32(U32(U32(nil, r.Code), 10), 1), r.Message), 2)
	}
	send := func() { _, _ = c.Write(Packet(proc, 1, serial, status, r.Payload)) } // the client may be gone
	if r.After > 0 {
		time.AfterFunc(r.After, send)
		return
	}
	send()
}

// Event sends a lifecycle event on every connection that has subscribed to it.
func (d *FakeDaemon) Event() {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	body := U32(U32(Dom(U32(nil, 1), "g", 1, 7), 2), 0)
	for c := range d.Conns {
		go func() { _, _ = c.Write(Packet(procEventLifecycle, 2, 0, 0, body)) }()
	}
}

// Set replaces the answer to a procedure.
func (d *FakeDaemon) Set(proc uint32, answer func([]byte) Reply) {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	d.Answers[proc] = answer
}

// Freeze holds back all answers until Unfreeze is called.
func (d *FakeDaemon) Freeze() {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	d.thaw = make(chan struct{})
}

// Unfreeze ends Freeze.
func (d *FakeDaemon) Unfreeze() {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	close(d.thaw)
	d.thaw = nil
}

// Kill closes all connections. down means that new ones are refused.
func (d *FakeDaemon) Kill(down bool) {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	d.Down = down
	for c := range d.Conns {
		_ = c.Close()
		delete(d.Conns, c)
	}
}

// The following functions are the part of XDR that the answers need.

// U32 appends an unsigned int.
func U32(b []byte, v uint32) []byte { return binary.BigEndian.AppendUint32(b, v) }

// U64 appends an unsigned hyper.
func U64(b []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(b, v) }

// Str appends a string.
func Str(b []byte, s string) []byte {
	b = append(U32(b, uint32(len(s))), s...)
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return b
}

// Dom is a domain whose uuid ends with the byte n. id -1 means that it is not active.
func Dom(b []byte, name string, n byte, id int32) []byte {
	b = append(Str(b, name), make([]byte, 15)...)
	b = append(b, n)
	return U32(b, uint32(id))
}

// IntParam appends a typed parameter of the type int.
func IntParam(b []byte, field string, v int32) []byte {
	return U32(U32(Str(b, field), 1), uint32(v))
}

// UllongParam appends a typed parameter of the type unsigned long long.
func UllongParam(b []byte, field string, v uint64) []byte { return U64(U32(Str(b, field), 4), v) }

// StringParam appends a typed parameter of the type string.
func StringParam(b []byte, field, v string) []byte { return Str(U32(Str(b, field), 7), v) }

// Packet returns a packet of libvirt's main program, with its length.
func Packet(proc, typ, serial, status uint32, payload []byte) []byte {
	b := U32(nil, uint32(28+len(payload)))
	for _, v := range []uint32{0x20008086, 1, proc, typ, serial, status} {
		b = U32(b, v)
	}
	return append(b, payload...)
}

// Serve calls run, which runs a client of the fake, until the test ends.
func (d *FakeDaemon) Serve(t *testing.T, run func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context())) // the test's context ends before the cleanup
	ended := make(chan error)
	go func() { ended <- run(ctx) }()
	t.Cleanup(func() {
		synctest.Wait() // go-libvirt has a harmless race if a connection ends while it is made
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
		d.Kill(true)
	})
}

// pinger is a client of the fake that announces its changes.
type pinger interface {
	Ping(context.Context) error
	Changes() <-chan struct{}
}

// AwaitPing waits for changes until libvirt answers.
func AwaitPing(t *testing.T, c pinger) {
	t.Helper()
	for c.Ping(t.Context()) != nil {
		<-c.Changes()
	}
	synctest.Wait()
}

// Drain takes the pending change, if there is one.
func Drain(c pinger) {
	synctest.Wait()
	select {
	case <-c.Changes():
	default:
	}
}
