package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// Select returns the hosts, as indices into the snapshot, that a selector names: a host by its name, or a
// whole fault domain as level=name, such as rack=fd2. The name is the domain's full path (dc1/p1/fd2) or the
// end of it (p1/fd2, fd2) if only one domain ends in that. The error says what is wrong with the selector.
func Select(s ft.Snapshot, selector string) ([]int, error) {
	_, value, _ := strings.Cut(selector, "=")
	return selectWith(s, selector, []string{value})
}

// selectWith implements Select. named lists all values of the selector's label that are selected together, which matters for
// hosts with several values.
func selectWith(s ft.Snapshot, selector string, named []string) ([]int, error) {
	label, name, isDomain := strings.Cut(selector, "=")
	if !isDomain {
		for h := range s.Hosts {
			if string(s.Hosts[h].Name) == selector {
				return []int{h}, nil
			}
		}
		return nil, fmt.Errorf("%q is not a host: %s", selector, suggestSelector(s, selector))
	}
	level, err := ft.ParseLevel(label)
	if err != nil && slices.ContainsFunc(s.Hosts, func(h ft.Host) bool { return h.Labels.More.Values(label) != nil }) {
		return selectByKey(s, label, name, named)
	}
	if err != nil {
		return nil, fmt.Errorf("%q: %w", selector, err)
	}
	known := ft.KnownDomains(s.Hosts, level)
	for h := range known {
		if s.Hosts[h].Labels.At(level) != "" { // even if a wider label is missing
			known[h] = s.Hosts[h].Domain(level)
		}
	}
	matches := func(d ft.Domain) bool { return name != "" && string(d) == name }
	if !slices.ContainsFunc(known, matches) {
		matches = func(d ft.Domain) bool { return name != "" && strings.HasSuffix(string(d), "/"+name) }
	}
	var out []int
	var domain ft.Domain
	for h, d := range known {
		if !matches(d) {
			continue
		}
		if len(out) > 0 && d != domain {
			return nil, fmt.Errorf("%q matches more than one %v: specify the full path, such as %v=%s or %v=%s", selector, level, level, domain, level, d)
		}
		out, domain = append(out, h), d
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%q is unknown: no host is in such a %v%s", selector, level, suggestDomain(known, level, name))
	}
	return out, nil
}

