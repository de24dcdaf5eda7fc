// Package capability finds out whether a host offers what a guest needs.
package capability

import (
	"sync"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/inventory"
	"ftagent/internal/machine/virt/qemu"
	"ftagent/internal/machine/virt/storage"
)

// Options configure a Prober.
type Options struct {
	Daemon *daemon.Daemon
	Files  *hostfs.Files
	Store  *storage.Store
	Guests *inventory.Cache
	QEMU   *qemu.Processes
}

// Prober finds out what this host offers, and what its guests need. Its methods are safe for use by several goroutines.
type Prober struct {
	daemon *daemon.Daemon
	files  *hostfs.Files
	store  *storage.Store
	guests *inventory.Cache
	qemu   *qemu.Processes

	emulators emulators // emulators caches what this host's QEMU binaries support.

	mu  sync.Mutex
	cpu knownFeatures
}

// New returns a Prober that has probed nothing yet.
func New(o Options) *Prober {
	return &Prober{daemon: o.Daemon, files: o.Files, store: o.Store, guests: o.Guests, qemu: o.QEMU}
}
