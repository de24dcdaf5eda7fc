// Package storage accesses the files of guests through libvirt's storage pools: images, media and the state of a TPM.
package storage

import (
	"context"
	"sync"
	"time"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/lvm"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/editor"

	"github.com/rs/zerolog"
)

// Options configure a Store.
type Options struct {
	Daemon *daemon.Daemon
	Files  *hostfs.Files
	// SharedPaths are directories that several hosts share. Disks and pools below them count as shared.
	SharedPaths []string
	// VolumesSocket is the socket of the LVM helper service (lvm.Socket). If it is empty, thin volumes are not supported.
	VolumesSocket string
	Log           zerolog.Logger
}

// Store gives access to this host's storage. Its methods are safe for use by several goroutines.
type Store struct {
	daemon        *daemon.Daemon
	files         *hostfs.Files
	sharedPaths   []string
	volumesSocket string
	log           zerolog.Logger

	dirAccess     chan struct{} // dirAccess is a semaphore that admits one call of inDir at a time.
	groupListings sync.Map      // groupListings holds a semaphore for each directory below /dev. See withStableListing.
	mediumSums    sync.Map      // mediumSums holds a knownSum for each CD-ROM image or other medium, by path.
	wipes         wipeState

	mu          sync.Mutex
	pools       diskxml.Storage // pools is the last known state of the storage pools.
	poolsReadAt time.Time
	thin        lvm.Volumes // thin is the last known list of thin LVM volumes.
	thinReadAt  time.Time
}

// New returns a Store that knows no pool until ReadPools is called.
func New(o Options) *Store {
	return &Store{
		daemon: o.Daemon, files: o.Files, sharedPaths: o.SharedPaths, volumesSocket: o.VolumesSocket, log: o.Log,
		dirAccess: make(chan struct{}, 1), pools: diskxml.Storage{SharedPaths: o.SharedPaths},
	}
}

// Layout returns the last known state of the storage pools. It does not call libvirt.
func (st *Store) Layout() diskxml.Storage {
	st.mu.Lock()
	defer st.mu.Unlock()
	layout := st.pools
	layout.OnCluster = func(file string) bool { return st.files.OnClusterFS(context.Background(), file) }
	return layout
}

// Editor returns an editor for definitions whose disks are on this storage.
func (st *Store) Editor() editor.Editor { return editor.New(st.Layout, hostfs.IsMissing) }