// SelectAll returns the sorted indices of the hosts that fail if everything that the selectors name fails together. For
// example, a host on two switches is included only if both are named.
func SelectAll(s ft.Snapshot, selectors []string) ([]int, error) {
	named := map[string][]string{} // values by label
	for _, selector := range selectors {
		key, value, _ := strings.Cut(selector, "=")
		named[key] = append(named[key], value)
	}
	var out []int
	for _, selector := range selectors {
		key, _, _ := strings.Cut(selector, "=")
		some, err := selectWith(s, selector, named[key])
		if err != nil {
			return nil, err
		}
		out = append(out, some...)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// suggestDomain suggests the fault domain that was most likely meant by an unknown name.
func suggestDomain(known []ft.Domain, level ft.Level, name string) string {
	var ends, paths []string
	for _, d := range known {
		if d := string(d); d != "" {
			ends, paths = append(ends, d[strings.LastIndexByte(d, '/')+1:]), append(paths, d)
		}
	}
	meant := cmp.Or(text.Nearest(name, ends), text.Nearest(name, paths))
	if meant == "" {
		return ""
	}
	return fmt.Sprintf(": did you mean %v=%s?", level, meant)
}

// selectByKey returns the hosts that fail with a domain of a label other than the levels, such as a power feed. These are the
// hosts that have the value, and no value outside named.
func selectByKey(s ft.Snapshot, key, value string, named []string) (out []int, err error) {
	redundant := 0
	for h := range s.Hosts {
		switch values := s.Hosts[h].Labels.More.Values(key); {
		case !slices.Contains(values, value):
		case slices.ContainsFunc(values, func(v string) bool { return !slices.Contains(named, v) }):
			redundant++
		default:
			out = append(out, h)
		}
	}
	switch {
	case len(out) > 0:
		return out, nil
	case redundant > 0:
		return nil, fmt.Errorf("%s=%s: no host would be lost, because each of its hosts also has another %s", key, value, key)
	}
	var known []string
	for h := range s.Hosts {
		known = append(known, s.Hosts[h].Labels.More.Values(key)...)
	}
	meant := ""
	if near := text.Nearest(value, known); near != "" {
		meant = fmt.Sprintf(": did you mean %s=%s?", key, near)
	}
	return nil, fmt.Errorf("%s=%s: no host has such a %s%s", key, value, key, meant)
}

// suggestSelector suggests what a selector that names no host may refer to.
func suggestSelector(s ft.Snapshot, selector string) string {
	last := selector[strings.LastIndexByte(selector, '/')+1:]
	for _, level := range ft.Levels()[1:] {
		if last == "" || !slices.ContainsFunc(s.Hosts, func(h ft.Host) bool { return h.Labels.At(level) == last }) {
			continue
		}
		if _, err := Select(s, level.String()+"="+selector); err == nil {
			return fmt.Sprintf("did you mean %v=%s?", level, selector)
		}
	}
	names := make([]ft.HostID, len(s.Hosts))
	for h := range s.Hosts {
		names[h] = s.Hosts[h].Name
	}
	return text.Suggest(selector, names, "specify a host, or a fault domain as rack=NAME")
}

// withDrains returns a copy of the snapshot in which the selected hosts are draining.
func withDrains(s ft.Snapshot, selectors []string) (ft.Snapshot, error) {
	if len(selectors) == 0 {
		return s, nil
	}
	s.Hosts = append([]ft.Host(nil), s.Hosts...)
	for _, selector := range selectors {
		hosts, err := Select(s, selector)
		if err != nil {
			return s, fmt.Errorf("drain: %w", err)
		}
		for _, h := range hosts {
			s.Hosts[h].Draining = true
		}
	}
	return s, nil
}

// stayingPrimaries lists the primaries on draining hosts, which ftagent never moves.
func (w *world) stayingPrimaries() []ft.Staying {
	var out []ft.Staying
	for p, row := range w.table.Rows {
		if row.Primary < 0 || !w.evacuate[row.Primary] {
			continue
		}
		pair, host := &w.snap.Pairs[p], w.snap.Hosts[row.Primary].Name
		out = append(out, ft.Staying{Pair: pair.Name, Domain: pair.Primary.Domain, Host: host, Remedy: w.remedyOfStaying(p)})
	}
	return out
}

// remedyOfStaying says what an operator can do about a primary on a draining host, depending on where its secondary is after
// the plan.
func (w *world) remedyOfStaying(p int) string {
	pair := &w.snap.Pairs[p]
	if own := &w.snap.Hosts[w.table.Rows[p].Primary]; own.State == ft.StateDead {
		return fmt.Sprintf("%s is dead; run %s to see how to recover the guest", own.Name, text.Command("ftctl status", pair.Called()))
	}
	if w.secondaryHost[p] < 0 {
		return fmt.Sprintf("shut %s down or move it manually: it has no %s to fail over to", pair.Primary.Domain, phrase.Secondary(pair.Mechanism))
	}
	switch at := &w.snap.Hosts[w.standbyHost(p)]; {
	case at.State != ft.StateAlive:
		return fmt.Sprintf("move %s manually, or bring back %s, which is %v and hosts its %s", pair.Primary.Domain, at.Name, at.State, phrase.Secondary(pair.Mechanism))
	case at.Draining:
		return fmt.Sprintf("move %s manually: its %s is on %s, which is draining too", pair.Primary.Domain, phrase.Secondary(pair.Mechanism), at.Name)
	case pair.Mechanism.IsMirroredOrCOLO():
		return fmt.Sprintf("run %s to move it to %s without stopping it", text.Command("ftctl switch", pair.Called()), at.Name)
	default:
		return fmt.Sprintf("fail over to %s on %s, or move %s manually", pair.FirstSecondary().Domain, at.Name, pair.Primary.Domain)
	}
}
