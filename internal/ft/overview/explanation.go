package overview

import "ftagent/internal/ft"

// Explanation has the values of the reasons that the status of a guest publishes as text. With them, the leader can extend a reason
// without losing its codes.
type Explanation struct{ Reason, Detail ft.Reason }

// SetReason sets why the guest is not running, or what is wrong with its protection.
func (g *GuestStatus) SetReason(r ft.Reason) {
	g.Explanation.Reason = r
	g.Reason = r.String()
	g.updateReasonCodes()
}

// AddReason appends a further reason to that of the guest.
func (g *GuestStatus) AddReason(r ft.Reason) {
	g.SetReason(ft.JoinReasons("; ", g.Explanation.Reason, r))
}

// SetDetail sets the explanation of the guest's recovery.
func (g *GuestStatus) SetDetail(r ft.Reason) {
	g.Explanation.Detail = r
	g.Detail = r.String()
	g.updateReasonCodes()
}

// SetRecovery replaces all that the status says about the guest's recovery. It ignores recovery.Detail.
func (g *GuestStatus) SetRecovery(recovery RecoveryStatus, detail ft.Reason) {
	g.RecoveryStatus = recovery
	g.SetDetail(detail)
}

func (g *GuestStatus) updateReasonCodes() {
	g.ReasonCodes = ft.JoinReasons("; ", g.Explanation.Reason, g.Explanation.Detail).Codes()
}
