package ctl

import (
	"cmp"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Some responses, such as plans, identify a guest only by the name of its pair, which is the cluster's record of the guest and
// its replicas. ui.Console calls the methods in this file to get the guest's name, a host's fault domain and the size of a
// copy. They fetch the status once, and cache it.

// displayName returns the display name of a pair, which is normally its guest's name. It is needed for responses that contain only
// the pair's internal name. It returns that internal name if the cluster does not respond or the pair no longer exists.
func (a *app) displayName(pair string) string {
	switch {
	// The names are already cached.
	case a.displayNames != nil:
	case a.dump != nil:
		a.displayNames = map[string]string{}
		for i := range a.dump.Pairs {
			a.displayNames[a.dump.Pairs[i].Name] = a.dump.Pairs[i].Called()
		}
	default:
		a.displayNames = map[string]string{}
		_, _ = a.status(a.command.Context()) // status fills a.displayNames as a side effect.
	}
	return cmp.Or(a.displayNames[pair], pair)
}

// cacheNames stores the display names of the pairs in s, for use by displayName.
func (a *app) cacheNames(s *overview.Status) {
	a.displayNames = make(map[string]string, len(s.Pairs))
	for i := range s.Pairs {
		a.displayNames[s.Pairs[i].Name] = s.Pairs[i].Called()
	}
}

// firstStatus requests the status on its first call, and returns the same status afterwards. The status is empty if the cluster
// does not respond.
func (a *app) firstStatus() *overview.Status {
	if a.cachedStatus == nil {
		s, _ := a.status(a.command.Context())
		a.cachedStatus = &s
	}
	return a.cachedStatus
}

// hostWithFaultDomain returns a host's name with its fault domain, such as "host-b, rack fd2". It returns only the name if the fault domain
// is unknown, or is the host itself.
func (a *app) hostWithFaultDomain(h ft.HostID) string {
	s := a.firstStatus()
	if d := s.DomainsByHost()[h]; d != "" && s.Level != ft.LevelHost {
		return fmt.Sprintf("%s, %v %s", h, s.Level, d)
	}
	return string(h)
}

// dataGiBOf returns how many GiB must be copied to a new replica of a pair's guest, or 0 if that is unknown.
func (a *app) dataGiBOf(pair string) float64 {
	for _, g := range a.firstStatus().Guests {
		if g.Pair == pair {
			return g.DataGiB
		}
	}
	return 0
}
