package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/consensus"
	"ftagent/internal/ft"
	"ftagent/internal/ledger"
)

// write writes an operator's request to the ledger, with the time and our term.
func (l *Controller) write(ctx context.Context, e ledger.Entry) error {
	l.mu.Lock()
	e.Term = l.term
	l.mu.Unlock()
	e.Leader, e.At = l.Host, time.Now().Truncate(time.Millisecond)
	if err := l.mayWrite(e); err != nil {
		return err
	}
	if err := l.propose(ctx, e); err != nil {
		if why := l.full(); why != "" {
			return &fullError{err, why}
		}
		return err
	}
	l.Wake()
	return nil
}

// unwritten explains what an error of write means for the operator: that nothing was changed, or that the result is not
// known yet.
func unwritten(err error, what string) error {
	full := new(fullError)
	switch {
	case errors.As(err, &full):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("%s; it is not known whether %s", full.why, what), Hint: "when there is room, see ftctl status"}
	case errors.Is(err, consensus.ErrUnknown):
		return &ft.Fault{
			Code: ft.FaultUnavailable, Text: fmt.Sprintf("there is no majority of voters: it is not known whether %s", what),
			Hint: "when there is a leader again, see ftctl status",
		}
	case errors.Is(err, consensus.ErrNotLeader), errors.Is(err, ledger.ErrStaleTerm):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "this host does not lead any more: nothing was changed", Hint: "try again", Undone: true}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("the ledger did not answer in time: it is not known whether %s", what), Hint: "see ftctl status"}
	}
	return err
}

// fullError is an error of the ledger caused by a full disk.
type fullError struct {
	error
	why string
}

func (e *fullError) Unwrap() error { return e.error }

func (e *fullError) Error() string { return e.why + ": " + e.error.Error() }
