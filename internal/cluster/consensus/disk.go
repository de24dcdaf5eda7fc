package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// unwritableError means that the Raft log is intact but cannot be written, for example because the disk is full.
type unwritableError struct{ error }

func (e unwritableError) Unwrap() error { return e.error }

func isUnwritable(err error) bool { return errors.As(err, new(unwritableError)) }

// checkSpace returns an unwritableError if the disk is full.
func (o Options) checkSpace() error {
	if o.Full == nil {
		return nil
	}
	if err := o.Full(); err != nil {
		return unwritableError{err}
	}
	return nil
}

// serverLog wraps the log store of a running Raft server, and stops the server at the first failed write. Otherwise Raft would
// crash the entire agent when it cannot store a new term, and other failures could leave its in-memory state inconsistent with
// the log.
type serverLog struct {
	*logStore
	// checkSpace returns an error if the log has no space to grow.
	checkSpace func() error
	// serverCtx is the context of the running Raft server.
	serverCtx       context.Context
	fail            context.CancelCauseFunc // fail cancels serverCtx.
	transportClosed <-chan struct{}         // transportClosed is closed when Raft can no longer send any messages.
}

// write performs one write, unless the server is stopping or the log has no space. Any error stops the server.
func (l *serverLog) write(do func() error) error {
	err := context.Cause(l.serverCtx)
	if err == nil {
		err = l.checkSpace()
	}
	if err == nil {
		err = do()
	}
	if err != nil {
		l.fail(unwritableError{fmt.Errorf("it cannot be written: %w", err)})
	}
	return err
}

// StoreLog stores one entry.
func (l *serverLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs stores all of the entries or none.
func (l *serverLog) StoreLogs(all []*raft.Log) error {
	return l.write(func() error { return l.logStore.StoreLogs(all) })
}

// DeleteRange deletes the entries from lowest to highest, inclusive.
func (l *serverLog) DeleteRange(lowest, highest uint64) error {
	return l.write(func() error { return l.logStore.DeleteRange(lowest, highest) })
}

// Set stores a value.
func (l *serverLog) Set(k, v []byte) error {
	return l.write(func() error { return l.logStore.Set(k, v) })
}

// SetUint64 stores a number, unless it is unchanged.
//
// Raft panics if it cannot store its term, so that error is not returned. Instead, SetUint64 blocks until the transport is
// closed, so that Raft cannot announce a term that it has not stored. Raft cannot vote in that term either, because all later
// writes fail.
func (l *serverLog) SetUint64(k []byte, v uint64) error {
	if stored, err := l.GetUint64(k); err == nil && stored == v {
		return nil
	}
	err := l.write(func() error { return l.logStore.SetUint64(k, v) })
	if err != nil && bytes.Equal(k, currentTerm) {
		<-l.transportClosed
		return nil
	}
	return err
}
