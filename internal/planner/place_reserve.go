package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// This file places new mirrored guests (ftctl place) if the replicas of a host share its reserve. What a replica needs then
// depends on where its guest runs, so the guest's host is chosen first. h is the index of a host.

// placeHostsMax limits the hosts that are tried for a guest before Place gives up.
const placeHostsMax = rankingFirst

// placeWithReserve places mirrored guests one after another. Each runs on the least loaded host that keeps its reserve and for
// which the replicas find hosts.
func (x *placer) placeWithReserve(o PlaceOptions, out *Placement) {
	guest := &ft.Pair{Mechanism: ft.MechanismMirror, Demand: x.demand[rolePrimary], Separation: o.Separation, SeparateBy: o.SeparateBy}
	replicas := max(1, o.Replicas)
	out.Hosts = x.describeHosts(x.hostsByPrice(rolePrimary))
	x.load[roleSecondary] = loadOf(projectedDemand(guest))
	for len(out.Places) < o.Copies {
		wanted := 1
		if len(out.Places) == 0 {
			wanted += o.Others
		}
		found := x.placesWithReserve(guest, replicas, wanted)
		if len(found) == 0 {
			x.explainNoPlaceWithReserve(guest, replicas, out)
			return
		}
		out.Places = append(out.Places, x.describePlace([2]int(found[0]), found[0][2:]))
		for _, hosts := range found[1:] {
			out.Others = append(out.Others, x.describePlace([2]int(hosts), hosts[2:]))
		}
		x.occupyWithReserve(guest, found[0])
	}
}

// placesWithReserve returns up to n places for a guest, the best first. Each lists the guest's host and then the hosts of its
// replicas.
func (x *placer) placesWithReserve(guest *ft.Pair, replicas, n int) (places [][]int) {
	for _, h := range x.hostsForGuest() {
		if hosts := x.replicaHosts(guest, h, replicas); len(hosts) > replicas {
			places = append(places, hosts)
		}
		if len(places) == n {
			break
		}
	}
	return places
}

// hostsForGuest returns the least loaded hosts that can run a new guest without using their reserve. Those with the most memory
// that running guests do not use come first, because evenly filled hosts need the smallest reserves.
func (x *placer) hostsForGuest() (hosts []int) {
	for _, h := range x.scene.order {
		if len(hosts) == placeHostsMax {
			break
		}
		if x.canTake(rolePrimary, int(h)) {
			hosts = append(hosts, int(h))
		}
	}
	all := x.scene.reserves.Hosts
	slices.SortStableFunc(hosts, func(a, b int) int { return cmp.Compare(all[b].Spare().MemoryMiB, all[a].Spare().MemoryMiB) })
	return hosts
}

// replicaHosts returns the guest's host, followed by a host for each replica. The result is shorter if too few hosts can take
// one. The first replica is in another fault domain, and the others are as far from the other copies as possible.
func (x *placer) replicaHosts(guest *ft.Pair, primary, replicas int) []int {
	r, hosts := x.scene.reserves, []int{primary}
	closeness := func(h int) (sum int) {
		for _, o := range hosts {
			sum += x.table.Closeness(x.separation, o, h)
		}
		return sum
	}
	may := func(h int) bool {
		standing := x.table.Compare(x.separation, primary, h)
		isFarEnough := standing == ft.StandingApart || standing == ft.StandingTogether && len(hosts) > 1
		return isFarEnough && x.canTake(roleSecondary, h) && !slices.Contains(hosts, h)
	}
	for len(hosts) <= replicas {
		limit := anywhere
		for h := 0; len(hosts) > 1 && h < len(r.Hosts) && limit > 0; h++ {
			if may(h) && r.Hosts[h].MissingToAdd(guest, &r.Hosts[primary]).IsZero() {
				limit = min(limit, closeness(h))
			}
		}
		h := r.bestFitting(guest, &r.Hosts[primary], func(h int) bool { return may(h) && (limit == anywhere || closeness(h) <= limit) })
		if h < 0 {
			break
		}
		hosts = append(hosts, h)
	}
	return hosts
}

// occupyWithReserve counts a new guest on the first of the hosts, and a replica on each of the others.
func (x *placer) occupyWithReserve(guest *ft.Pair, hosts []int) {
	r := x.scene.reserves
	for i, h := range hosts {
		if i == 0 {
			r.Hosts[h].Run(guest.Demand.Compute())
		} else {
			r.Hosts[h].Add(guest, &r.Hosts[hosts[0]])
		}
		r.ranking.take(h, &x.load[rolePrimary])
		x.scene.take(h, &x.load[min(i, roleSecondary)])
		x.scene.setCompute(h, keepingReserve(&r.Hosts[h]))
	}
}

// explainNoPlaceWithReserve records in out why the next guest has no place.
func (x *placer) explainNoPlaceWithReserve(guest *ft.Pair, replicas int, out *Placement) {
	byPrice := x.hostsByPrice(rolePrimary)
	out.Hosts = x.describeHosts(byPrice)
	primaries := x.hostsForGuest()
	if len(primaries) == 0 {
		out.Reason, out.Remedy = x.whyNone(byPrice)
		return
	}
	primary := primaries[0]
	if hosts := x.replicaHosts(guest, primary, replicas); len(hosts) > 1 {
		x.tooFewHosts(out, len(hosts), replicas)
		return
	}
	r := x.scene.reserves
	left := func(h int) ft.Resources {
		return r.leftForGuest(guest, &r.Hosts[primary], h, x.scene.free[h].resources())
	}
	isApart := func(h int) bool {
		return x.scene.open[h] && x.table.Compare(x.separation, primary, h) == ft.StandingApart
	}
	nearest := nearestOf(len(r.Hosts), guest.Demand, isApart, left)
	if nearest < 0 {
		out.Reason = noOpenHost(x.table, x.separation, primary)
		out.Remedy = adviseOpeningHost(x.table, x.separation, primary, func(h int) bool { return x.isAllowed(h) && guest.Demand.Fits(left(h)) })
		return
	}
	name := r.Hosts[nearest].Name()
	out.Reason = fmt.Sprintf("%s could run the guest, but no host outside %s has enough capacity for its replica; nearest is %s (%s)",
		r.Hosts[primary].Name(), x.table.DescribeDomains(x.separation, primary), name, shortfall(guest.Demand, left(nearest)))
	out.Remedy = fmt.Sprintf("%s more on %s", formatResources(guest.Demand.Sub(left(nearest)).Clamp(guest.Demand)), name)
}
