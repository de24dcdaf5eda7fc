package webui

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// oneHost is the template data for the view of a single host.
type oneHost struct {
	*overview.HostStatus
	Details     []summary.Detail
	Labels      []string // Labels are the host's labels, such as rack=r1.
	Replicas    []replica
	StaleCopies []overview.StaleCopy
	Drain       *drain // Drain is nil unless the host is drained.
}

// replica is a guest that has a replica on the host that is shown.
type replica struct {
	*overview.GuestStatus
	InSync bool
}

// hostURL returns the URL of a host's view.
func hostURL(name ft.HostID) string { return "./?host=" + url.QueryEscape(string(name)) }

// showHost fills in the view of the host that the query names. events is the whole event log.
func (v *view) showHost(events []ft.Event) {
	name := ft.HostID(v.Query.Host)
	h := hostsWithGuests(&v.S)[name]
	if h == nil {
		v.Missing = "host “" + v.Query.Host + "”"
		return
	}
	v.Title = fmt.Sprintf("%s is %v - ftagent", name, h.State)
	v.OneHost = &oneHost{
		HostStatus: h.HostStatus, Details: hostDetails(&v.S, h.HostStatus), Labels: labelsOf(h.Labels), Replicas: replicasOn(&v.S, h), Drain: v.drainOf(h.HostStatus),
		StaleCopies: slices.DeleteFunc(slices.Clone(v.S.StaleCopies), func(c overview.StaleCopy) bool { return c.Host != name }),
	}
	guests := slices.DeleteFunc(slices.Clone(v.S.Guests), func(g overview.GuestStatus) bool { return g.Host != name })
	v.Guests = newGuestTable(guests, summary.Count(guests), v.Query)
	names := append([]string{string(name)}, v.OneHost.Labels...)
	v.Events = newest(events, historyShown, func(e ft.Event) bool { return e.Host == name || e.From == name || mentions(e, names) })
	v.Conditions = slices.DeleteFunc(summary.Problems(&v.S, time.Now()), func(c ft.Condition) bool {
		return c.Host != name || c.Cause != "" && c.Kind == ft.ConditionGuests // The condition of the host names these guests.
	})
	keepFirst(&v.Conditions)
}

// replicasOn returns the replicas on a host, sorted by name.
func replicasOn(s *overview.Status, h *host) (all []replica) {
	pairs := s.PairsByName()
	for _, g := range h.Replicas {
		inSync := slices.Contains(summary.SetOf(pairs[g.Pair]).InSync(), h.Name)
		all = append(all, replica{g, inSync})
	}
	slices.SortStableFunc(all, func(a, b replica) int { return text.CompareNatural(a.Called(), b.Called()) })
	return all
}

// labelsOf returns a host's labels as KEY=VALUE, with its location first.
func labelsOf(l ft.Labels) (all []string) {
	for _, level := range [][2]string{{"datacenter", l.Datacenter}, {"pod", l.Pod}, {"rack", l.Rack}, {"chassis", l.Chassis}} {
		if level[1] != "" {
			all = append(all, level[0]+"="+level[1])
		}
	}
	return append(all, strings.Fields(string(l.More))...)
}

// hostDetails describes the role and the versions of a host. Details without a text are omitted.
func hostDetails(s *overview.Status, h *overview.HostStatus) []summary.Detail {
	var all []summary.Detail
	add := func(label, description string) {
		if description != "" {
			all = append(all, summary.Detail{Label: label, Text: description})
		}
	}
	add("role", roleOf(s, h))
	add("ftagent", cmp.Or(h.AgentVersion, "not known"))
	if !h.IsWitness() {
		add("hypervisor", cmp.Or(h.HypervisorVersion, "not known"))
	}
	if u := h.Usage; u != nil && h.State != ft.StateDead {
		add("vCPUs", fmt.Sprintf("%d used, %d reserved, %d free", u.Used.CPU, u.Reserved.CPU, max(0, u.Free.CPU)))
	}
	add("problem", h.Detail)
	return all
}

// roleOf returns the part that a host plays in the election of the leader.
func roleOf(s *overview.Status, h *overview.HostStatus) string {
	switch {
	case s.Leader != nil && *s.Leader == h.Name:
		return "leader"
	case s.Failover == nil: // The voters are unknown.
		return ""
	case slices.Contains(s.Failover.Voters, h.Name):
		return "voter"
	}
	return "not a voter"
}
