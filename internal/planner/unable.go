package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// This file keeps secondaries (replicas) off hosts that cannot run them, and explains why. The searches know nothing of this.
// They see only a view, which lists the fault domain of each host, so such hosts are given no domain in it. A namesake is
// another guest with the same name, which libvirt does not allow on one host. p is the index of a pair.

// finishUpgrade is the remedy for a pair that waits for the upgrade of an agent.
const finishUpgrade = "finish the upgrade of ftagent on all hosts"

// cannotRun reports whether a host cannot run an instance of pair p, because of its QEMU, libvirt or agent, because another
// guest there has the same name, or because the guest's allowed hosts exclude it.
func cannotRun(t *fdmatrix.Table, p, host int) bool {
	h, pair := &t.Snapshot.Hosts[host], &t.Snapshot.Pairs[p]
	return h.Unable.Why(pair.Mechanism) != "" || pair.NamesakeOn(h.Name) != nil || !pair.AllowedHosts.Permits(h)
}

// ableViewKey identifies a view of fault domains from which the hosts that cannot run a pair have been removed.
type ableViewKey struct {
	viewID    int
	kind      ft.Mechanism
	pair      string // set if the pair has namesakes
	instances [2]int // unable hosts that already have an instance of the pair, or -1
	allowed   string // the pair's allowed hosts
	// leftFor is the primary's fault domain if the secondary is on a host that is not allowed, and otherwise -1.
	leftFor int
}

// forPair returns the view of fault domains for pair p with instances on the given hosts (-1 for none), and the ID of the view.
// Other hosts that cannot run the pair are in no fault domain, as if they were unlabelled, so no search puts its secondary
// there. If the secondary is on a host that is not allowed, that host is in the primary's domain, so that every search moves it.
func (l *domainViews) forPair(p, primary, secondary int) ([]int, int) {
	of, viewID := l.relativeTo(l.table.Rows[p].Need, primary)
	pair := &l.table.Snapshot.Pairs[p]
	excludesHosts := l.anyHostUnable || len(pair.Namesakes)+len(pair.AllowedHosts) > 0
	if !excludesHosts || !pair.Mechanism.IsMirroredOrCOLO() {
		return of, viewID
	}
	key := ableViewKey{viewID: viewID, kind: pair.Mechanism, instances: [2]int{-1, -1}, allowed: pair.AllowedHosts.String(), leftFor: -1}
	if primary >= 0 && l.table.Disallows(p, secondary) {
		key.leftFor = of[primary]
	}
	if len(pair.Namesakes) > 0 {
		key.pair = pair.Name
	}
	if viewID == 0 {
		key.viewID = -int(l.table.Rows[p].Level) // ID 0 stands for a different view at each level
	}
	for i, h := range [2]int{primary, secondary} {
		if h >= 0 && cannotRun(l.table, p, h) {
			key.instances[i] = h
		}
	}
	i, ok := l.able[key]
	if !ok {
		of = slices.Clone(of)
		for h := range of {
			if cannotRun(l.table, p, h) && !slices.Contains(key.instances[:], h) {
				of[h] = -1
			}
		}
		if key.leftFor >= 0 {
			of[secondary] = key.leftFor
		}
		i = len(l.all)
		l.able[key], l.all = i, append(l.all, of)
	}
	return l.all[i], i + 1
}

// pairExclusion returns the reason why a host cannot take the secondary of pair p, whose primary is on the host other. In
// addition to the checks of hostExclusion, it checks whether the host can run the pair.
func pairExclusion(t *fdmatrix.Table, p, host, other int) (ft.Exclusion, string) {
	e, why := hostExclusion(t, t.Rows[p].Need, host, other)
	switch h := &t.Snapshot.Hosts[host]; {
	case host != other && t.Disallows(p, host):
		return ft.ExcludedNotAllowed, notAllowedText
	case e != ft.ExcludedNot || !cannotRun(t, p, host):
		return e, why
	case t.Snapshot.Pairs[p].NamesakeOn(h.Name) != nil:
		return ft.ExcludedUnable, cmp.Or(t.Snapshot.Pairs[p].NamesakeOn(h.Name).Why, "has another guest of that name")
	default:
		return ft.ExcludedUnable, h.Unable.Text()
	}
}

// explainUnableHost explains why a host that would otherwise suit the pair's secondary cannot run it: its QEMU, its libvirt, or
// another guest with the same name, or the guest's allowed hosts. It returns empty strings if there is no such host.
func explainUnableHost(t *fdmatrix.Table, p, primary int) (reason, remedy string) {
	for h := range t.Snapshot.Hosts {
		if e, why := pairExclusion(t, p, h, primary); e == ft.ExcludedUnable {
			name, domain := t.Snapshot.Hosts[h].Name, t.DescribeDomains(t.Rows[p].Need, primary)
			reason = fmt.Sprintf("no open host outside %s can take it: %s %s", domain, name, why)
			if other := t.Snapshot.Pairs[p].NamesakeOn(name); other != nil {
				return reason, other.Remedy
			}
			if u := t.Snapshot.Hosts[h].Unable; u.Unsupported && u.Mirror == "" && t.Snapshot.Pairs[p].Mechanism.Has(ft.DiskReplica) {
				return reason, finishUpgrade
			}
			return reason, fmt.Sprintf("install a suitable QEMU or libvirt on %s, or add a host outside %s", name, domain)
		}
	}
	return explainNoAllowedHost(t, p, primary)
}
