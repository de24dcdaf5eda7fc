package ui

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// A "pair" is the cluster's record of a protected guest. Its instances are the primary, which runs the guest, and the
// secondaries, which are its replicas or its standby. A pair is compliant if they are in different fault domains and break no
// placement rule.

// pairsMax is the maximum number of pairs that ftctl status lists in full. If there are more, it lists only those that need
// attention. Other tables of guests use the same limit.
const pairsMax = 50

// PairStatuses returns the names of all statuses of a pair.
func PairStatuses() []string {
	var out []string
	for s := ft.PairUnknown; s <= ft.PairConflict; s++ {
		out = append(out, s.String())
	}
	return out
}

const noPairs = `nothing is protected: "ftctl protect GUEST" gives a guest a replica`

// pairsOverview lists all pairs in a small cluster, and only the pairs that need attention in a large one.
func (p *Page) pairsOverview(all []overview.PairStatus) {
	if len(all) <= pairsMax {
		p.Pairs(all)
		return
	}
	var bad []overview.PairStatus
	for _, pair := range all {
		if pair.Status != ft.PairCompliant || pair.Reason != "" || pair.Exposed() {
			bad = append(bad, pair)
		}
	}
	if len(bad) > problemPairsMax {
		p.causeTable(bad)
		p.Linef("")
	}
	if len(bad) > 0 {
		p.mostUrgent(bad)
		p.Linef("")
	}
	p.Linef("%s compliant: \"ftctl pairs\" lists all %d", countIs(len(all)-len(bad), "guest"), len(all))
}

// countIs returns a number with its noun and verb, such as "1 pair is" or "4 pairs are".
func countIs(n int, noun string) string { return phrase.CountOf(n, noun+" is", noun+"s are") }

// Pairs prints the table of pairs.
func (p *Page) Pairs(all []overview.PairStatus) {
	if len(all) == 0 {
		p.Linef(noPairs)
		return
	}
	if p.wide {
		p.pairsWide(all)
		return
	}
	g := p.grid("PAIR", "PRIMARY", "SECONDARY", "STATUS", "WHY")
	for _, pair := range all {
		g.row(pair.Called(), instancePlace(pair.Primary), secondaryPlaces(pair), p.pairStatus(pair), briefReason(pair))
	}
	g.print()
}

// Replicas lists protected guests with their hosts and those of their replicas.
func (p *Page) Replicas(all []overview.PairStatus) {
	g := p.grid("GUEST", "HOST", "REPLICA")
	for _, pair := range all {
		g.row(pair.Called(), instancePlace(pair.Primary), secondaryPlaces(pair))
	}
	g.print()
}

// pairStatus returns the STATUS cell of a pair. A pair that is stopped or currently unprotected is shown as such, even if its
// placement is compliant.
func (p *Page) pairStatus(pair overview.PairStatus) string {
	switch {
	case pair.Stopped == overview.ServiceDown:
		return p.paint(styleLoud, string(pair.Stopped))
	case pair.Stopped != "":
		return string(pair.Stopped)
	case pair.Exposed():
		return p.paint(styleWarn, "not protected")
	}
	return p.paint(pairStyle(pair), pair.Status.String())
}

// briefReason returns the reason for a pair's status without the hosts and fault domains that the table shows already.
func briefReason(pair overview.PairStatus) string {
	if pair.Short != nil {
		pair.Reason = pair.Short.Brief
	}
	return pair.Why()
}

func (p *Page) pairsWide(all []overview.PairStatus) {
	g := p.grid("PAIR", "MECHANISM", "PRIMARY", "DOMAIN", "UUID", "SECONDARY", "DOMAIN", "UUID", "STATUS", "WHY")
	for _, pair := range all {
		primaryDomain, primaryUUID := identity(pair.Primary)
		secondaryDomain, secondaryUUID := identity(pair.FirstSecondary())
		g.row(pair.Name, pair.Mechanism.String(), instancePlace(pair.Primary), primaryDomain, primaryUUID, secondaryPlaces(pair), secondaryDomain, secondaryUUID,
			p.pairStatus(pair), pair.Why())
	}
	g.print()
}

// secondaryPlaces returns where the secondaries of a pair are.
func secondaryPlaces(pair overview.PairStatus) string {
	all := instancePlace(pair.FirstSecondary())
	for i := 1; i < len(pair.Secondaries); i++ {
		all += ", " + instancePlace(&pair.Secondaries[i])
	}
	return all
}

// instancePlace returns the host and fault domain of an instance, such as "host-a (fd1)". It returns "-" if the instance does not exist
// or was not reported.
func instancePlace(instance *overview.InstanceStatus) string {
	if instance == nil {
		return "-"
	}
	return hostIn(instance.Host, instance.FaultDomain)
}

// hostIn returns a host with its fault domain.
func hostIn(h ft.HostID, d ft.Domain) string {
	if d == "" {
		return fmt.Sprintf("%s (no label)", h)
	}
	enclosing := strings.TrimSuffix(strings.TrimSuffix(string(d), string(h)), "/") // At the level host, the fault domain ends with the host's own name.
	if enclosing == "" {
		return string(h)
	}
	return fmt.Sprintf("%s (%s)", h, enclosing)
}

// identity returns the libvirt domain name and UUID of an instance, with "-" for what is unknown.
func identity(instance *overview.InstanceStatus) (domain, uuid string) {
	if instance == nil {
		return "-", "-"
	}
	if instance.UUID == "" {
		return instance.Domain, "-"
	}
	return instance.Domain, instance.UUID
}

// pairStyle returns the color of a pair's status. A compliant pair has a reason only if one of its hosts is not alive, and is
// then shown as a warning.
func pairStyle(pair overview.PairStatus) style {
	if pair.Status == ft.PairCompliant && pair.Reason != "" {
		return styleWarn
	}
	return statusStyle(pair.Status)
}

func statusStyle(s ft.PairCompliance) style {
	switch s {
	case ft.PairCompliant:
		return styleGood
	case ft.PairNonCompliant:
		return styleBad
	case ft.PairConflict:
		return styleLoud
	case ft.PairUnprotected, ft.PairUnknown:
	}
	return styleWarn
}

// SortedHosts sorts hosts by name.
func SortedHosts(all []overview.HostStatus) []overview.HostStatus {
	return phrase.ByName(all, func(h *overview.HostStatus) ft.HostID { return h.Name })
}

// SortedPairs sorts pairs by name.
func SortedPairs(all []overview.PairStatus) []overview.PairStatus {
	return phrase.ByName(all, func(l *overview.PairStatus) string { return l.Name })
}

func byTarget(all []ft.Control) []ft.Control {
	return phrase.ByName(all, func(s *ft.Control) string { return s.Target })
}
