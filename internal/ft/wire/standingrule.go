package wire

import "ftagent/internal/ft"

// RuleRequest changes the standing rules, which make the leader protect every guest whose name matches a pattern. Exactly one
// of Set, Remove, Exempt and ExemptPatterns is given.
type RuleRequest struct {
	Set    *ft.StandingRule `json:"set,omitempty"`
	Remove string           `json:"remove,omitempty"` // the pattern of a rule
	Exempt string           `json:"exempt,omitempty"` // the UUID of an unprotected guest that no rule may protect
	// ExemptPatterns replaces the patterns for the names of the guests that no rule may protect.
	ExemptPatterns *ft.GuestPatterns `json:"exempt_patterns,omitempty"`
	By             string            `json:"by,omitempty"`
	Reason         string            `json:"reason,omitempty"`
}

// RuleChanged is the result of a change to the standing rules, or of its dry run.
type RuleChanged struct {
	Changed bool            `json:"changed"`       // false if nothing had to change
	Rule    ft.StandingRule `json:"rule,omitzero"` // the rule that is set or removed
	// Guests lists the unprotected guests that the new rule would start copying now. It is omitted if there are none.
	Guests []Protectable `json:"guests,omitempty"`
	// LeftOut lists the unprotected guests that match the rule but that the rule skips. It is omitted if there are none.
	LeftOut []LeftOutGuest `json:"left_out,omitempty"`
}

// LeftOutGuest is a guest that matches a standing rule but is skipped by it.
type LeftOutGuest struct {
	Guest string    `json:"guest"` // the guest's name in libvirt
	Host  ft.HostID `json:"host"`  // the guest's host
	Why   string    `json:"why"`   // the reason, in a sentence
}
