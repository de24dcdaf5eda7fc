package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// toFault converts an error of a backend, or of the server itself, into a *ft.Fault that repeats no long input.
func toFault(err error) *ft.Fault {
	f := classify(err)
	f.ReasonCodes = exit.ReasonCodesOf(err)
	shortenFault(f)
	return f
}

// classify returns a new fault with the code and the text of an error.
func classify(err error) *ft.Fault {
	if f, ok := errors.AsType[*ft.Fault](err); ok {
		copied := *f
		copied.Text = err.Error() // Include the text of the errors that wrap the fault.
		return &copied
	}
	if refusal, ok := errors.AsType[*ft.Refusal](err); ok {
		return &ft.Fault{Code: ft.FaultRefused, Text: err.Error(), Refusal: refusal}
	}
	switch {
	case errors.Is(err, ledger.ErrStaleTerm):
		return &ft.Fault{Code: ft.FaultRefused, Text: err.Error(), Refusal: &ft.Refusal{Code: ft.RefusedStaleTerm, Detail: err.Error()}}
	case errors.Is(err, ledger.ErrBusy):
		return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInPlan, Text: err.Error()}
	case errors.Is(err, context.DeadlineExceeded):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "the agent took too long: " + err.Error()}
	case errors.Is(err, context.Canceled):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "the agent is stopping; retry"}
	}
	return &ft.Fault{Code: ft.FaultFailed, Text: err.Error()}
}

// httpStatus returns the HTTP status for a fault, for clients that do not read the JSON.
func httpStatus(c ft.FaultCode) int {
	switch c {
	case ft.FaultInput:
		return http.StatusBadRequest
	case ft.FaultUnavailable:
		return http.StatusServiceUnavailable
	case ft.FaultRefused:
		return http.StatusConflict
	case ft.FaultForbidden:
		return http.StatusForbidden
	case ft.FaultFailed:
	}
	return http.StatusInternalServerError
}

// faultFromResponse returns the fault in the body of an error response. If the body has none, for example because another
// program has responded, it returns a fault with the code ft.FaultFailed.
func faultFromResponse(name string, code int, body []byte) error {
	var f ft.Fault
	if err := json.Unmarshal(body, &f); err != nil || f.Text == "" {
		return &ft.Fault{Code: ft.FaultFailed, Text: fmt.Sprintf("%s returned %d %s without an error message", name, code, http.StatusText(code))}
	}
	return errorOf(new(wire.ExplainUnknownRequest(name, f)))
}

// errorOf returns a fault as an error, in which errors.As also finds its refusal.
func errorOf(f *ft.Fault) error {
	if f.Refusal != nil {
		return &refusalError{fault: f}
	}
	return f
}

// refusalError is the error for a fault that contains a refusal. errors.As finds both the *ft.Fault and the *ft.Refusal.
type refusalError struct{ fault *ft.Fault }

func (r *refusalError) Error() string   { return r.fault.Text }
func (r *refusalError) Unwrap() []error { return []error{r.fault, r.fault.Refusal} }

func inputFault(format string, a ...any) error {
	return &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf(format, a...)}
}

func forbidden(format string, a ...any) error {
	return &ft.Fault{Code: ft.FaultForbidden, Text: fmt.Sprintf(format, a...)}
}

func unavailable(format string, a ...any) error {
	return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf(format, a...)}
}
