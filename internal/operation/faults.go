package operation

import (
	"cmp"
	"errors"
	"fmt"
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
	fault.ReasonCodes = exit.ReasonCodesOf(err)
	return &fault
}

// FailureOf converts the error of a step, which must not be nil, into the form in which ftctl gets it.
func FailureOf(err error) *wire.Failure {
	if failure, isFailure := errors.AsType[*wire.Failure](err); isFailure {
		return failure
	}
	fault := FaultOf(err)
	explained, _ := errors.AsType[*exit.Error](err)
	return &wire.Failure{Fault: fault, Exit: cmp.Or(explained, exit.New(exit.Of(fault.Code), fault.Text, fault.Hint))}
}

// IsTemporary reports whether a step that has failed with this error may succeed later without an operator's help.
func IsTemporary(err error) bool {
	return IsWaitedFor(err) || FaultOf(err).Code == ft.FaultUnavailable
}

// IsWaitedFor reports whether an error is a refusal that ends without help, so that the steps of an operation wait and try again.
func IsWaitedFor(err error) bool {
	return slices.Contains([]ft.Cause{ft.CauseUnsettled, ft.CauseInPlan, ft.CauseCatchingUp, ft.CauseStalePlan}, ft.CauseOf(err))
}

// IsPermanent reports whether an error is permanent, so that a retry would fail in the same way.
func IsPermanent(err error) bool {
	return ft.HasCode(err, ft.FaultInput) || ft.HasCode(err, ft.FaultForbidden) || IsRefused(err)
}

// IsTransient reports whether an error may be temporary, for example because no leader is known.
func IsTransient(err error) bool {
	f, ok := errors.AsType[*ft.Fault](err)
	return !ok || f.Code == ft.FaultUnavailable
}

// IsRefused reports whether the leader has refused a request.
func IsRefused(err error) bool { return ft.HasCode(err, ft.FaultRefused) }

// IsUnsettled reports whether the leader refused a request because it has not received a report from every host yet.
func IsUnsettled(err error) bool { return ft.CauseOf(err) == ft.CauseUnsettled }

// IsBusy reports whether a host refused a request because another operation is using the guest's disks.
func IsBusy(err error) bool {
	refusal, ok := errors.AsType[*ft.Refusal](err)
	return ok && refusal.Code == ft.RefusedBusy
}

// NotProtected returns the refusal of a request that needs a protected guest.
func NotProtected(name string) error {
	return &ft.Fault{Code: ft.FaultRefused, Text: name + " is not protected", Hint: "protect it first"}
}

// ChangedSince returns the refusal of a goal that would no longer do what the operator was shown.
func ChangedSince(format string, args ...any) error {
	return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseChanged, NotApplied: true, Text: fmt.Sprintf(format, args...), Hint: "repeat the request"}
}

// LeftAlone returns the error for a guest that a newer request has taken from an operation.
func LeftAlone(g Guest) error {
	return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseReplaced, Text: g.Name + " is left alone, because a newer request has changed it"}
}

// OneLine returns a message as the one line that a task stores.
func OneLine(message string) string {
	return text.Line(strings.ReplaceAll(text.Unchained(message), "\n", "; "))
}
