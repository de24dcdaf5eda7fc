// Package hostfs examines this host's files without libvirt, with a time limit on each system call that a hanging mount could block.
package hostfs

import (
	"sync"
	"syscall"
	"time"
)

// Files examines the files of this host. Its methods are safe for use by several goroutines.
type Files struct {
	// Tests replace these three before they use the Files.
	Statfs     func(string, *syscall.Statfs_t) error
	Refresh    func(string) error // Refresh makes the kernel fetch the attributes of a file from its server.
	MountTable string             // MountTable is the path of the kernel's list of mounts.

	host                  string
	inodeTimeout          time.Duration
	statLocal, statShared chan struct{} // Each of these semaphores admits one stat call at a time. See syscallWithTimeout.
	clusterDirs           sync.Map      // clusterDirs says for each directory whether it was last seen on a cluster file system.
	lookUps               sync.Map      // lookUps holds the unfinished lookUp of each medium, by path.

	mu          sync.Mutex
	fileSystems map[string]string // fileSystems holds the last known file system ID of each pool directory.
}

// New returns the files of this host. host is its name, for error messages, and inodeTimeout limits a call of Inode.
func New(host string, inodeTimeout time.Duration) *Files {
	return &Files{
		Statfs: syscall.Statfs, Refresh: refreshAttributes, MountTable: "/proc/self/mounts",
		host: host, inodeTimeout: inodeTimeout,
		statLocal: make(chan struct{}, 1), statShared: make(chan struct{}, 1), fileSystems: map[string]string{},
	}
}
