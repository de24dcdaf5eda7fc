package fdmatrix

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Groups evaluates groups of guests. A group is a list of guests, such as the members of an etcd cluster, of which at least
// ft.Group.Keep must survive the loss of any one fault domain. Groups uses the policy's level and other labels, unless a group
// specifies its own. Hosts are indices into the table's snapshot.
type Groups struct {
	table        *Table
	kinds        []domainKind            // the kinds of fault domains that the policy uses
	kindsByGroup map[string][]domainKind // by group name: a cache of the kinds that the group uses instead of the policy's
	hostIndex    map[ft.HostID]int
}

// domainKind is one way of dividing hosts into fault domains: a level such as rack, or another label such as power.
type domainKind struct {
	name    string
	domains []ft.Domain
	// domainOf is, for each host, an index in domains. A higher value means that the host belongs to no single domain or is
	// missing the label, so it counts as a domain of its own.
	domainOf     []int
	missingLabel []string // per host: the name of the missing label, or empty
}

// NewGroups returns an evaluator for groups that run on the hosts of a table.
func NewGroups(t *Table) *Groups {
	g := &Groups{table: t, kinds: kindsOf(t, t.PolicyNeed(t.Snapshot.Policy.Separation)), kindsByGroup: map[string][]domainKind{}, hostIndex: map[ft.HostID]int{}}
	for h := range t.Snapshot.Hosts {
		g.hostIndex[t.Snapshot.Hosts[h].Name] = h
	}
	return g
}

// kindsOf returns the kinds of fault domains in a Need: first its level, then its other labels.
func kindsOf(t *Table, n Need) []domainKind {
	level := t.Layer(n.Level)
	kinds := []domainKind{newKind(level.Level.String(), level.Domains, level.KnownDomains())}
	for h, missing := range level.Lacks {
		if kinds[0].missingLabel[h] != "" && missing != ft.LevelUnset {
			kinds[0].missingLabel[h] = missing.String()
		}
	}
	for i := range n.keys {
		kinds = append(kinds, newKind(n.keys[i].Name, n.keys[i].Domains, n.keys[i].Of))
	}
	return kinds
}

// kindsFor returns the kinds of fault domains that count for a group.
func (x *Groups) kindsFor(g *ft.Group) []domainKind {
	if len(g.SeparateBy) == 0 {
		return x.kinds
	}
	kinds, known := x.kindsByGroup[g.Name]
	if !known {
		kinds = kindsOf(x.table, x.table.NeedFor(g.SeparateBy))
		x.kindsByGroup[g.Name] = kinds
	}
	return kinds
}

func newKind(name string, domains []ft.Domain, of []int) domainKind {
	k := domainKind{name: name, domains: domains, domainOf: slices.Clone(of), missingLabel: make([]string, len(of))}
	for h, d := range of {
		if d < 0 {
			k.domainOf[h], k.missingLabel[h] = len(domains)+h, name
		}
	}
	return k
}

// Labelled reports whether a host has all labels that are needed to evaluate the group.
func (x *Groups) Labelled(g *ft.Group, host int) bool {
	return !slices.ContainsFunc(x.kindsFor(g), func(k domainKind) bool { return k.missingLabel[host] != "" })
}

// Harm scores how badly a group is placed if its members run on memberHosts. It returns 0 if enough members survive the loss of
// any one fault domain, as far as the labels show.
func (x *Groups) Harm(g *ft.Group, memberHosts []int) (harm int) {
	kinds := x.kindsFor(g)
	for i := range kinds {
		of := kinds[i].domainOf
		for j, h := range memberHosts {
			inDomain, alreadyCounted := 0, false
			for k, other := range memberHosts {
				if of[other] == of[h] {
					inDomain, alreadyCounted = inDomain+1, alreadyCounted || k < j
				}
			}
			// The harm grows faster than the number of missing members. It is then better to spread members even
			// if some loss still takes too many.
			if shortfall := g.Keep - len(memberHosts) + inDomain; !alreadyCounted && shortfall > 0 {
				harm += shortfall * (shortfall + 1) / 2
			}
		}
	}
	return harm
}

// MemberHosts returns, for each member, the index of the host on which it is running, or -1 if it is not known to be running.
func (x *Groups) MemberHosts(g *ft.Group) []int {
	of := make([]int, len(g.Members))
	for i := range g.Members {
		h, known := x.hostIndex[g.Members[i].Host]
		if !known || g.Members[i].Down != "" || x.table.Snapshot.Hosts[h].State == ft.StateDead {
			h = -1
		}
		of[i] = h
	}
	return of
}

// Losses returns, for each fault domain that contains one of memberHosts, how many members the loss of that domain would take down.
// The result is sorted by domain. A host that belongs to no single domain counts as a domain of its own.
func (x *Groups) Losses(g *ft.Group, memberHosts []int) []overview.GroupLoss {
	out, kinds := []overview.GroupLoss{}, x.kindsFor(g)
	for i := range kinds {
		k, takes := &kinds[i], map[int]int{}
		for _, h := range memberHosts {
			takes[k.domainOf[h]]++
		}
		for _, h := range memberHosts {
			d := k.domainOf[h]
			loss := overview.GroupLoss{Domain: "host=" + string(x.table.Snapshot.Hosts[h].Name), Takes: takes[d], Leaves: len(memberHosts) - takes[d]}
			if d < len(k.domains) {
				loss.Domain = k.name + "=" + string(k.domains[d])
			}
			if !slices.Contains(out, loss) {
				out = append(out, loss)
			}
		}
	}
	slices.SortFunc(out, func(a, b overview.GroupLoss) int { return strings.Compare(a.Domain, b.Domain) })
	return out
}

