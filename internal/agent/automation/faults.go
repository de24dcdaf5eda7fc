package automation

import (
	"errors"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// faultOf converts the error of a workflow, which must not be nil, into the API's error object.
func faultOf(err error) *ft.Fault {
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
	fault.Text = text.Line(text.Unchained(err.Error()))
	return &fault
}

// explainFlag adds a hint to an error that advises a flag of ftctl, which a caller of the API cannot use. It returns any other error
// unchanged, including nil.
func explainFlag(err error, flag, hint string) error {
	if err == nil {
		return nil
	}
	fault := faultOf(err)
	if !strings.Contains(fault.Text+fault.Hint, flag) {
		return err
	}
	fault.Hint = strings.TrimPrefix(fault.Hint+"; "+hint, "; ")
	return fault
}

// isTemporary reports whether an attempt that has failed with this fault may succeed later without an operator's help.
func isTemporary(f *ft.Fault) bool {
	switch f.Cause {
	case ft.CauseUnsettled, ft.CauseInPlan, ft.CauseCatchingUp, ft.CauseStalePlan:
		return true
	default:
		return f.Code == ft.FaultUnavailable
	}
}

func notFound(what string) error {
	return &ft.Fault{Code: ft.FaultInput, Cause: published.CauseNotFound, Text: what, NotApplied: true}
}
