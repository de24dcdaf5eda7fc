package ft

// Explanation has the values of the reasons that the status of a guest publishes as text. With them, the leader can extend a reason
// without losing its codes.
type Explanation struct{ Reason, Detail Reason }

// SetReason sets why the guest is not running, or what is wrong with its protection.
func (g *GuestStatus) SetReason(r Reason) {
	g.Explanation.Reason = r
	g.Reason = r.String()
	g.updateReasonCodes()
}

// AddReason appends a further reason to that of the guest.
func (g *GuestStatus) AddReason(r Reason) { g.SetReason(JoinReasons("; ", g.Explanation.Reason, r)) }

// SetDetail sets the explanation of the guest's recovery.
func (g *GuestStatus) SetDetail(r Reason) {
	g.Explanation.Detail = r
	g.Detail = r.String()
	g.updateReasonCodes()
}

// SetRecovery replaces all that the status says about the guest's recovery. It ignores recovery.Detail.
func (g *GuestStatus) SetRecovery(recovery RecoveryStatus, detail Reason) {
	g.RecoveryStatus = recovery
	g.SetDetail(detail)
}

func (g *GuestStatus) updateReasonCodes() {
	g.ReasonCodes = JoinReasons("; ", g.Explanation.Reason, g.Explanation.Detail).Codes()
}

// SetReason sets what is wrong with the protection.
func (p *PairProtection) SetReason(r Reason) {
	p.Explanation = r
	p.Reason = r.String()
}

// Why returns Reason as a value. It has no codes if the text has come from a snapshot.
func (p PairProtection) Why() Reason { return FirstReason(p.Explanation, Verbatim(p.Reason)) }