// Worst returns the loss that takes the most members, or nil if there are no losses. Ties go to the first domain in natural
// order.
func Worst(all []overview.GroupLoss) *overview.GroupLoss {
	var worst *overview.GroupLoss
	for i := range all {
		if worst == nil || cmp.Or(cmp.Compare(worst.Takes, all[i].Takes), text.CompareNatural(all[i].Domain, worst.Domain)) < 0 {
			worst = &all[i]
		}
	}
	return worst
}

// Judge returns the status of a group.
func (x *Groups) Judge(g *ft.Group) overview.GroupStatus {
	hostOf := x.MemberHosts(g)
	runningOn := slices.DeleteFunc(slices.Clone(hostOf), func(h int) bool { return h < 0 })
	out := overview.GroupStatus{Name: g.Name, Keep: g.Keep, Running: len(runningOn), Losses: x.Losses(g, runningOn), SeparateBy: g.SeparateBy, Members: make([]overview.GroupMemberStatus, len(g.Members))}
	var down []string
	for i := range g.Members {
		m := &g.Members[i]
		status := overview.GroupMemberStatus{InstanceStatus: overview.InstanceStatus{Instance: m.Instance}, Runs: hostOf[i] >= 0, Pinned: m.Pinned, Pair: m.Pair}
		if h, known := x.hostIndex[m.Host]; known {
			status.FaultDomain = x.table.Policy().Name(h)
		}
		if !status.Runs {
			status.Why = whyDown(m)
			down = append(down, fmt.Sprintf("%s %s", m.Domain, status.Why))
		}
		out.Members[i] = status
	}
	labelProblem := x.missingLabel(g, runningOn)
	switch worst := Worst(out.Losses); {
	case len(runningOn) < g.Keep:
		out.Status, out.Reason = ft.PairUnprotected, fmt.Sprintf("%d of %d run, and %d must", len(runningOn), len(g.Members), g.Keep)
	case worst.Leaves < g.Keep:
		out.Status, out.Reason = ft.PairNonCompliant, lossText(g, worst)
	case labelProblem != "":
		out.Status, out.Reason = ft.PairUnknown, labelProblem
	default:
		out.Status = ft.PairCompliant
	}
	out.Reason = joined(out.Reason, strings.Join(down, ", "))
	return out
}

// lossText returns a text such as "2 of 3 in rack r1: losing it loses the majority". The planner quotes a group's status in the
// reasons of moves, so changing the wording changes plan IDs.
func lossText(g *ft.Group, loss *overview.GroupLoss) string {
	in := "in "
	if strings.HasPrefix(loss.Domain, "host=") {
		in = "on "
	}
	return LossAt(g, loss, in+strings.Replace(loss.Domain, "=", " ", 1))
}

// LossAt describes what the loss of a fault domain does to a group. The caller supplies the words for the place, such as
// "there" or "in rack r1".
func LossAt(g *ft.Group, loss *overview.GroupLoss, place string) string {
	text := fmt.Sprintf("%d of %d %s: losing it ", loss.Takes, len(g.Members), place)
	if g.Keep == ft.Majority(len(g.Members)) {
		return text + "loses the majority"
	}
	return text + fmt.Sprintf("leaves %d, and %d must run", loss.Leaves, g.Keep)
}

// missingLabel names a host and a missing label that make it uncertain whether enough members survive each loss. It returns an
// empty string if there is no such uncertainty.
func (x *Groups) missingLabel(g *ft.Group, memberHosts []int) string {
	kinds := x.kindsFor(g)
	for i := range kinds {
		k := &kinds[i]
		onUnlabelled := 0
		unlabelledHost := -1
		mostInOneDomain := 0
		membersIn := map[int]int{}
		for _, h := range memberHosts {
			if k.missingLabel[h] != "" {
				onUnlabelled, unlabelledHost = onUnlabelled+1, h
				continue
			}
			membersIn[k.domainOf[h]]++
			mostInOneDomain = max(mostInOneDomain, membersIn[k.domainOf[h]])
		}
		// In the worst case, all unlabelled hosts belong to the fullest fault domain.
		if unlabelledHost >= 0 && len(memberHosts)-mostInOneDomain-onUnlabelled < g.Keep {
			return fmt.Sprintf("host %s has no %s label", x.table.Snapshot.Hosts[unlabelledHost].Name, k.missingLabel[unlabelledHost])
		}
	}
	return ""
}

// whyDown says why a member is not running, as a phrase that follows the member's name.
func whyDown(m *ft.GroupMember) string {
	switch {
	case m.Host == "":
		return "is seen on no host"
	case m.Down != "":
		return fmt.Sprintf("is %s on %s", m.Down, m.Host)
	}
	return fmt.Sprintf("is on %s, which is dead", m.Host)
}
