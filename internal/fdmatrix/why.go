package fdmatrix

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// problem describes what is wrong with a pair, in the three lengths that overview.PairStatus has: full, brief, and common to many
// pairs.
type problem struct {
	full string
	overview.ShortReason
}

// plainProblem returns a problem that has no shorter form.
func plainProblem(text string) problem {
	return problem{text, overview.ShortReason{Brief: text, Common: text}}
}

func (a problem) and(b problem) problem {
	return problem{joined(a.full, b.full), overview.ShortReason{Brief: joined(a.Brief, b.Brief), Common: joined(a.Common, b.Common), Shared: a.Shared}}
}

func joined(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + "; " + b
}

// Why briefly lists everything that is wrong with a pair. It returns "" for a compliant pair whose hosts are alive.
func (t *Table) Why(p int) string { return t.problems(p).full }

// Reason briefly says what is wrong with a pair's placement, or returns "".
func (t *Table) Reason(p int) string {
	return t.placementProblem(p).and(t.disallowedProblem(p)).full
}

// UnreachableInstance names an instance of pair p whose host is not alive, so that the instance may not be running. It returns an empty string
// if all hosts are alive.
func (t *Table) UnreachableInstance(p int) string { return t.unreachableProblem(p).full }

// problems combines a pair's placement problem, its broken rule and its unreachable hosts.
func (t *Table) problems(p int) problem {
	var broken problem
	switch b := t.breaches[p]; {
	case b.rule == "":
	case b.uncheckable():
		broken = t.unlabelledProblem(t.Rows[p], b.host, fmt.Sprintf("%v label, which rule %s needs", b.label, b.rule))
	default:
		broken = plainProblem(fmt.Sprintf("rule %s is broken: %s", b.rule, b.why))
	}
	return t.placementProblem(p).and(t.disallowedProblem(p)).and(broken).and(t.unreachableProblem(p))
}

// placementProblem describes what is wrong with where the instances of pair p are.
func (t *Table) placementProblem(p int) problem {
	pair, row := &t.Snapshot.Pairs[p], t.withBestReplica(t.Rows[p])
	switch row.Placed {
	case ft.PairNonCompliant:
		return t.sharedDomainProblem(row, phrase.Both(pair.Mechanism)).and(t.ownSeparationNote(p))
	case ft.PairUnprotected:
		return plainProblem("it has no " + phrase.Secondary(pair.Mechanism))
	case ft.PairConflict:
		return plainProblem(pair.Conflict)
	case ft.PairUnknown:
		switch {
		case row.Secondary < 0:
			return plainProblem(pair.Unseen)
		case row.Primary < 0:
			return plainProblem(phrase.ByKind(pair.Mechanism, "it was not found running on any host", "its primary was not found on any host"))
		}
		return t.missingLabelProblem(row.Need, row.Primary, row.Secondary).and(t.ownSeparationNote(p))
	case ft.PairCompliant:
	}
	return problem{}
}

// sharedDomainProblem describes a non-compliant pair: "both instances in rack fd1", or "both instances on host h1". The
// parameter both is the subject of that phrase.
func (t *Table) sharedDomainProblem(row Row, both string) problem {
	in := "on"
	label := "host"
	name := string(t.Snapshot.Hosts[row.Primary].Name)
	if row.Primary != row.Secondary {
		in = "in"
		label, name = t.sharedLabel(row.Need, row.Primary, row.Secondary)
	}
	out := plainProblem(fmt.Sprintf("%s %s %s %s", both, in, label, name))
	out.Common, out.Shared = fmt.Sprintf("%s %s one %s", both, in, label), name
	if row.Primary == row.Secondary || name == string(t.Policy().Name(row.Primary)) {
		out.Brief = "same " + label
	}
	return out
}

// unlabelledProblem describes a problem that a host's missing label causes for a pair. It has shorter forms only if the host has the
// pair's primary or secondary.
func (t *Table) unlabelledProblem(row Row, host int, label string) problem {
	out := noLabel(t.Snapshot.Hosts[host].Name, label)
	if host != row.Primary && host != row.Secondary {
		return plainProblem(out.full)
	}
	return out
}

func noLabel(h ft.HostID, label string) problem {
	brief := fmt.Sprintf("%s has no %s", h, label)
	return problem{"host " + brief, overview.ShortReason{Brief: brief, Common: "a host has no " + label}}
}

// unreachableProblem describes the instances of pair p that are on hosts that are not alive.
func (t *Table) unreachableProblem(p int) problem {
	row := t.withBestReplica(t.Rows[p])
	hosts := t.Snapshot.Hosts
	kind := t.Snapshot.Pairs[p].Mechanism
	describe := func(who, role, state string) problem {
		out := plainProblem(role + " " + state)
		out.full = who + " " + state
		if row.Primary < 0 || row.Secondary < 0 {
			return plainProblem(out.full) // a table may not show the host
		}
		return out
	}
	switch {
	// At most one instance is on a dead host. The loops below describe it.
	case row.Lost != overview.LostBoth || row.Primary < 0 || row.Secondary < 0:
	case row.Primary == row.Secondary:
		return describe(fmt.Sprintf("%s, which hosts %s,", hosts[row.Primary].Name, phrase.Both(kind)), "their host", "is dead")
	default:
		return describe(fmt.Sprintf("%s and %s, which host %s,", hosts[row.Primary].Name, hosts[row.Secondary].Name, phrase.ByKind(kind, "guest and replica", "its instances")), "both hosts", "are dead")
	}
	for i, h := range [2]int{row.Primary, row.Secondary} {
		if h < 0 || hosts[h].State == ft.StateAlive {
			continue
		}
		noun := phrase.ByKind(kind, "guest", "primary")
		hosted := phrase.Primary(kind)
		if i > 0 {
			noun = phrase.Secondary(kind)
			hosted = "its " + noun
		}
		return describe(fmt.Sprintf("%s, which hosts %s,", hosts[h].Name, hosted), noun+"'s host", "is "+hosts[h].State.String())
	}
	for _, h := range t.Rows[p].Secondaries() {
		if hosts[h].State != ft.StateAlive {
			return plainProblem(fmt.Sprintf("%s, which hosts one of its replicas, is %v", hosts[h].Name, hosts[h].State))
		}
	}
	return problem{}
}

// ownSeparationNote describes the pair's own separation requirement, if the pair overrides the policy's.
func (t *Table) ownSeparationNote(p int) problem {
	asks := phrase.ByKind(t.Snapshot.Pairs[p].Mechanism, "the guest", "the pair") + " itself requires separation by "
	if by := t.Snapshot.Pairs[p].SeparateBy; len(by) > 0 {
		return plainProblem(asks + strings.Join(by, " and "))
	}
	if level := t.Rows[p].Level; level != t.Snapshot.Policy.Separation {
		return plainProblem(asks + level.String())
	}
	return problem{}
}
