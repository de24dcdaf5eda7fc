package moves

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// A placement rule, from the configuration, keeps the secondaries of several protected guests in different fault domains
// (anti-affinity) or in the same one (affinity). Depending on its scope, it applies to their primaries instead, or to both. Its
// members are the names of pairs, or patterns for them.

// checkRules returns a reason if the move m would violate a placement rule more than before. It
// uses the planner's criteria: an anti-affinity rule gets worse with more other members in the fault domain, and an affinity
// rule with fewer. For anti-affinity, the members that are being moved by one of inProgress also count at their destination.
func checkRules(v *ft.View, inProgress []ft.Move, m ft.Move) ft.Reason {
	for _, r := range v.Snapshot.Rules {
		if m.Kind == ft.KindShrink || r.Scope == ft.ScopePrimary || !slices.Contains(r.Members, m.Pair) {
			continue
		}
		if p := ft.PairByName(v.Snapshot.Pairs, m.Pair); p != nil && !fdmatrix.AppliesToSecondaries(&r, p) {
			continue
		}
		domainOfHost := map[ft.HostID]ft.Domain{}
		for h, d := range ft.KnownDomains(v.Snapshot.Hosts, max(r.Level, ft.LevelHost)) {
			domainOfHost[v.Snapshot.Hosts[h].Name] = d
		}
		source, dest := domainOfHost[m.From], domainOfHost[m.To]
		if source == dest && source != "" {
			continue
		}
		if source != "" && dest == "" && len(r.Members) > 1 {
			return reasons.RuleNeedsLabel.With(m.To, r.Name)
		}
		atSource, atDest := 0, 0
		count := func(h ft.HostID) {
			d := domainOfHost[h]
			atSource += leader.OneIf(d != "" && d == source)
			atDest += leader.OneIf(d != "" && d == dest)
		}
		for _, name := range r.Members {
			p := ft.PairByName(v.Snapshot.Pairs, name)
			if p == nil || name == m.Pair || !fdmatrix.AppliesToSecondaries(&r, p) {
				continue
			}
			for _, instance := range p.Secondaries {
				count(instance.Host)
			}
			if p.Primary != nil && r.Scope == ft.ScopeBoth {
				count(p.Primary.Host)
			}
			for _, o := range inProgress {
				arrivesAtDest := o.Pair == name && dest != "" && domainOfHost[o.To] == dest
				atDest += leader.OneIf(arrivesAtDest && r.Type == ft.RuleAntiAffinity)
			}
		}
		getsCloser := r.Type == ft.RuleAntiAffinity && atDest > atSource
		getsFarther := r.Type == ft.RuleAffinity && atDest < atSource
		if getsCloser || getsFarther {
			return reasons.MoveViolatesRule.With(r.Name, r.Type)
		}
	}
	return ft.Reason{}
}
