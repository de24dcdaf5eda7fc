package ft

import "time"

// AuditInfo records who did something, when and why. The time comes from the clock of the leader that wrote the record. It is
// used for display and for expiry, and is never compared with times from other hosts.
type AuditInfo struct {
	By     string    `json:"by,omitempty"`     // By is the operator, as user@host. Omitted if the leader acted automatically.
	At     time.Time `json:"at,omitzero"`      // the time of the action, by the leader's clock
	Reason string    `json:"reason,omitempty"` // the reason given
}

// These names are recorded instead of an operator's.
const (
	AutoBy = "auto"   // AutoBy is for the plans of the automatic mode, and for automatic failbacks.
	RuleBy = "a rule" // RuleBy is for the operations, requests and plans of standing rules.
)
