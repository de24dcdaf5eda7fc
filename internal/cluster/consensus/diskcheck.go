package consensus

import (
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
)

// An election needs several synced writes within its timeout. Voters with slow disks cannot complete one, although they can
// still follow a leader. Therefore a leader whose commit is late checks the disks of the other voters before it steps down (see
// giveway.go). The check is a one-byte request on the Raft port.

// diskCheck is the byte that asks a voter to make a synced write, and also the byte with which the voter confirms it. No Raft
// request starts with this byte.
const diskCheck = 0xfe

// diskCheckFile is the file that a voter writes for a disk check.
const diskCheckFile = "disk-check"

// othersHaveFastDisks reports whether enough other voters to form a majority can make a synced write within the election timeout.
func (c *Consensus) othersHaveFastDisks() bool {
	s := c.giveWayState.streams.Load()
	voters := c.votingServers()
	var quick atomic.Int64
	var all sync.WaitGroup
	for _, v := range voters {
		if s != nil && v.Host != c.o.Host {
			all.Go(func() {
				if s.writesWithin(v, c.o.Timing.Election) {
					quick.Add(1)
				}
			})
		}
	}
	all.Wait()
	return int(quick.Load()) >= ft.Majority(len(voters))
}

// writesWithin asks a voter for a synced write, and reports whether it confirms the write within limit.
func (s *streams) writesWithin(v ft.RaftServer, limit time.Duration) bool {
	conn, err := s.Dial(raft.ServerAddress(v.ID), limit)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()         // it has answered, or is too late
	_ = conn.SetDeadline(time.Now().Add(limit)) // an error means that it is closed
	b := []byte{diskCheck}
	if _, err = conn.Write(b); err == nil {
		_, err = io.ReadFull(conn, b)
	}
	return err == nil && b[0] == diskCheck
}

// checkDisk makes a synced write in the directory of the Raft log.
func (c *Consensus) checkDisk() error {
	if err := c.o.checkSpace(); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(c.o.Dir, diskCheckFile), []byte{diskCheck}, 0o600)
}
