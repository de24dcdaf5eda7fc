package rules

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// A standing rule protects every guest whose name matches a pattern, including guests that are defined later. This file finds
// the unprotected guests that match a rule, decides whether the rule skips them or must wait, and explains this in the status.
// rulework.go decides what the leader does about them. The ledger (the replicated cluster state) stores the rules, and the
// stage that each matching guest has reached.

// ownGuestPrefix is the name prefix of the guests that ftagent creates itself.
const ownGuestPrefix = "ftagent-"

// Match is a guest without protection whose name matches a standing rule.
type Match struct {
	Rule  ft.StandingRule
	Host  ft.HostID
	Guest ft.Guest
	// Recorded is the ledger's record of what the standing rules have done with the guest.
	Recorded ledger.RuleGuest
	// LeftOut is the reason why the rules skip the guest. It is zero if the rule should protect the guest.
	LeftOut ft.Reason
}

// Matcher finds the guests that the standing rules cover.
type Matcher struct {
	*assess.Cluster
}

// NewMatcher returns a Matcher for one moment of the cluster.
func NewMatcher(c *assess.Cluster) *Matcher {
	return &Matcher{Cluster: c}
}

// Matches returns the unprotected guests that match a standing rule, the highest priority first.
func Matches(s leader.State, v *ft.View) []Match {
	return NewMatcher(&assess.Cluster{State: s, View: v}).Matches()
}

// Matches returns the unprotected guests that match a standing rule, the highest priority first.
func (mt *Matcher) Matches() (all []Match) {
	l := &mt.State.Ledger
	if len(l.Rules) == 0 {
		return nil
	}
	for uuid, domain := range mt.unpairedGuests() {
		if rule, matches := l.Rules.For(domain.Guest.Name); matches && !domain.Guest.IsRehearsed() {
			recorded := l.RuleGuests[uuid]
			all = append(all, Match{Rule: rule, Host: domain.Host.Host, Guest: *domain.Guest, Recorded: recorded, LeftOut: mt.whyLeftOut(domain, recorded)})
		}
	}
	slices.SortFunc(all, func(a, b Match) int {
		return cmp.Or(b.Rule.Priority-a.Rule.Priority, cmp.Compare(a.Guest.Name, b.Guest.Name), cmp.Compare(a.Guest.UUID, b.Guest.UUID))
	})
	return all
}

// unpairedGuests returns the domain of each guest that is in no pair, by UUID. Of several definitions it takes the one that runs,
// or else the one that ran last.
func (mt *Matcher) unpairedGuests() map[string]reported.Instance {
	paired := mt.pairedUUIDs()
	all := map[string]reported.Instance{}
	for s := range reported.AllDomains(mt.View) {
		uuid := s.Guest.UUID
		if s.Guest.Pair != nil || paired[uuid] {
			continue
		}
		if best, several := all[uuid]; !several || mt.definitionRank(s) > mt.definitionRank(best) {
			all[uuid] = s
		}
	}
	return all
}

// pairedUUIDs returns the UUIDs of the guests that are in a pair, even if one of their definitions has no metadata.
func (mt *Matcher) pairedUUIDs() map[string]bool {
	paired := map[string]bool{}
	for _, record := range mt.State.Ledger.Ownership {
		paired[record.UUID] = record.Spec.Protected
	}
	for i := range mt.View.Protected {
		paired[mt.View.Protected[i].UUID] = true
	}
	for s := range reported.AllDomains(mt.View) {
		if s.Guest.Pair != nil && !reported.IsCopy(s.Guest) {
			paired[s.Guest.UUID] = true
		}
	}
	return paired
}

// definitionRank ranks the definitions of one unprotected guest. A higher value means that the definition is more likely to be the one
// in use.
func (mt *Matcher) definitionRank(s reported.Instance) int {
	switch {
	case s.IsStarted() && s.HostIsAlive():
		return 3
	case s.Host.Host == mt.State.Ledger.RuleGuests[s.Guest.UUID].Host:
		return 2
	case s.IsStarted():
		return 1
	}
	return 0
}

// whyLeftOut returns why the standing rules skip a guest whose name matches, or no reason if they do not.
func (mt *Matcher) whyLeftOut(domain reported.Instance, recorded ledger.RuleGuest) ft.Reason {
	switch {
	case recorded.Stage == ft.RuleExempt:
		return reasons.ExemptedByUnprotect.With()
	case mt.State.Ledger.ExemptPatterns.Matches(domain.Guest.Name):
		return reasons.ExemptedByPattern.With()
	case ft.GuestPatterns(mt.State.Settings.Ignore).Matches(domain.Guest.Name):
		return reasons.RuleSkipsIgnored.With()
	case domain.Guest.Group != nil, domain.Guest.GroupError != "":
		return reasons.RuleSkipsMember.With()
	case strings.HasPrefix(domain.Guest.Name, ownGuestPrefix):
		return reasons.RuleSkipsOwnGuest.With()
	case domain.Guest.Transient:
		return reasons.IsTransient.With()
	case !domain.IsStarted() && recorded.Host != domain.Host.Host:
		return reasons.NotSeenRunning.With()
	}
	return ft.Reason{}
}

// dueAt returns the earliest time at which the rule may try to protect the guest.
func (m Match) dueAt(now time.Time) time.Time {
	if m.Recorded.Stage == ft.RuleRefused {
		return m.Recorded.Retry
	}
	return cmp.Or(m.Recorded.Since, now).Add(m.Rule.Wait())
}

// WhyWaits returns the temporary reason why a rule cannot protect a guest now, or no reason if the rule can act now.
func (mt *Matcher) WhyWaits(m Match) ft.Reason {
	holdReason := ft.FirstReason(mt.PauseText(), mt.View.Unsettled, mt.State.Braking(mt.Now))
	switch due := m.dueAt(mt.Now); {
	case !holdReason.IsZero():
		return reasons.RuleIsHeld.With(m.Rule, holdReason)
	case mt.Now.Before(due):
		return reasons.RuleAwaitsTime.With(m.Rule, mt.FormatTime(due))
	case !reported.IsReporting(mt.View.Host(m.Host)):
		return reasons.RuleAwaitsHost.With(m.Rule, m.Host)
	case m.Guest.State == ft.GuestPaused, m.Guest.State == ft.GuestIncoming:
		return reasons.RuleAwaitsGuest.With(m.Rule)
	case reported.MigratesTo(mt.State.Ledger.Run, m.Guest.UUID) != "":
		return reasons.RuleAwaitsMigration.With(m.Rule)
	}
	return ft.Reason{}
}
