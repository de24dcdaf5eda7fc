package planner

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
)

// Spare returns the hosts whose replicas the leader would remove, as things are now, if a guest were to have only wish.Count.
func Spare(s ft.Snapshot, is *ft.PairProtection, wish ft.ReplicaWish) (hosts []ft.HostID) {
	p := *cmp.Or(ft.PairByName(s.Pairs, wish.Pair), &ft.Pair{})
	for p.Primary != nil && len(p.Others) >= max(1, wish.Count) {
		goes := ByWorth(&s, &p, is, wish.Host)[len(p.Others)]
		rest := slices.DeleteFunc(p.Secondaries(), func(h ft.Half) bool { return h == goes })
		hosts, p.Secondary, p.Others = append(hosts, goes.Host), &rest[0], rest[1:]
	}
	return hosts
}

// ByWorth sorts the replicas of a guest. The last is the one that it can spare best: of equals, the last that it has got.
func ByWorth(s *ft.Snapshot, p *ft.Pair, is *ft.PairProtection, asked ft.HostID) []ft.Half {
	all := p.Secondaries()
	host := func(name ft.HostID) *ft.Host {
		if i := slices.IndexFunc(s.Hosts, func(h ft.Host) bool { return h.Name == name }); i >= 0 {
			return &s.Hosts[i]
		}
		return nil
	}
	apart := func(a, b ft.HostID) bool {
		return AreApart(s.Policy, p, host(a), host(b))
	}
	worth := func(h ft.Half) []int {
		shares := slices.ContainsFunc(p.Secondaries(), func(o ft.Half) bool { return o != h && !apart(o.Host, h.Host) })
		closed, _ := cmp.Or(host(h.Host), &ft.Host{State: ft.StateDead}).Closed()
		return []int{
			one(is.ReplicaOn(h.Host).InSync), one(apart(p.Primary.Host, h.Host)), one(h.Host == asked),
			one(closed == ft.ExcludedNot), one(!shares),
		}
	}
	slices.SortStableFunc(all, func(a, b ft.Half) int { return slices.Compare(worth(b), worth(a)) })
	return all
}

// AreApart reports whether two hosts, which may be nil, are known to be as far apart as the halves of a pair must be.
func AreApart(policy ft.Policy, p *ft.Pair, a, b *ft.Host) bool {
	if a == nil || b == nil || a.Against(*b, p.Level(policy)) != ft.StandingApart {
		return false
	}
	is, _ := a.Labels.InKeys(b.Labels, p.Keys(policy))
	return is == ft.StandingApart
}
