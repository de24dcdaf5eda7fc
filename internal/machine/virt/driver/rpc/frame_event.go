package rpc

import (
	"encoding/binary"
	"slices"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/driver"
)

// Numbers from qemu_protocol.x and virnetprotocol.x.
const (
	qemuProgram      = 0x20008087
	qemuMonitorEvent = 6 // QEMU_PROC_DOMAIN_MONITOR_EVENT
	messageEvent     = 2 // VIR_NET_MESSAGE
	uuidBytes        = 16
)

// readQEMUEvent decodes a packet, without its length prefix, and reports whether it is a qemu_domain_monitor_event_msg. That
// message consists of callback, domain, event, seconds, microseconds and optional data.
func readQEMUEvent(packet []byte) (e qmp.Event, ok bool) {
	x := xdr{rest: packet}
	program := x.uint()
	x.uint() // version
	procedure, kind := x.uint(), x.uint()
	if program != qemuProgram || procedure != qemuMonitorEvent || kind != messageEvent {
		return e, false
	}
	x.uint() // serial
	x.uint() // status
	x.uint() // callback
	x.text() // name of the domain
	x.take(uuidBytes)
	x.uint() // id of the domain
	e.Event = string(x.text())
	seconds := int64(x.uint())<<32 | int64(x.uint())
	e.At = driver.EventTime(seconds, int64(x.uint()))
	if x.uint() != 0 {
		e.Data = slices.Clone(x.text())
	}
	return e, !x.truncated
}

// xdr decodes RFC 4506 values. Reading past the end returns zero values and sets truncated.
type xdr struct {
	rest      []byte
	truncated bool
}

func (x *xdr) take(n int) []byte {
	if n < 0 || n > len(x.rest) {
		x.rest, x.truncated = nil, true
		return nil
	}
	b := x.rest[:n]
	x.rest = x.rest[n:]
	return b
}

func (x *xdr) uint() uint32 {
	b := x.take(4)
	if b == nil {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}

// text decodes a string, which has a length and is padded to whole words.
func (x *xdr) text() []byte {
	n := int(x.uint())
	b := x.take(n)
	x.take((4 - n%4) % 4)
	return b
}
