package allowedhosts

import (
	"slices"
	"strconv"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/planner"
)

// This file validates an operator's choice of a guest's allowed hosts and of its preferred host.

// HostsFor returns the hosts among which an operator can choose for a guest, which excludes the forgotten ones. The snapshot's
// policy has the guest's separation. For the guests of a standing rule, guest is the zero value.
func HostsFor(v *ft.View, controls ft.Controls, guest ft.Pair) *ft.Snapshot {
	isForgotten := func(h ft.Host) bool { return controls.Forgot(h.Name) }
	s := &ft.Snapshot{Hosts: slices.DeleteFunc(slices.Clone(v.Snapshot.Hosts), isForgotten)}
	s.Policy.Separation, s.Policy.Keys = guest.Level(v.Snapshot.Policy), guest.Keys(v.Snapshot.Policy)
	return s
}

// WantedHosts applies a request to a guest's current allowed and preferred hosts, and returns the result. s is the result of
// HostsFor, and guestHost is where the guest is now.
// Only values that change are compared with the cluster, so a request can be repeated after a host has left.
func WantedHosts(s *ft.Snapshot, current ft.GuestHosts, guestHost ft.HostID, spec ft.HostsSpec) (ft.GuestHosts, error) {
	wanted := spec.Applied(current)
	if spec.Allowed != nil {
		wanted.Allowed = wanted.Allowed.Sorted()
	}
	if wanted.Preferred == "" {
		wanted.Preferred = guestHost
	}
	if err := wanted.Allowed.Check(); err != nil {
		return current, reasons.AllowedHostsInvalid.With(err).Fault(ft.FaultInput)
	}
	if spec.Inherited {
		return wanted, nil
	}
	if err := CheckAllowedHosts(s, current.Allowed, wanted.Allowed); err != nil {
		return current, err
	}
	namesHost := spec.Preferred != nil && *spec.Preferred != ""
	if namesHost && wanted.Preferred != current.Preferred {
		return wanted, checkPreferredHost(s, wanted)
	}
	return wanted, nil
}

// CheckAllowedHosts returns an error if a new restriction is probably a mistake, because one of its new selectors matches no
// host, or because it leaves no host for a replica.
func CheckAllowedHosts(s *ft.Snapshot, current, wanted ft.AllowedHosts) error {
	if len(wanted) == 0 || slices.Equal(current, wanted) {
		return nil
	}
	added := slices.DeleteFunc(slices.Clone(wanted), func(selector string) bool { return slices.Contains(current, selector) })
	if selector := added.Unmatched(s.Hosts); selector != "" {
		return reasons.SelectorMatchesNoHost.With(strconv.Quote(selector)).Fault(ft.FaultInput)
	}
	if hosts := permittedHosts(s, wanted); len(hosts) < 2 {
		return reasons.TooFewAllowedHosts.With(strconv.Quote(wanted.String())).Fault(ft.FaultInput)
	}
	if !HasPlaceForReplica(s, wanted) {
		return reasons.AllowedHostsInOneDomain.With(strconv.Quote(wanted.String())).Fault(ft.FaultRefused).Unapplied()
	}
	return nil
}

// HasPlaceForReplica reports whether a restriction permits two hosts in different fault domains, online or not. s is the result
// of HostsFor.
func HasPlaceForReplica(s *ft.Snapshot, allowed ft.AllowedHosts) bool {
	var earlier []*ft.Host
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if h.Witness || !allowed.Permits(h) {
			continue
		}
		if slices.ContainsFunc(earlier, func(other *ft.Host) bool { return planner.AreApart(s.Policy, &ft.Pair{}, h, other) }) {
			return true
		}
		earlier = append(earlier, h)
	}
	return false
}

// checkPreferredHost returns an error unless the preferred host exists, and the guest may run there.
func checkPreferredHost(s *ft.Snapshot, wanted ft.GuestHosts) error {
	if all := permittedHosts(s, nil); !slices.Contains(all, wanted.Preferred) {
		fault := reasons.PreferredHostUnknown.With(strconv.Quote(string(wanted.Preferred))).Fault(ft.FaultInput)
		fault.Hint = text.Suggest(string(wanted.Preferred), all, fault.Hint)
		return fault
	}
	if !slices.Contains(permittedHosts(s, wanted.Allowed), wanted.Preferred) {
		return reasons.PreferredHostNotAllowed.With(wanted.Preferred, wanted.Allowed).Fault(ft.FaultInput)
	}
	return nil
}

// permittedHosts returns the hosts that a restriction permits, without the witnesses, which run no guests.
func permittedHosts(s *ft.Snapshot, allowed ft.AllowedHosts) (names []ft.HostID) {
	for i := range s.Hosts {
		if h := &s.Hosts[i]; !h.Witness && allowed.Permits(h) {
			names = append(names, h.Name)
		}
	}
	return names
}
