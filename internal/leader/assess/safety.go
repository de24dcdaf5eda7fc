package assess

import (
	"cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// Safety is the result of the failover checks that nobody can override. Without these checks, two instances of a guest could
// serve at once, or the only remaining instance could be incomplete. The zero value is unsafe, so a verdict that was never
// checked allows nothing.
type Safety struct {
	checked  bool
	firstErr error
}

// SafetyBy combines the results of the given checks, and keeps the first failure.
func SafetyBy(checks ...error) Safety { return Safety{checked: true, firstErr: cmp.Or(checks...)} }

// and adds the result of another check. It can make a failover unsafe, but never safe.
func (s Safety) and(check error) Safety {
	s.firstErr = cmp.Or(s.firstErr, check)
	return s
}

// Safe reports whether the checks were made, and all have passed.
func (s Safety) Safe() bool { return s.checked && s.firstErr == nil }

// WhyUnsafe returns the reason for an operator. The reason is zero only if the failover is safe; clients of the API
// rely on this.
func (s Safety) WhyUnsafe() ft.Reason {
	if s.Safe() {
		return ft.Reason{}
	}
	return ft.FirstReason(reasonOf(s.firstErr), reasons.NotKnownToBeSafe.With())
}
