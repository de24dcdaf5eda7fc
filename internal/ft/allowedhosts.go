package ft

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// AllowedHosts restricts a guest and its replicas to the hosts that match at least one of its selectors. A selector is the name
// of a host, or a label such as rack=r1 or licence=windows. An empty list allows all hosts.
type AllowedHosts []string

// allowedHostsMax limits the number of selectors, which are compared with every host in each plan.
const allowedHostsMax = 64

// Check returns an error if a selector is malformed. It does not check that such hosts exist.
func (a AllowedHosts) Check() error {
	if len(a) > allowedHostsMax {
		return fmt.Errorf("%d selectors are more than %d; give the hosts a label instead", len(a), allowedHostsMax)
	}
	for _, selector := range a {
		names := []string{selector}
		if key, path, isLabel := strings.Cut(selector, "="); isLabel {
			names = append(strings.Split(path, "/"), key)
		}
		if slices.ContainsFunc(names, func(name string) bool { return CheckName(name) != nil }) {
			return fmt.Errorf("%q is neither the name of a host nor a label such as licence=windows", selector)
		}
	}
	return nil
}

// Sorted returns the selectors in the form in which they are stored: sorted, without duplicates, and nil if there are none.
func (a AllowedHosts) Sorted() AllowedHosts {
	return slices.Compact(slices.Sorted(slices.Values(a)))
}

// String returns the selectors as --allowed-hosts accepts them.
func (a AllowedHosts) String() string { return strings.Join(a, ",") }

// Permits reports whether the guest and its replicas may be on a host.
func (a AllowedHosts) Permits(h *Host) bool {
	return len(a) == 0 || slices.ContainsFunc(a, h.matches)
}

// Unmatched returns the first selector that matches none of the hosts that can run guests, or an empty string if there is none.
func (a AllowedHosts) Unmatched(hosts []Host) string {
	for _, selector := range a {
		if !slices.ContainsFunc(hosts, func(h Host) bool { return !h.Witness && h.matches(selector) }) {
			return selector
		}
	}
	return ""
}

// matches reports whether a selector of AllowedHosts names the host. A fault domain is given by its path, such as dc1/r1, or by
// the end of that path. For a label with several values, one of them must match.
func (h *Host) matches(selector string) bool {
	key, value, isLabel := strings.Cut(selector, "=")
	if !isLabel {
		return string(h.Name) == selector
	}
	i := slices.IndexFunc(Levels(), func(level Level) bool { return level.String() == key })
	if i < 0 {
		return slices.Contains(h.Labels.More.Values(key), value)
	}
	level := Levels()[i]
	// Without the label, the host's path would end with the name of a wider fault domain.
	if level != LevelHost && h.Labels.At(level) == "" {
		return false
	}
	return strings.HasSuffix("/"+string(h.Domain(level)), "/"+value)
}

// Permits reports whether the pair's guest may be on the host with the given name. If the guest is restricted, a host that is
// not among hosts is not permitted, because its labels are unknown.
func (p *Pair) Permits(hosts []Host, name HostID) bool {
	if len(p.AllowedHosts) == 0 {
		return true
	}
	i := slices.IndexFunc(hosts, func(h Host) bool { return h.Name == name })
	return i >= 0 && p.AllowedHosts.Permits(&hosts[i])
}

// DisallowedHosts returns the hosts on which the guest or one of its replicas is, although they are not allowed. The guest's own
// host comes first.
func (p *Pair) DisallowedHosts(hosts []Host) (names []HostID) {
	if len(p.AllowedHosts) == 0 {
		return nil
	}
	copies := slices.Clone(p.Secondaries)
	if guest := cmp.Or(p.Primary, p.Off); guest != nil {
		copies = slices.Insert(copies, 0, *guest)
	}
	for _, instance := range copies {
		if !p.Permits(hosts, instance.Host) {
			names = append(names, instance.Host)
		}
	}
	return names
}

// NotAllowedFault returns the refusal to switch a guest over to its replica on a host that is not allowed.
func NotAllowedFault(guest string, host HostID) *Fault {
	return &Fault{
		Code: FaultRefused, Text: fmt.Sprintf("%s cannot be switched to %s, which is not among its allowed hosts", guest, host),
		Hint: "run ftctl rebalance to move its replica to an allowed host",
	}
}
