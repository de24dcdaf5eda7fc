package ft

import (
	"errors"

	"ftagent/internal/base/enum"
)

// FaultCode classifies errors by what the caller can do about them.
type FaultCode uint8

// The fault codes. The number in each comment is the exit status that ftctl uses for the code.
const (
	FaultFailed      FaultCode = iota // 1: the request was attempted and failed
	FaultInput                        // 2: the request is wrong and must be changed
	FaultUnavailable                  // 4: no leader, or not reachable; a retry makes sense
	FaultRefused                      // 5: a safety check refuses it
	FaultForbidden                    // 1: the caller does not have permission
)

var faultNames = enum.Names{"failed", "input", "unavailable", "refused", "forbidden"}

func (c FaultCode) String() string { return faultNames.Text(int(c)) }

// MarshalText returns the same text as String.
func (c FaultCode) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText accepts the names of the codes.
func (c *FaultCode) UnmarshalText(b []byte) error { return enum.Parse(faultNames, "fault code", b, c) }

// Cause is a machine-readable reason for a fault. Only faults that a caller handles specially have one.
type Cause string

// The causes of faults.
const (
	CauseUnsettled     Cause = "unsettled"   // the leader has not received a report from every host yet; retry
	CauseInPlan        Cause = "in-plan"     // the request conflicts with the running plan; retry when the plan has ended
	CauseCatchingUp    Cause = "catching-up" // the leader's information about the pair may be about to change; retry
	CauseStalePlan     Cause = "stale-plan"  // the cluster has changed since the plan was made; make a new plan
	CauseNoPair        Cause = "no-pair"     // the leader knows no such pair; a new pair is known only after its host has reported it
	CauseNoPrimaryHost Cause = "no-home"     // the guest's primary host or its images are lost, so only a failover can start it
	CauseTooEarly      Cause = "too-early"   // the host has not been unreachable for long enough; retry
	CauseNoEndpoint    Cause = "no-endpoint" // the agent does not know the request

	CauseCannotStart Cause = "cannot-start" // libvirt refused to start the guest; the status shows whether a replica takes over
	CauseNoMemory    Cause = "no-memory"    // the start would take the guest's host beyond its memory limit

	CauseInProgress Cause = "in-progress" // another operation must end first
	CauseReplaced   Cause = "replaced"    // a newer request has ended the operation
	CauseCancelled  Cause = "cancelled"   // an operator has cancelled the operation
	CauseChanged    Cause = "changed"     // the operation would no longer do what was shown; show it again
	CauseUpgrading  Cause = "upgrading"   // the leader can store the request only after the upgrade is finished
	CauseNotFound   Cause = "not-found"   // the request names a guest, a host or an operation that does not exist
)

// CauseOf returns the cause of the Fault in err. It returns an empty Cause if err is not a Fault or has no cause.
func CauseOf(err error) Cause {
	if f, ok := errors.AsType[*Fault](err); ok {
		return f.Cause
	}
	return ""
}

// Fault is the error returned for a request: one line for what is wrong, and one for what to do about
// it.
type Fault struct {
	// What the caller can do. `input`: change the request; `unavailable`: try again; `refused`: a safety check forbids the
	// request; `forbidden`: ask a user who has permission.
	Code       FaultCode `json:"code"`
	Text       string    `json:"error"`             // what is wrong, in one line
	Hint       string    `json:"hint,omitempty"`    // what to do about it
	NotApplied bool      `json:"undone,omitempty"`  // the request certainly changed nothing
	Refusal    *Refusal  `json:"refusal,omitempty"` // the answer of the host that refused an order or a reservation
	// Cause is a machine-readable reason. `unsettled`, `in-plan` or `catching-up`: the same request may succeed later;
	// `cannot-start`: libvirt refused to start the guest; `no-memory`: the guest does not fit into its host's memory limit;
	// `no-pair`: the leader knows no such pair; `no-endpoint`: the agent does not know the request;
	// `in-progress`: another operation must end first; `replaced` or `cancelled`: a newer request or an operator has ended the
	// operation; `changed`: the operation would no longer do what was shown.
	Cause Cause  `json:"cause,omitempty"`
	Field string `json:"field,omitempty"` // the key of the request that the agent does not know
	// Obstacle is the part of `error` that says why a guest was not failed over. Omitted for other errors.
	Obstacle string `json:"obstacle,omitempty"`
	// ReasonCodes has the codes of the reasons in `error`, the outermost first. Omitted if it has none.
	ReasonCodes []string `json:"reason_codes,omitempty"`
}

func (f *Fault) Error() string { return f.Text }

// Unapplied returns a copy of the fault that guarantees that the request has changed nothing.
func (f *Fault) Unapplied() *Fault {
	unapplied := *f
	unapplied.NotApplied = true
	return &unapplied
}

// WithCause returns a copy of the fault that has a cause.
func (f *Fault) WithCause(cause Cause) *Fault {
	caused := *f
	caused.Cause = cause
	return &caused
}

// HasCode reports whether err is a fault with this code.
func HasCode(err error, code FaultCode) bool {
	f, ok := errors.AsType[*Fault](err)
	return ok && f.Code == code
}

// NotApplied reports whether err is a Fault that guarantees that the request changed nothing.
func NotApplied(err error) bool {
	f, ok := errors.AsType[*Fault](err)
	return ok && f.NotApplied
}
