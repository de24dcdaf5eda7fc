package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// A standing rule makes the leader protect every guest whose name matches a pattern, including future guests. The ledger stores
// the rules, and how far they have got with each guest. An operator can act between the leader's decision and the commit of its
// entry, so each change is checked again here.

// ErrRuleOvertaken reports that a rule may no longer protect a guest, because an operator has acted since the leader decided.
var ErrRuleOvertaken = errors.New("the rule no longer applies to the guest")

// RuleGuest is what the standing rules remember about a guest, from when it is first seen running until it has its first replica.
// Its stage changes as follows, where "forgotten" means that the item is deleted:
//
//	waiting, refused ──Entry.Rule──> copying ──> forgotten, or refused
//	any stage ──ftctl unprotect──> exempt ──ftctl protect──> forgotten
type RuleGuest struct {
	Stage ft.RuleStage `json:"stage,omitempty"` // Stage is empty if nothing is remembered about the guest.
	// Name is the last reported name of an exempt guest, so that an export can name the guest while its host is offline.
	Name  string    `json:"name,omitempty"`
	Host  ft.HostID `json:"host,omitempty"` // where the guest was last seen running
	Since time.Time `json:"since,omitzero"` // when the stage began
	// Why and Remedy explain the stage "refused". The next attempt is not made before Retry.
	Why    string    `json:"why,omitempty"`
	Remedy string    `json:"remedy,omitempty"`
	Retry  time.Time `json:"retry,omitzero"`
}

// RuleGuestChange replaces what the rules remember about a guest with the value of the field Is, or deletes it if that has no
// stage. The field Was is the stage on which the leader based the change. The change has no effect if the guest has left that
// stage.
type RuleGuestChange struct {
	UUID string       `json:"uuid"`
	Was  ft.RuleStage `json:"was,omitempty"`
	Is   RuleGuest    `json:"is,omitzero"`
}

// RuleChange is the part of an entry that is about standing rules.
type RuleChange struct {
	Set    *ft.StandingRule `json:"set,omitempty"`
	Remove string           `json:"remove,omitempty"` // Remove is the pattern of a rule to remove.
	Exempt string           `json:"exempt,omitempty"` // Exempt is the UUID of a guest that no rule may protect.
	// ExemptPatterns replaces Ledger.ExemptPatterns, unless it is nil.
	ExemptPatterns *ft.GuestPatterns `json:"exempt_patterns,omitempty"`
	GuestChanges   []RuleGuestChange `json:"notes,omitempty"`
}

// changeRules applies Entry.Rules.
func (l *Ledger) changeRules(e Entry) {
	change := e.Rules
	if change == nil || !l.usesOwnership(e) {
		return
	}
	if change.Set != nil {
		rule := *change.Set
		rule.AuditInfo = e.AuditInfo
		l.Rules = l.Rules.With(rule)
		l.addEvent(e, ft.Event{Kind: ft.EventOperator, Text: fmt.Sprintf("%v is set", rule)})
	}
	if rule, exists := l.Rules.ByPattern(change.Remove); exists {
		l.Rules = l.Rules.Without(rule.Pattern)
		l.addEvent(e, ft.Event{Kind: ft.EventOperator, Text: fmt.Sprintf("%v is removed", rule)})
	}
	if patterns := change.ExemptPatterns; patterns != nil {
		l.ExemptPatterns = append(ft.GuestPatterns(nil), *patterns...)
		l.addEvent(e, ft.Event{Kind: ft.EventOperator, Text: "the patterns for exempt guests are now: " + cmp.Or(text.List(*patterns), "none")})
	}
	l.exempt(change.Exempt, e)
	l.recordRuleGuests(change.GuestChanges...)
}

// exempt prevents all standing rules, including future ones, from protecting a guest.
func (l *Ledger) exempt(uuid string, e Entry) {
	if uuid != "" && l.usesOwnership(e) {
		l.recordRuleGuests(RuleGuestChange{UUID: uuid, Was: l.RuleGuests[uuid].Stage, Is: RuleGuest{Stage: ft.RuleExempt, Since: e.At}})
	}
}

// recordProtection updates the standing rules when a guest's protection begins. If an operator protects the guest, the rules
// forget it. If a rule does, recordProtection returns ErrRuleOvertaken when an operator has acted first, for example by
// removing the rule, exempting the guest or pausing the cluster.
func (l *Ledger) recordProtection(e Entry) error {
	change := RuleGuestChange{UUID: e.Instance.UUID, Was: l.RuleGuests[e.Instance.UUID].Stage}
	// No rule is named, so an operator protects the guest. The change has no new stage, and deletes the item.
	if e.Rule == "" {
		l.recordRuleGuests(change)
		return nil
	}
	rule, exists := l.Rules.ByPattern(e.Rule)
	if !exists {
		return ErrRuleOvertaken
	}
	if change.Was != ft.RuleWaiting && change.Was != ft.RuleRefused {
		return ErrRuleOvertaken
	}
	if pause := l.Controls.Pause; pause != nil && !pause.Over(e.At) {
		return ErrRuleOvertaken
	}
	change.Is = RuleGuest{Stage: ft.RuleCopying, Host: e.Instance.Host, Since: e.At}
	l.recordRuleGuests(change)
	l.addEvent(e, ft.Event{Kind: ft.EventOperator, Pair: e.Instance.Pair, Text: fmt.Sprintf("%v protects %s", rule, e.Instance.Pair)})
	return nil
}

// recordRuleGuests applies changes to Ledger.RuleGuests, and is the only function that writes that map. Clones of the ledger
// share the map, so it is replaced and not modified.
func (l *Ledger) recordRuleGuests(changes ...RuleGuestChange) {
	if len(changes) == 0 {
		return
	}
	all := map[string]RuleGuest{}
	maps.Copy(all, l.RuleGuests)
	for _, change := range changes {
		switch {
		// The guest has left the stage on which this change was based.
		case all[change.UUID].Stage != change.Was:
		case change.Is.Stage == "":
			delete(all, change.UUID)
		default:
			all[change.UUID] = change.Is
		}
	}
	l.RuleGuests = nil
	if len(all) > 0 {
		l.RuleGuests = all
	}
}
