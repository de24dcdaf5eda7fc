package ui

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// In a large cluster, "ftctl status" cannot list every pair (a protected guest with its replicas) that has a problem. This file
// summarizes these pairs by cause, and lists only the most urgent ones.

const (
	// problemPairsMax is the maximum number of problem pairs that ftctl status lists for a large cluster.
	problemPairsMax = 20
	// causesMax is the maximum number of causes that are listed without -o wide.
	causesMax = 12
)

// cause is a problem that several pairs can share. It does not include the host or fault domain where the problem occurs.
type cause struct {
	status ft.PairCompliance
	reason string
}

// causeOf splits the problem of a pair into its cause and its location. host is set only if the reason names a host of the
// pair. domain is that host's fault domain, or the fault domain that the pair's instances share.
func causeOf(pair overview.PairStatus) (c cause, host, domain string) {
	c = cause{pair.Status, pair.Reason}
	switch {
	// The pair is currently not protected, although its placement has no problem.
	case pair.Exposed() && pair.Reason == "":
		c.reason = "not protected now: " + pair.Protection.State.String()
	// Short holds the parts of the reason: the shared fault domain, and the text that is common to all such pairs.
	case pair.Short != nil && pair.Short.Shared != "":
		return cause{pair.Status, pair.Short.Common}, "", pair.Short.Shared
	case pair.Short != nil:
		c.reason = pair.Short.Common
	}
	for _, h := range []*overview.InstanceStatus{pair.FirstSecondary(), pair.Primary} {
		// The reason mentions this host.
		if h != nil && maskHost(pair.Reason, string(h.Host)) != pair.Reason {
			host, domain = string(h.Host), string(h.FaultDomain)
		}
	}
	return c, host, domain
}

// causeTable prints a table that counts the problem pairs by cause and location, the most frequent cause first.
func (p *Page) causeTable(bad []overview.PairStatus) {
	count := map[cause]int{}
	hosts := map[cause]map[string]int{}
	domains := map[cause]map[string]int{}
	for _, pair := range bad {
		c, host, domain := causeOf(pair)
		count[c]++
		if count[c] == 1 {
			hosts[c], domains[c] = map[string]int{}, map[string]int{}
		}
		if host != "" {
			hosts[c][host]++
		}
		if domain != "" {
			domains[c][domain]++
		}
	}
	all := slices.SortedFunc(maps.Keys(count), func(a, b cause) int {
		return cmp.Or(cmp.Compare(count[b], count[a]), cmp.Compare(a.status, b.status), text.CompareNatural(a.reason, b.reason))
	})
	g := p.grid("PAIRS", "STATUS", "WHY")
	g.alignRight("PAIRS")
	for _, c := range all[:min(causesMax, len(all))] {
		g.row(strconv.Itoa(count[c]), p.paint(statusStyle(c.status), c.status.String()), c.reason+worstPlaces(hosts[c], domains[c]))
	}
	g.print()
	if more := len(all) - causesMax; more > 0 {
		p.Linef("and %s", phrase.Count(more, "more cause"))
	}
}

// hostsMax is the largest number of hosts for which a problem is listed by host. With more hosts, it is listed by fault domain.
const hostsMax = 8

// worstPlaces names the hosts or fault domains that have the most affected pairs, as in ": r9 (17), r11 (17) and 38 more". Both maps
// count pairs by name.
func worstPlaces(hosts, domains map[string]int) string {
	count := hosts
	if len(count) == 0 || len(count) > hostsMax && len(domains) > 0 {
		count = domains
	}
	if len(count) == 0 {
		return ""
	}
	all := slices.SortedFunc(maps.Keys(count), func(a, b string) int { return cmp.Or(cmp.Compare(count[b], count[a]), text.CompareNatural(a, b)) })
	for i, name := range all {
		all[i] = fmt.Sprintf("%s (%d)", name, count[name])
	}
	return ": " + phrase.SomeOf(all)
}

// mostUrgent lists at most problemPairsMax problem pairs, choosing the most urgent ones, and prints the command that lists the
// rest.
func (p *Page) mostUrgent(bad []overview.PairStatus) {
	if len(bad) <= problemPairsMax {
		p.Pairs(bad)
		return
	}
	statuses := map[string]bool{}
	for _, pair := range bad {
		statuses[pair.Status.String()] = true
	}
	sorted := slices.Clone(bad)
	slices.SortStableFunc(sorted, func(a, b overview.PairStatus) int { return cmp.Compare(Urgency(a), Urgency(b)) })
	p.Pairs(sorted[:problemPairsMax])
	var only []string
	for _, s := range PairStatuses() {
		if statuses[s] {
			only = append(only, s)
		}
	}
	p.Linef("and %d more: %s", len(bad)-problemPairsMax, fmt.Sprintf("ftctl pairs --status %s", strings.Join(only, ",")))
}

// Urgency returns a sort key for how urgently a pair needs attention. 0 is the most urgent, and 6 needs no attention.
func Urgency(pair overview.PairStatus) int {
	switch {
	// The guest was deliberately paused or shut off.
	case pair.Stopped.Rests():
		return 6
	case pair.Lost == overview.LostBoth, pair.Stopped == overview.ServiceDown:
		return 0
	case pair.Status == ft.PairConflict:
		return 1
	case pair.Lost != overview.LostNothing:
		return 2
	case pair.Status == ft.PairUnprotected:
		return 3
	case pair.Status == ft.PairNonCompliant:
		return 4
	case pair.Status == ft.PairUnknown:
		return 5
	}
	return 6
}
