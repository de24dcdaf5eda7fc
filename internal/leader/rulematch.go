package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// A standing rule protects every guest whose name matches a pattern, including guests that are defined later. This file finds
// the unprotected guests that match a rule, decides whether the rule skips them or must wait, and explains this in the status.
// rulework.go decides what the leader does about them. The ledger (the replicated cluster state) stores the rules, and the
// stage that each matching guest has reached.

// ownGuestPrefix is the name prefix of the guests that ftagent creates itself.
const ownGuestPrefix = "ftagent-"

// RuleMatch is a guest without protection whose name matches a standing rule.
type RuleMatch struct {
	Rule  ft.StandingRule
	Host  ft.HostID
	Guest ft.Guest
	// Recorded is the ledger's record of what the standing rules have done with the guest.
	Recorded ledger.RuleGuest
	// LeftOut is the reason why the rules skip the guest. It is empty if the rule should protect the guest.
	LeftOut string
}

// RuleMatches returns the unprotected guests that match a standing rule, the highest priority first.
func RuleMatches(s State, v *ft.View) []RuleMatch {
	return (&decision{state: s, view: v}).ruleMatches()
}

func (d *decision) ruleMatches() (all []RuleMatch) {
	l := &d.state.Ledger
	if len(l.Rules) == 0 {
		return nil
	}
	for uuid, domain := range d.unpairedGuests() {
		if rule, matches := l.Rules.For(domain.guest.Name); matches && !domain.guest.IsRehearsed() {
			recorded := l.RuleGuests[uuid]
			all = append(all, RuleMatch{Rule: rule, Host: domain.host.Host, Guest: *domain.guest, Recorded: recorded, LeftOut: d.whyLeftOut(domain, recorded)})
		}
	}
	slices.SortFunc(all, func(a, b RuleMatch) int {
		return cmp.Or(b.Rule.Priority-a.Rule.Priority, cmp.Compare(a.Guest.Name, b.Guest.Name), cmp.Compare(a.Guest.UUID, b.Guest.UUID))
	})
	return all
}

// unpairedGuests returns the domain of each guest that is in no pair, by UUID. Of several definitions it takes the one that runs,
// or else the one that ran last.
func (d *decision) unpairedGuests() map[string]reportedInstance {
	paired := d.pairedUUIDs()
	all := map[string]reportedInstance{}
	for s := range allDomains(d.view) {
		uuid := s.guest.UUID
		if s.guest.Pair != nil || paired[uuid] {
			continue
		}
		if best, several := all[uuid]; !several || d.definitionRank(s) > d.definitionRank(best) {
			all[uuid] = s
		}
	}
	return all
}

// pairedUUIDs returns the UUIDs of the guests that are in a pair, even if one of their definitions has no metadata.
func (d *decision) pairedUUIDs() map[string]bool {
	paired := map[string]bool{}
	for _, record := range d.state.Ledger.Ownership {
		paired[record.UUID] = record.Spec.Protected
	}
	for i := range d.view.Protected {
		paired[d.view.Protected[i].UUID] = true
	}
	for s := range allDomains(d.view) {
		if s.guest.Pair != nil && !isCopy(s.guest) {
			paired[s.guest.UUID] = true
		}
	}
	return paired
}

// definitionRank ranks the definitions of one unprotected guest. A higher value means that the definition is more likely to be the one
// in use.
func (d *decision) definitionRank(s reportedInstance) int {
	switch {
	case s.isStarted() && s.hostIsAlive():
		return 3
	case s.host.Host == d.state.Ledger.RuleGuests[s.guest.UUID].Host:
		return 2
	case s.isStarted():
		return 1
	}
	return 0
}

