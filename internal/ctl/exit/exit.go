// Package exit has the exit codes of ftctl, and the error that carries one.
package exit

import (
	"errors"

	"ftagent/internal/ft"
)

// The exit codes, which "ftctl help" lists.
const (
	Done        = 0
	Failed      = 1
	Usage       = 2 // wrong usage, configuration or input
	No          = 3 // only with --exit-code
	Unavailable = 4
	Refused     = 5 // and nothing was changed
	Interrupted = 130
)

// Error ends a command with an exit code.
type Error struct {
	Code int
	Text string // what is wrong; empty: the command's output says it
	Hint string // what to do about it; may be empty
	// CoversRequest says that the code is right although the cluster has accepted one request of the command, such as a switchover
	// that the hosts have then refused. See AfterChanges.
	CoversRequest bool
}

// New returns an Error.
func New(code int, text, hint string) *Error { return &Error{Code: code, Text: text, Hint: hint} }

// Silent returns the Error of a command that has printed everything.
func Silent(code int) *Error { return &Error{Code: code} }

func (e *Error) Error() string { return e.Text }

// AfterChanges returns the exit code of a command that has made a number of changes before the error. Scripts rely on Refused to mean
// that nothing was changed, so a command whose later step is refused has failed.
func (e *Error) AfterChanges(changes int) int {
	if e.CoversRequest {
		changes--
	}
	if e.Code == Refused && changes > 0 {
		return Failed
	}
	return e.Code
}

// Is reports whether err is an Error with this code.
func Is(err error, code int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// Of returns the exit code for a fault of an agent.
func Of(c ft.FaultCode) int {
	switch c {
	case ft.FaultInput:
		return Usage
	case ft.FaultUnavailable:
		return Unavailable
	case ft.FaultRefused:
		return Refused
	case ft.FaultFailed, ft.FaultForbidden:
	}
	return Failed
}
