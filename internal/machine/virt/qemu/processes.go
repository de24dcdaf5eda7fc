// Package qemu talks to a guest's QEMU process through libvirt.
package qemu

import (
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/inventory"

	"github.com/rs/zerolog"
)

// Options configure Processes.
type Options struct {
	Daemon *daemon.Daemon
	Files  *hostfs.Files
	Guests *inventory.Cache
	Log    zerolog.Logger
}

// Processes gives access to the QEMU processes of this host's guests. Its methods are safe for use by several goroutines.
type Processes struct {
	daemon *daemon.Daemon
	files  *hostfs.Files
	guests *inventory.Cache
	log    zerolog.Logger
}

// New returns the QEMU processes of a daemon.
func New(o Options) *Processes {
	return &Processes{daemon: o.Daemon, files: o.Files, guests: o.Guests, log: o.Log}
}