// whyLeftOut returns why the standing rules skip a guest whose name matches, or an empty string if they do not.
func (d *decision) whyLeftOut(domain reportedInstance, recorded ledger.RuleGuest) string {
	switch {
	case recorded.Stage == ft.RuleExempt:
		return "it was exempted by ftctl unprotect"
	case d.state.Ledger.ExemptPatterns.Matches(domain.guest.Name):
		return "its name matches an exemption (see ftctl export)"
	case ft.GuestPatterns(d.state.Settings.Ignore).Matches(domain.guest.Name):
		return "it is listed in protect.ignore"
	case domain.guest.Group != nil, domain.guest.GroupError != "":
		return "it is a member of a group"
	case strings.HasPrefix(domain.guest.Name, ownGuestPrefix):
		return "its name marks it as one of ftagent's own"
	case domain.guest.Transient:
		return "it is transient"
	case !domain.isStarted() && recorded.Host != domain.host.Host:
		return "it has not been seen running"
	}
	return ""
}

// dueAt returns the earliest time at which the rule may try to protect the guest.
func (m RuleMatch) dueAt(now time.Time) time.Time {
	if m.Recorded.Stage == ft.RuleRefused {
		return m.Recorded.Retry
	}
	return cmp.Or(m.Recorded.Since, now).Add(m.Rule.Wait())
}

// ruleWaitsFor returns the temporary reason why a rule cannot protect a guest now, as a phrase that follows "protects it". It
// returns an empty string if the rule can act now.
func (d *decision) ruleWaitsFor(m RuleMatch) string {
	holdReason := cmp.Or(d.pauseText(), d.view.Unsettled, d.state.Braking(d.now))
	switch due := m.dueAt(d.now); {
	case holdReason != "":
		return "later (" + holdReason + ")"
	case d.now.Before(due):
		return "after " + d.formatTime(due)
	case !isReporting(d.view.Host(m.Host)):
		return fmt.Sprintf("when %s responds", m.Host)
	case m.Guest.State == ft.GuestPaused, m.Guest.State == ft.GuestIncoming:
		return "when it is running again"
	case migratesTo(d.state.Ledger.Run, m.Guest.UUID) != "":
		return "after its migration"
	}
	return ""
}

// recordRules adds to each guest's status what the standing rules do about the guest.
func (b *publisher) recordRules(guests []ft.GuestStatus) {
	l := &b.decision.state.Ledger
	b.status.Alarms = append(b.status.Alarms, b.decision.restrictedRuleAlarms()...)
	matches := map[string]RuleMatch{}
	for _, m := range b.decision.ruleMatches() {
		matches[m.Guest.UUID] = m
	}
	for i := range guests {
		guest := &guests[i]
		if m, matched := matches[guest.UUID]; matched && guest.Kind == "" { // the guest has no protection of any kind
			b.recordMatch(guest, m)
			continue
		}
		if guest.Pair == "" || l.RuleGuests[guest.UUID].Stage != ft.RuleCopying {
			continue
		}
		if rule, exists := l.Rules.For(guest.Name); exists {
			guest.Rule = &ft.RuleProgress{Pattern: rule.Pattern, Stage: ft.RuleCopying}
		}
	}
}

func (b *publisher) recordMatch(guest *ft.GuestStatus, m RuleMatch) {
	guest.Rule = &ft.RuleProgress{Pattern: m.Rule.Pattern}
	var reason string
	switch {
	case m.Recorded.Stage == ft.RuleExempt:
		guest.Rule.Stage, reason = ft.RuleExempt, fmt.Sprintf("ftctl unprotect exempted it from %v", m.Rule)
	case m.LeftOut != "":
		guest.Rule.Stage, reason = ft.RuleLeftOut, fmt.Sprintf("%v skips it, because %s", m.Rule, m.LeftOut)
	case m.Recorded.Stage == ft.RuleRefused:
		guest.Rule.Stage, reason = ft.RuleRefused, fmt.Sprintf("%v cannot protect it; %s", m.Rule, m.Recorded.Why)
		guest.Detail = cmp.Or(guest.Detail, m.Recorded.Remedy)
	default:
		guest.Rule.Stage, reason = ft.RuleWaiting, fmt.Sprintf("%v will protect it %s", m.Rule, cmp.Or(b.decision.ruleWaitsFor(m), "when its turn comes"))
	}
	guest.Reason = cmp.Or(guest.Reason, reason) // why a guest is down matters more
}
