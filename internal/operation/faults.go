package operation

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// FaultOf converts the error of a step, which must not be nil, into the API's error object.
func FaultOf(err error) *ft.Fault {
	if failure, isFailure := errors.AsType[*wire.Failure](err); isFailure {
		return new(*failure.Fault)
	}
	fault := ft.Fault{Code: ft.FaultFailed}
	if refusal, isRefusal := errors.AsType[*ft.Refusal](err); isRefusal {
		fault = ft.Fault{Code: ft.FaultRefused, Refusal: refusal}
	}
	if original, isFault := errors.AsType[*ft.Fault](err); isFault {
		fault = *original
	}
	if e, hasExitCode := errors.AsType[*exit.Error](err); hasExitCode {
		fault = ft.Fault{Code: exit.FaultCode(e.Code), Hint: e.Hint}
	}
	fault.Text = err.Error()
	return &fault
}

// failureOf converts the error of a step, which must not be nil, into the form in which ftctl gets it.
func failureOf(err error) *wire.Failure {
	if failure, isFailure := errors.AsType[*wire.Failure](err); isFailure {
		return failure
	}
	fault := FaultOf(err)
	explained, _ := errors.AsType[*exit.Error](err)
	return &wire.Failure{Fault: fault, Exit: cmp.Or(explained, exit.New(exit.Of(fault.Code), fault.Text, fault.Hint))}
}

// finalFault returns the stored error of a failed task. Earlier steps may have changed something, and the retries are over.
func finalFault(f ft.Fault) *ft.Fault {
	f.NotApplied = false
	f.Text = text.Line(text.Unchained(f.Text))
	if len(f.Text) > reasonMax {
		f.Text = strings.ToValidUTF8(f.Text[:reasonMax], "")
	}
	if f.Code == ft.FaultUnavailable {
		f.Code = ft.FaultFailed
	}
	return &f
}

// isTemporary reports whether a step that has failed with this error may succeed later without an operator's help.
func isTemporary(err error) bool {
	return isWaitedFor(err) || FaultOf(err).Code == ft.FaultUnavailable
}

// isWaitedFor reports whether an error is a refusal that ends without help, so that the steps of an operation wait and try again.
func isWaitedFor(err error) bool {
	return slices.Contains([]ft.Cause{ft.CauseUnsettled, ft.CauseInPlan, ft.CauseCatchingUp, ft.CauseStalePlan}, ft.CauseOf(err))
}
