package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// This file explains the effects of a guest's allowed hosts (ft.AllowedHosts). The restriction itself is part of cannotRun, so
// every search respects it. p is the index of a pair. See "Allowed hosts" in DESIGN.md.

// notAllowedText is the verdict on a host that a guest's restriction excludes.
const notAllowedText = "not among the allowed hosts"

// onDisallowedHost reports whether the secondary of pair p is on a host that its guest's restriction excludes.
func (w *world) onDisallowedHost(p int) bool { return w.table.Disallows(p, w.secondaryHost[p]) }

// mayStopBesideGuest reports whether the secondary of pair p may stop temporarily in its primary's fault domain, if it is not
// compliant anyway. A secondary that starts on a host that is not allowed may not, because it may be protecting the guest there.
func (w *world) mayStopBesideGuest(p int) bool {
	row := w.table.Rows[p]
	return len(row.Others) == 0 && !w.table.Disallows(p, row.Secondary)
}

// blocksDrain reports whether the guest of pair p is on a draining host, and cannot be switched over to its replica on host h
// because that host is not allowed.
func blocksDrain(t *fdmatrix.Table, p, h int) bool {
	primary := t.Rows[p].Primary
	return t.Disallows(p, h) && primary >= 0 && t.Snapshot.Hosts[primary].Draining
}

// isPartOfDrain reports whether a plan that only drains hosts must move the secondary of pair p.
func (w *world) isPartOfDrain(p int) bool {
	return w.onDrainingHost(p) || blocksDrain(w.table, p, w.secondaryHost[p])
}

// disallowedGuestProblem returns the problem of a guest that is itself on a host that is not allowed. No plan solves it, because
// plans move only secondaries.
func (w *world) disallowedGuestProblem(p int) ft.Problem {
	pair := &w.snap.Pairs[p]
	return ft.Problem{
		Pair: pair.Name, Code: ft.ProblemRule, Reason: fmt.Sprintf("it is on %s, outside its allowed hosts", pair.Primary.Host),
		Remedy: fmt.Sprintf("ftctl rebalance switches it over once it has a %s on an allowed host that is open, unless it is paused", w.noun(p)),
	}
}

// withDisallowedGuests adds the guests that are on hosts that are not allowed to the problems of a plan, unless they are listed
// already. A plan with a narrower purpose does not report them.
func (w *world) withDisallowedGuests(problems []ft.Problem, o Options) []ft.Problem {
	if o.DrainOnly || o.Protect.Only {
		return problems
	}
	for p, row := range w.table.Rows {
		isListed := func(problem ft.Problem) bool { return problem.Pair == w.snap.Pairs[p].Name }
		if w.table.Disallows(p, row.Primary) && !slices.ContainsFunc(problems, isListed) {
			problems = append(problems, w.disallowedGuestProblem(p))
		}
	}
	return problems
}

// explainNoAllowedHost explains that a restriction leaves no host for the secondary of pair p. It returns empty strings if the
// restriction excludes no host that would otherwise do.
func explainNoAllowedHost(t *fdmatrix.Table, p, primary int) (reason, remedy string) {
	need := t.Rows[p].Need
	for h := range t.Snapshot.Hosts {
		if e, _ := hostExclusion(t, need, h, primary); e != ft.ExcludedNot || !t.Disallows(p, h) {
			continue
		}
		reason = fmt.Sprintf("none of its allowed hosts outside %s is open", t.DescribeDomains(need, primary))
		remedy = adviseOpeningHost(t, need, primary, func(h int) bool { return !t.Disallows(p, h) })
		return reason, fmt.Sprintf("%s, or allow more hosts with %s", remedy, text.Command("ftctl protect {} --allowed-hosts SELECTORS", t.Snapshot.Pairs[p].Called()))
	}
	return "", ""
}

// allowedFirst returns the hosts of a guest's replicas in a new order, in which those that are not allowed come last.
func allowedFirst(t *fdmatrix.Table, p int, hosts []int) []int {
	if len(t.Snapshot.Pairs[p].AllowedHosts) == 0 {
		return hosts
	}
	return slices.SortedStableFunc(slices.Values(hosts), func(a, b int) int { return boolToInt(t.Disallows(p, a)) - boolToInt(t.Disallows(p, b)) })
}

// restrictLast gives the last n pairs, which a simulation has just added, their allowed hosts.
func restrictLast(pairs []ft.Pair, n int, allowed ft.AllowedHosts) {
	if len(allowed) == 0 {
		return
	}
	for i := len(pairs) - n; i < len(pairs); i++ {
		pairs[i].Mechanism = ft.MechanismMirror
		pairs[i].AllowedHosts = allowed
	}
}

// restrictedTo returns a snapshot in which the hosts that a new guest's restriction excludes accept no guests.
func restrictedTo(s ft.Snapshot, allowed ft.AllowedHosts) ft.Snapshot {
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		if !allowed.Permits(&s.Hosts[i]) {
			s.Hosts[i].Cordoned = true
		}
	}
	return s
}

// isAllowed reports whether the restriction of the new guests permits host h.
func (x *placer) isAllowed(h int) bool { return x.allowed.Permits(&x.table.Snapshot.Hosts[h]) }
