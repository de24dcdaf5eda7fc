// Package exit defines the exit codes of ftctl, and an error type that carries an exit code.
package exit

import (
	"errors"

	"ftagent/internal/ft"
)

// These are the exit codes that "ftctl help" lists.
const (
	Done        = 0
	Failed      = 1
	Usage       = 2 // The usage, configuration or input is wrong.
	No          = 3 // The answer to the command's question is no. This code is used only with --exit-code.
	Unavailable = 4 // There is no leader, or the agent is unreachable. Trying again may help.
	Refused     = 5 // A safety check refused the command, and nothing was changed.
	Interrupted = 130
)

// Error is an error that makes ftctl exit with a specific code.
type Error struct {
	Code int    `json:"code"`
	Text string `json:"text,omitempty"` // Text says what is wrong. It is empty if the command has already printed that.
	Hint string `json:"hint,omitempty"` // Hint tells the user what to do. It may be empty.
	// CoversRequest is true if Code already accounts for one request that the cluster has accepted, such as a switchover that
	// the hosts then refused. AfterChanges does not count that request as a change.
	CoversRequest bool `json:"covers_request,omitempty"`
	// ReasonCodes are those of the reasons that this error repeats. Between programs, they travel in a fault.
	ReasonCodes []string `json:"-"`
}

// New returns an Error.
func New(code int, text, hint string) *Error { return &Error{Code: code, Text: text, Hint: hint} }

// Restate is like New, for an error that replaces another one. It keeps that error's reason codes.
func Restate(err error, code int, text, hint string) *Error {
	return &Error{Code: code, Text: text, Hint: hint, ReasonCodes: ReasonCodesOf(err)}
}

// WithReasons sets the codes of the reasons that the error repeats, and returns the error.
func (e *Error) WithReasons(codes ...string) *Error {
	e.ReasonCodes = codes
	return e
}

// ReasonCodesOf returns the codes of the reasons in an error, if it has any.
func ReasonCodesOf(err error) []string {
	if fault, isFault := errors.AsType[*ft.Fault](err); isFault {
		return fault.ReasonCodes
	}
	if restated, isRestated := errors.AsType[*Error](err); isRestated {
		return restated.ReasonCodes
	}
	if refusal, isRefusal := errors.AsType[*ft.Refusal](err); isRefusal && refusal.Parts.ReasonCode != "" {
		return []string{refusal.Parts.ReasonCode}
	}
	reason, _ := errors.AsType[ft.Reason](err)
	return reason.Codes()
}

// Silent returns an Error without a message, for a command that has already printed everything.
func Silent(code int) *Error { return &Error{Code: code} }

func (e *Error) Error() string { return e.Text }

// AfterChanges returns the exit code of a command that made the given number of changes before it got the error. Scripts rely
// on Refused to mean that nothing was changed, so a refusal after a change is reported as Failed.
func (e *Error) AfterChanges(changes int) int {
	if e.CoversRequest {
		changes--
	}
	if e.Code == Refused && changes > 0 {
		return Failed
	}
	return e.Code
}

// Is reports whether err is an Error with the given exit code.
func Is(err error, code int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// Of returns the exit code that corresponds to a fault code from an agent.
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

// FaultCode returns the fault code that corresponds to an exit code.
func FaultCode(code int) ft.FaultCode {
	switch code {
	case Usage:
		return ft.FaultInput
	case Unavailable:
		return ft.FaultUnavailable
	case Refused:
		return ft.FaultRefused
	}
	return ft.FaultFailed
}
