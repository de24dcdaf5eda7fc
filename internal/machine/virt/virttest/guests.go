package virttest

import (
	"fmt"

	"ftagent/internal/machine/virtxml/metadata"
)

// UUIDN returns the UUID of guest n.
func UUIDN(n byte) string { return fmt.Sprintf("00000000-0000-0000-0000-%012x", n) }

// Migrating returns a fake that has the guest 1 and keeps a migration running until end receives its result.
func Migrating(end <-chan Reply) *FakeDaemon {
	d := NewFake()
	d.Set(ProcLookupByUUID, func(args []byte) Reply {
		if args[15] != 1 {
			return Reply{Code: 42, Message: "Domain not found"}
		}
		return Reply{Payload: Dom(nil, "g", 1, 7)}
	})
	d.Set(ProcMigratePerform, func([]byte) Reply { return <-end })
	return d
}

// Record returns an element of virConnectGetAllDomainStats: state for STATE, a disk vda of one GiB and a byte for
// BLOCK.
func Record(b []byte, name string, n byte, id, state, reason int32, block bool) []byte {
	b = Dom(b, name, n, id)
	if block {
		b = U32(b, 3)
		b = U32(U32(Str(b, "block.count"), 2), 1)
		b = StringParam(b, "block.0.name", "vda")
		return UllongParam(b, "block.0.capacity", 1<<30+1)
	}
	b = U32(b, 2)
	b = IntParam(b, "state.state", state)
	return IntParam(b, "state.reason", reason)
}

// SmallGuest returns a domain with one local disk.
func SmallGuest(name string, n byte) string {
	return `<domain><name>` + name + `</name><uuid>` + UUIDN(n) + `</uuid><memory unit='KiB'>1048576</memory><vcpu>2</vcpu>
		<metadata><ft:pair xmlns:ft='` + metadata.PairNamespace + `' name='p' role='secondary'/></metadata>
		<devices><disk type='file'><source file='/a/` + name + `'/><target dev='vda'/></disk></devices></domain>`
}

// Hosting returns a fake with guests b (1, running), a (2, shut off), in (3, paused for a migration) and gone (4),
// which is undefined while it is listed.
func Hosting() *FakeDaemon {
	d := NewFake()
	names := map[byte]string{1: "b", 2: "a", 3: "in"}
	d.Set(ProcAllStats, func(args []byte) Reply {
		if n := args[3]; n == 0 { // all of them: the states
			b := U32(nil, 4)
			b = Record(b, "b", 1, 7, 1, 1, false)
			b = Record(b, "a", 2, -1, 5, 0, false)
			b = Record(b, "in", 3, 8, 3, 2, false)
			return Reply{Payload: Record(b, "gone", 4, -1, 5, 0, false)}
		}
		n := args[len(args)-13] // one of them: count, name, uuid, id, stats, flags
		return Reply{Payload: Record(U32(nil, 1), names[n], n, 7, 0, 0, true)}
	})
	d.Set(ProcGetXML, func(args []byte) Reply {
		n := args[len(args)-9] // name, uuid, id, flags
		if names[n] == "" {
			return Reply{Code: 42, Message: "Domain not found"}
		}
		return Reply{Payload: Str(nil, SmallGuest(names[n], n))}
	})
	d.Set(ProcGetJobStats, func([]byte) Reply { return Reply{Code: 55, Message: "only on the source host"} })
	d.Set(ProcListPools, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 0), 0)} })
	return d
}

// WithImagePool returns a daemon that has a guest, and a storage pool for every directory.
func WithImagePool() *FakeDaemon {
	const procCapabilities, procRefreshPool, procPoolByPath = 7, 83, 391
	d := Migrating(nil)
	d.Set(procCapabilities, func([]byte) Reply { return Reply{Payload: Str(nil, "<capabilities/>")} })
	d.Set(procPoolByPath, func([]byte) Reply { return Reply{Payload: append(Str(nil, "images"), make([]byte, 16)...)} })
	d.Set(procRefreshPool, func([]byte) Reply { return Reply{} })
	return d
}

// SomeVolume is the answer to a call that returns a volume of that pool.
func SomeVolume() Reply { return Reply{Payload: Str(Str(Str(nil, "images"), "web"), "key")} }
