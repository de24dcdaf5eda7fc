package qemusim

import (
	"sync"
	"time"

	"ftagent/internal/ft"
)

// World is a set of hosts whose QEMUs can connect to each other. The zero value has no hosts.
type World struct {
	// Reaches reports whether connections between two hosts work. If it is nil, all of them do. It is called while the world is
	// locked.
	Reaches func(a, b ft.HostID) bool
	// Acknowledged is called when a write is acknowledged to a guest, with the content of its disks before and after the write.
	// The world is locked. It may be nil.
	Acknowledged func(q *QEMU, before, after Content)
	// Stored is called before Acknowledged for each local disk, with the disk's image. It may be nil.
	Stored func(q *QEMU, image string, before, after Content)
	// Flushes is called after Acknowledged, and reports whether the guest flushes its disks with this write. If it is nil,
	// every write is flushed and no image ever loses data.
	Flushes func(q *QEMU) bool
	// Zeroed is called when zeroes are written to a guest's discard area (trim.go). discarded is false if the guest has written
	// there since. The world is locked. It may be nil.
	Zeroed func(q *QEMU, discarded bool)
	// Time schedules QEMU's background activity. If it is nil, everything happens at once.
	Time Time
	// Wrong is called for any action that would make a guest lose data. If it is nil, the action is recorded only in QEMU.Said.
	Wrong func(q *QEMU, text string)
	// Changed is called when a host's guests have changed. It may be nil.
	Changed func(h *Host)
	// Written is called when SetPair replaces a guest's metadata, while the world is locked. It may be nil.
	Written func(h *Host, before, after *ft.PairMetadata)
	// Started is called for each QEMU that starts, while the world is locked. It may be nil.
	Started func(q *QEMU)
	// Epoch is the date at which the clocks of the hosts begin.
	Epoch time.Time
	// Shared are the images that all hosts see.
	Shared map[string]bool
	// Rounds, unless it is 0, overrides the size in bytes of the disks of a waiting secondary.
	Rounds uint64
	// Boots is the number of queries for which a newly started guest reports that its NIC has no driver yet.
	Boots int
	// ReportsStops makes libvirt report why a guest is not running. Otherwise libvirt reports only crashes.
	ReportsStops bool
	// Load is nil unless bytes are counted.
	Load *Load

	mu    sync.Mutex
	hosts []*Host
	begun uint64 // counts the QEMUs that were started
	links uint64 // counts connections

	contents uint64 // counts the disk contents that were created
}

// Time is a clock that the caller drives, such as the cluster simulator's.
type Time interface {
	Now() time.Duration
	// After makes a QEMU do something later.
	After(q *QEMU, d time.Duration, what string, do func())
	// CopyDisk and CopyMemory return how long it takes to copy a primary's disk or memory.
	CopyDisk(q *QEMU) time.Duration
	CopyMemory(q *QEMU) time.Duration
}

// Begin sets the world's clock, and starts the checkpoints of the COLO pairs that already exist.
func (w *World) Begin(t Time) {
	w.Time = t
	for _, h := range w.hosts {
		for _, q := range h.qemus() {
			if q.Mode == "primary" {
				q.checkpoints(q.count)
			}
		}
	}
}

// Lock locks the world, for tests that change it while others use it.
func (w *World) Lock() { w.mu.Lock() }

// Unlock unlocks the world.
func (w *World) Unlock() { w.mu.Unlock() }

// after runs do later, or at once if there is no Time, with the world locked.
func (q *QEMU) after(d time.Duration, what string, do func()) {
	w := q.w
	if w == nil || w.Time == nil {
		do()
		return
	}
	w.Time.After(q, d, what, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		do()
	})
}

func (w *World) now() time.Duration {
	if w == nil || w.Time == nil {
		return 0
	}
	return w.Time.Now()
}

// reaches reports whether connections between two QEMUs work.
func (w *World) reaches(a, b *QEMU) bool { return w.replicates(a.host, b.host) }

// replicates reports whether the replication network works between two hosts.
func (w *World) replicates(a, b *Host) bool {
	return a == b || w.Reaches == nil || w.Reaches(a.Name, b.Name)
}

// at returns the QEMUs on the host with this address.
func (w *World) at(address string) []*QEMU {
	for _, h := range w.hosts {
		if h.Address == address {
			return h.qemus()
		}
	}
	return nil
}
