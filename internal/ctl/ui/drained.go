package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation/drain"
	"ftagent/internal/operation/maintain"
)

// A drain empties hosts for maintenance. This file describes what is still on such hosts. A "pair" is a protected guest (the
// primary) with its replicas (the secondaries). A group is a set of guests, such as an etcd cluster, of which enough members
// must keep running.

// drainStatus describes what remains on drained hosts and whether they can be powered off. All commands use it, so that they
// give the same answer.
type drainStatus struct {
	pairs       []overview.PairStatus // all pairs, sorted by name
	members     []overview.PairStatus // running group members that belong to no pair, each represented as a secondary
	stayReasons map[string]string     // why a pair's secondary is still on a drained host, by pair name
	status      *overview.Status
}

// SetDrains supplies the cluster status that is needed to describe drained hosts. stayReasons says, by pair name, why a
// secondary has not left its host.
func (p *Page) SetDrains(s *overview.Status, stayReasons map[string]string) {
	p.drained = drainStatus{pairs: SortedPairs(s.Pairs), members: drain.UnpairedMembers(s.Groups), stayReasons: stayReasons, status: s}
}

// describeDrain describes what remains on the hosts that a drain applies to. It returns an empty string if the status is nil.
func (d drainStatus) describeDrain(control ft.Control, status *overview.Status) string {
	if status == nil {
		return ""
	}
	var hosts []overview.HostStatus
	for _, h := range status.Hosts {
		if (ft.Controls{Drains: []ft.Control{control}}).Draining(h.Name, h.Labels) {
			hosts = append(hosts, h)
		}
	}
	return d.describeHosts(hosts, control.Target)
}

// describeHosts says what still runs on drained hosts and what to do about it, or that the hosts can be powered off. target is
// the argument for a suggested ftctl drain command.
func (d drainStatus) describeHosts(hosts []overview.HostStatus, target string) string {
	isDrained := map[ft.HostID]bool{}
	unprotected := 0
	allCounted := true
	names := make([]ft.HostID, 0, len(hosts))
	for _, h := range hosts {
		names = append(names, h.Name)
		if h.State != ft.StateAlive {
			return fmt.Sprintf("%s is %v, so its guests are unknown", h.Name, h.State)
		}
		isDrained[h.Name] = true
		// The host has not reported how many guests it runs outside of pairs.
		if h.Others == nil {
			allCounted = false
			continue
		}
		unprotected += *h.Others
	}
	members, n := d.describeRemaining(d.members, isDrained, "member of a group", "members of groups")
	unprotected -= n
	mirrored := func(p overview.PairStatus) bool { return p.Mechanism.Has(ft.DiskReplica) }
	replicas, _ := d.describeRemaining(slices.DeleteFunc(slices.Clone(d.pairs), func(p overview.PairStatus) bool { return !mirrored(p) || p.Stopped == overview.ServiceOff }), isDrained, "replica", "replicas")
	secondaries, _ := d.describeRemaining(slices.DeleteFunc(slices.Clone(d.pairs), mirrored), isDrained, "secondary", "secondaries")
	parts := slices.DeleteFunc([]string{replicas, secondaries, members, d.describeRunning(isDrained, unprotected, target)}, func(s string) bool { return s == "" })
	parts = append(parts, drain.StoppedThere(summary.StoppedOn(d.status, names))...)
	switch {
	case len(hosts) == 0:
		return "no such host is in the cluster"
	case len(parts) > 0:
		return strings.Join(parts, "; ")
	case !allCounted:
		return "empty of protected guests"
	}
	if why := maintain.VotersLost(d.status, names); why != "" {
		return "empty, but " + why
	}
	// Of two voters, the other one can continue alone only after an orderly shutdown.
	if maintain.SoleRemainingVoter(d.status, names) != "" {
		return "empty, and safe to shut down cleanly"
	}
	return "empty, and safe to power off"
}

// reasonsMax is the maximum number of reasons that are named for replicas that remain on drained hosts.
const reasonsMax = 2

// describeRemaining describes the secondaries or group members that are still on drained hosts, with the reasons, and returns their
// number. one and many are the singular and plural nouns for them.
func (d drainStatus) describeRemaining(all []overview.PairStatus, isDrained map[ft.HostID]bool, one, many string) (string, int) {
	var here []overview.PairStatus
	for _, p := range all {
		if slices.ContainsFunc(p.Secondaries, func(h overview.InstanceStatus) bool { return isDrained[h.Host] }) {
			here = append(here, p)
		}
	}
	if len(here) == 0 {
		return "", 0
	}
	why := func(p *overview.PairStatus) string { return cmp.Or(d.stayReasons[p.Name], drain.Details(p.Called())) }
	reasons := byCause(here, func(p *overview.PairStatus) string { return p.Called() }, why)
	text := phrase.CountOf(len(here), one, many) + " left; "
	if len(reasons) == 1 {
		return text + why(&here[0]), len(here)
	}
	largestFirst(reasons)
	explained := 0
	for i, r := range reasons[:min(len(reasons), reasonsMax)] {
		if i > 0 {
			text += "; "
		}
		who := strings.Join(r.names, ", ")
		if len(r.names) > alikeMax {
			who = strconv.Itoa(len(r.names))
		}
		text += who + " (" + why(&r.first) + ")"
		explained += len(r.names)
	}
	if explained < len(here) {
		text += fmt.Sprintf("; and %d more: ftctl explain GUEST", len(here)-explained)
	}
	return text, len(here)
}

// describeRunning counts the guests that still run on drained hosts, and says how to move them.
func (d drainStatus) describeRunning(isDrained map[ft.HostID]bool, unprotectedCount int, target string) string {
	protected, switchable := 0, 0
	for _, p := range d.pairs {
		if p.Primary != nil && isDrained[p.Primary.Host] {
			protected++
			if p.Mechanism.IsMirroredOrCOLO() && len(p.Secondaries) > 0 {
				switchable++
			}
		}
	}
	who := phrase.CountOf(protected, "protected guest runs", "protected guests run")
	how := ", or move them manually" // Guests that cannot be switched over need shared storage.
	switch unprotected := phrase.CountOf(unprotectedCount, "unprotected guest runs", "unprotected guests run"); {
	case protected == 0 && unprotectedCount <= 0:
		return ""
	case protected == 0:
		who = unprotected
	case unprotectedCount > 0:
		who = fmt.Sprintf("%d protected and %s run", protected, phrase.Count(unprotectedCount, "unprotected guest"))
	case switchable == protected:
		how = " moves such guests without stopping them"
	}
	return fmt.Sprintf("%s here: ftctl drain %s --primaries%s", who, target, how)
}

// withSeparator appends a semicolon to a text so that another remark can follow. An empty text stays empty.
func withSeparator(text string) string {
	if text == "" {
		return ""
	}
	return text + "; "
}
