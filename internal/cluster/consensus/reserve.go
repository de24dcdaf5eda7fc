package consensus

import (
	"cmp"
	"os"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"ftagent/internal/base/diskspace"
)

// A failover must be committed to the Raft log, and the disks of several voters often fill up together. The log's file therefore has
// blocks allocated beyond its end, into which it grows while the disk is full.

const (
	defaultReserve = 8 << 20
	// reserveMin is the unused space in the log's file below which a voter with a full disk stops voting. It is more than one write needs.
	reserveMin = 1 << 20
)

// checkLogSpace returns an unwritableError if the disk is full and the log has used up its reserve. While the disk has free space, it
// refills the reserve.
func (o Options) checkLogSpace(s *logStore) error {
	reserve := cmp.Or(o.Reserve, defaultReserve)
	used, unused := s.space()
	err := o.checkSpace()
	if err == nil && unused < reserve*3/4 {
		s.allocate(used + reserve)
	}
	if unused >= reserveMin {
		return nil
	}
	return err
}

// space returns the bytes of the log's file that are in use, and the further bytes that are allocated to it. Both are 0 if unknown.
func (s *logStore) space() (used, unused int64) {
	info, err := os.Stat(s.db.Path())
	if err != nil {
		return 0, 0
	}
	_ = s.db.View(func(tx *bolt.Tx) error { // It fails only if the log is closed.
		used = tx.Size()
		unused = diskspace.Allocated(info) - used
		return nil
	})
	return used, unused
}

// allocate allocates the first size bytes of the log's file, without changing its length. A failure only leaves the reserve smaller.
func (s *logStore) allocate(size int64) {
	f, err := os.OpenFile(s.db.Path(), os.O_WRONLY, 0)
	if err != nil {
		return
	}
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size)
	_ = f.Close() // Nothing was written.
}
