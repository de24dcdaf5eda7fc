package control

import (
	"context"
	"slices"
	"strconv"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/rules"
)

// This file implements "ftctl rule". It validates a change to the standing rules, previews its effect, and stores it in the
// ledger, the replicated cluster state. The rules are applied later, by ruleFollower.

// ChangeRules sets or removes a standing rule, or exempts guests from all rules. A standing rule protects the guests whose
// names match it. A dry run returns the same answer as the real request.
func (b API) ChangeRules(ctx context.Context, r wire.RuleRequest) (wire.RuleChanged, error) {
	l, err := b.leading()
	if err != nil {
		return wire.RuleChanged{}, err
	}
	if r.Set != nil {
		r.Set.AllowedHosts = r.Set.AllowedHosts.Sorted()
	}
	resp, err := l.previewRules(r)
	dryRun := api.IsDryRun(ctx)
	if err != nil || dryRun || !resp.Changed {
		return resp, err
	}
	change := ledger.RuleChange{Set: r.Set, Remove: r.Remove, Exempt: r.Exempt, ExemptPatterns: r.ExemptPatterns}
	if err := l.writeRules(ctx, change, ft.AuditInfo{By: r.By, Reason: r.Reason}); err != nil {
		return resp, loop.WriteFault(err, "the rules are changed")
	}
	if r.Exempt == "" {
		return resp, nil
	}
	return resp, l.endProtectionOfExempted(ctx, r.Exempt)
}

func (l *Controller) writeRules(ctx context.Context, change ledger.RuleChange, by ft.AuditInfo) error {
	return l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: by, Rules: &change})
}

// previewRules validates a request, and returns what it would change. A request must contain exactly one of the four
// operations.
func (l *Controller) previewRules(r wire.RuleRequest) (wire.RuleChanged, error) {
	committed := l.Voter.Ledger()
	sets := r.Set != nil
	removes := r.Remove != ""
	exempts := r.Exempt != ""
	switch [4]bool{sets, removes, exempts, r.ExemptPatterns != nil} {
	case [4]bool{true, false, false, false}:
		return l.previewRule(committed, *r.Set)
	case [4]bool{false, true, false, false}:
		rule, exists := committed.Rules.ByPattern(r.Remove)
		if !exists {
			return wire.RuleChanged{}, reasons.UnknownRule.With(strconv.Quote(r.Remove)).Fault(ft.FaultInput)
		}
		return wire.RuleChanged{Changed: true, Rule: rule}, nil
	case [4]bool{false, false, false, true}:
		return wire.RuleChanged{Changed: !slices.Equal(committed.ExemptPatterns, *r.ExemptPatterns)}, lookup.CheckPatterns(*r.ExemptPatterns)
	case [4]bool{false, false, true, false}:
		return wire.RuleChanged{Changed: committed.RuleGuests[r.Exempt].Stage != ft.RuleExempt}, nil
	}
	return wire.RuleChanged{}, lookup.BadInput("a request must set a rule, remove a rule, or exempt a guest")
}

// previewRule returns the guests that a rule would protect, each with the host of its first replica, and the matching guests
// that it would leave out.
func (l *Controller) previewRule(committed ledger.Ledger, rule ft.StandingRule) (wire.RuleChanged, error) {
	v := l.View()
	previous, _ := committed.Rules.ByPattern(rule.Pattern)
	rule.AuditInfo = ft.AuditInfo{}
	committed.Rules = committed.Rules.With(rule)
	resp := wire.RuleChanged{Changed: !rule.HasSettingsOf(previous), Rule: rule}
	if err := checkRule(&committed, rule); err != nil {
		return resp, err
	}
	hosts := ft.GuestHosts{}.ChangeTo(rule.Options().Hosts)
	if _, err := l.wantedHosts(&v, ft.Pair{}, previous.Options().Hosts, "", hosts); err != nil {
		return resp, err
	}
	survey := protectSurvey{view: &v, request: wire.ProtectAllRequest{Kind: ft.MechanismMirror}, names: lookup.NewPairNames(&v)}
	domains := map[ft.HostID]ft.Domain{}
	for _, h := range v.Snapshot.Hosts {
		domains[h.Name] = h.Domain(v.Snapshot.Policy.Separation)
	}
	for _, m := range rules.Matches(l.StateWith(committed), &v) {
		if m.Rule.Pattern != rule.Pattern {
			continue
		}
		if !m.LeftOut.IsZero() {
			resp.LeftOut = append(resp.LeftOut, wire.LeftOutGuest{Guest: m.Guest.Name, Host: m.Host, Why: m.LeftOut.String()})
			continue
		}
		survey.addMatch(m, domains[m.Host])
	}
	placed, err := survey.placeReplicas()
	resp.Guests = placed.Guests
	return resp, err
}

// checkRule returns an error if a rule is invalid. withRule is a copy of the ledger to which the rule has already been added.
func checkRule(withRule *ledger.Ledger, rule ft.StandingRule) error {
	if err := rule.Check(); err != nil {
		return lookup.BadInput("%v", err)
	}
	if len(withRule.Rules) > ft.StandingRulesMax {
		return lookup.BadInput("a cluster has at most %d rules", ft.StandingRulesMax)
	}
	return nil
}

// addMatch adds a guest that a rule would protect. domain is the fault domain of the guest's host.
func (x *protectSurvey) addMatch(m rules.Match, domain ft.Domain) {
	g := m.Guest.CountedAs(x.request.Kind)
	pair := pairOfMatch(x.view, x.names, m)
	guest := wire.Protectable{Guest: g.Name, Host: m.Host, Domain: domain, Kind: x.request.Kind, MemoryMiB: g.Demand.MemoryMiB, DiskGiB: g.CopyGiB}
	if fault := checkMatch(x.view, m); fault != nil {
		guest.State = wire.Ineligible
		guest.Why = fault.Text
		guest.Remedy = fault.Hint
	} else {
		x.planned = append(x.planned, pair)
	}
	x.candidates = append(x.candidates, guest)
	x.pairOf = append(x.pairOf, pair.Name)
}

// exemptFromRules records that an operator wants a guest to stay unprotected. It must be called before the protection is ended,
// or a rule could protect the guest again in between.
func (l *Controller) exemptFromRules(ctx context.Context, uuid string) error {
	if ft.IsSelftest(uuid) { // No rule matches a self-test's guest, and it must leave no record behind.
		return nil
	}
	if api.IsDryRun(ctx) {
		return nil // the caller ends a dry run after its own checks
	}
	return loop.WriteFault(l.writeRules(ctx, ledger.RuleChange{Exempt: uuid}, ft.AuditInfo{}), "the guest is exempt from rules")
}

// endProtectionOfExempted ends a protection that a rule began just before the guest was exempted. The leader's steps then remove the
// metadata.
func (l *Controller) endProtectionOfExempted(ctx context.Context, uuid string) error {
	record, _ := new(l.Voter.Ledger()).StoredGuest(uuid)
	if !record.Spec.Protected {
		return nil
	}
	return l.endProtection(ctx, new(l.View()), record.Pair)
}
