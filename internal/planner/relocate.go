package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// This file plans ftctl switch --to. A running mirrored guest can move only by a switchover to a host that has its replica. If
// the target has none, a replica is first moved there. A replica must stay outside the guest's fault domain, so a target inside
// that domain takes two switchovers, the first to an existing replica. p is the index of the guest's pair.

// Route is how a running mirrored guest gets to another host, while it keeps a replica in another fault domain at all times.
type Route struct {
	Pair  string    `json:"pair"`  // the guest's pair
	Guest string    `json:"guest"` // its name in libvirt
	From  ft.HostID `json:"from"`  // the host on which the guest runs
	To    ft.HostID `json:"to"`    // the host on which the guest is to run; equal to `from` if it stays
	// The host of a replica to which the guest switches first, because `to` is in its current fault domain. Left out if it
	// switches only once.
	Via ft.HostID `json:"via,omitempty"`
	// The host whose images are deleted once `to` has a replica. Left out if `to` already has a replica, so that nothing is
	// copied.
	Leaves  ft.HostID `json:"leaves,omitempty"`
	CopyGiB int64     `json:"copy_gib,omitempty"` // the data that are copied to `to`, in GiB
}

// RouteTo returns the route of a mirrored guest to a host, or to the best host in a fault domain (see Select). It prefers a
// route without a copy, then one switchover to two, and then the host that leaves the load most even.
func RouteTo(s ft.Snapshot, pair, target string) (Route, error) {
	return routeTo(s, pair, target, (*world).mirroredPair)
}

// RouteBack returns the route of a failback to the guest's preferred host. Unlike RouteTo, it also accepts a COLO pair.
func RouteBack(s ft.Snapshot, pair string, preferred ft.HostID) (Route, error) {
	return routeTo(s, pair, string(preferred), (*world).switchablePair)
}

// routeTo implements RouteTo. findPair returns the index of the pair, or an error if its guest cannot be moved.
func routeTo(s ft.Snapshot, pair, target string, findPair func(*world, string) (int, error)) (Route, error) {
	c := newScene(searchTable(s.Natural(), usingReserve))
	hosts, err := Select(c.table.Snapshot, target)
	if err != nil {
		return Route{}, &ft.Fault{Code: ft.FaultInput, Text: err.Error()}
	}
	p, err := findPair(c.world, pair)
	if err != nil {
		return Route{}, err
	}
	row := c.table.Rows[p]
	if slices.Contains(hosts, row.Primary) {
		return c.world.switchover(p, row.Primary), nil
	}
	for _, h := range row.Secondaries() {
		canStart := c.reserves == nil || len(hosts) == 1 || c.reserves.Hosts[h].MissingToSwitch(&c.reserves.pairs[p]).IsZero()
		takesGuest := c.world.open[h] && !c.table.Disallows(p, h)
		if slices.Contains(hosts, h) && takesGuest && canStart {
			return c.world.switchover(p, h), nil
		}
	}
	best := c.bestDirectRelocation(p, hosts)
	needsDetour := func(h int) bool {
		return c.world.open[h] && (cannotRun(c.table, p, h) || c.copiesOf(p).compareWithGuest(h) != ft.StandingApart)
	}
	if slices.ContainsFunc(hosts, needsDetour) && !c.table.Disallows(p, c.world.standbyHost(p)) {
		// Try switching to a replica first, and then moving the copy on the guest's old host to the target.
		if via := c.relocateCopy(p, c.world.standbyHost(p), row.Primary, hosts); best.err != nil || len(row.Others) > 0 && via.closenessChange < best.closenessChange {
			best = via
		}
	}
	if best.err != nil {
		return Route{}, best.err
	}
	route := c.world.switchover(p, best.to)
	route.Leaves, route.CopyGiB = c.world.snap.Hosts[best.from].Name, c.world.snap.Pairs[p].CopyGiB
	if best.guestHost != row.Primary {
		route.Via = c.world.snap.Hosts[best.guestHost].Name
	}
	return route, nil
}

// switchover returns the route of a guest to a host that has a replica.
func (w *world) switchover(p, to int) Route {
	pair := &w.snap.Pairs[p]
	return Route{Pair: pair.Name, Guest: pair.Called(), From: pair.Primary.Host, To: w.snap.Hosts[to].Name}
}

// standbyHost returns the host of the first replica that is on an open and allowed host. If there is none, it returns the host of the first
// replica.
func (w *world) standbyHost(p int) int {
	all := allowedFirst(w.table, p, append([]int{w.secondaryHost[p]}, w.table.Rows[p].Others...))
	return all[max(0, slices.IndexFunc(all, func(h int) bool { return w.open[h] && !w.table.Disallows(p, h) }))]
}

// relocation is the move of a replica while its guest runs on some host.
type relocation struct {
	guestHost, from, to int
	closenessChange     int // how much closer the guest's copies get to each other; the maximum (anywhere) if err is set
	err                 error
}

// bestDirectRelocation returns the move of a replica to one of the given hosts that leaves the guest's copies farthest apart, while the
// guest stays on its host.
func (c *scene) bestDirectRelocation(p int, hosts []int) (best relocation) {
	for i, from := range bestFirst(c.table, p, "") {
		if r := c.relocateCopy(p, c.table.Rows[p].Primary, from, hosts); i == 0 || r.closenessChange <= best.closenessChange && c.world.snap.Hosts[from].State == ft.StateAlive {
			best = r
		}
	}
	return best
}

// relocateCopy returns the move of the copy on host from to the best of the given hosts, while the guest runs on guestHost. It
// modifies the pair's hosts in the scene.
func (c *scene) relocateCopy(p, guestHost, from int, hosts []int) relocation {
	copies := append(c.table.Rows[p].Secondaries(), c.table.Rows[p].Primary)
	c.primaryHost[p] = guestHost
	c.secondaryHost[p] = from
	c.others[p] = except(except(copies, guestHost), from)
	r := relocation{guestHost: guestHost, from: from, closenessChange: anywhere}
	if r.to, r.err = c.hostForReplica(p, hosts); r.err == nil {
		r.closenessChange = c.copiesOf(p).closeness(r.to) - c.copiesOf(p).closeness(from)
	}
	return r
}

// mirroredPair returns the index of the named pair. It returns an error unless the pair is a mirrored guest that runs and has a
// replica.
func (w *world) mirroredPair(name string) (int, error) {
	if p, found := w.pair(name); found && !w.snap.Pairs[p].Mechanism.Has(ft.Switchover) {
		return p, notMirrored(&w.snap.Pairs[p])
	}
	return w.switchablePair(name)
}

func notMirrored(pair *ft.Pair) error {
	return &ft.Fault{Code: ft.FaultInput, Text: pair.Called() + " is not mirrored, and only mirrored guests can move to a third host"}
}

// switchablePair is like mirroredPair, but also accepts a COLO pair.
func (w *world) switchablePair(name string) (int, error) {
	p, found := w.pair(name)
	if !found {
		return p, noPair(name)
	}
	switch pair, row := &w.snap.Pairs[p], w.table.Rows[p]; {
	case !pair.Mechanism.IsMirroredOrCOLO():
		return p, notMirrored(pair)
	case row.Primary < 0 || row.Secondary < 0 || pair.Conflict != "":
		return p, &ft.Fault{
			Code: ft.FaultRefused, Cause: ft.CauseCatchingUp,
			Text: pair.Called() + " cannot be moved, because it is not running with a replica", Hint: text.Command("ftctl status", pair.Called()),
		}
	}
	return p, nil
}

// hostForReplica returns the best of the given hosts to which the replica of a pair can be moved, or an error that says why
// none can take it.
func (c *scene) hostForReplica(p int, hosts []int) (int, error) {
	pair := &c.world.snap.Pairs[p]
	constraints := c.constraints(p)
	need := loadOf(c.world.demand(p))
	refused := func(why, hint string) (int, error) {
		return -1, &ft.Fault{Code: ft.FaultRefused, Text: pair.Called() + " cannot be moved, because " + why, Hint: hint}
	}
	if pair.Pinned {
		return refused("its replica is pinned to "+string(pair.FirstSecondary().Host), "")
	}
	var able []int
	var why, hint string
	for _, h := range hosts {
		if e, what := c.obstacleToRun(p, h, constraints); e == ft.ExcludedNot {
			able = append(able, h)
		} else if host := c.world.snap.Hosts[h]; why == "" {
			why, hint = fmt.Sprintf("%s cannot take it (%s)", host.Name, what), e.Remedy(host)
		}
	}
	r := c.copiesOf(p)
	limit := r.lowestCloseness(func(h int) bool { return slices.Contains(able, h) })
	if h := c.best(&need, -1, func(h int) bool { return slices.Contains(able, h) && r.closeness(h) <= limit }); h >= 0 {
		return h, nil
	}
	if len(hosts) > 1 {
		why += ", nor can the other selected hosts"
	}
	return refused(why, cmp.Or(hint, "run ftctl hosts to list the other hosts"))
}

// obstacleToRun is like obstacle, for a replica to which the guest will switch over. The guest may use the host's reserve.
func (c *scene) obstacleToRun(p, h int, constraints []constraint) (ft.Exclusion, string) {
	e, why := c.obstacle(p, h, constraints)
	if e != ft.ExcludedNot {
		return e, why
	}
	if why := describeShortage(c.world.demand(p), c.free[h].resources(), c.table.Snapshot.Hosts[h].Capacity); why != "" {
		return ft.ExcludedCapacity, why
	}
	return ft.ExcludedNot, ""
}

// planRelocation returns the plan that moves one replica to a host.
func (w *world) planRelocation(plan ft.Plan, o Options) (ft.Plan, error) {
	p, err := w.switchablePair(o.Relocate.Pair)
	if err != nil {
		return ft.Plan{}, err
	}
	to, found := w.host(o.Relocate.Host)
	if !found {
		return ft.Plan{}, fmt.Errorf("plan: there is no host %q", o.Relocate.Host)
	}
	if !w.snap.Pairs[p].HasSecondaryOn(o.Relocate.Host) {
		r := newScene(w.table, w.reserves).bestDirectRelocation(p, []int{to})
		if r.err != nil {
			return ft.Plan{}, r.err
		}
		o.reserves = nil // They count another replica as the first secondary, and a single hop does not need them.
		w = newWorld(withSecondaryOn(w.table, p, r.from), o)
		w.round++
		w.addHop(p, to, ft.KindMove, -1, because(o.Relocate.Pair, "is to run on %s", o.Relocate.Host))
	}
	plan.Moves = timetable(w.table, w.hops)
	plan.Steps = steps(w.table, w.hops, w.hops)
	plan.Unresolved = []ft.Problem{}
	for i := range plan.Moves {
		plan.Moves[i].BeforeSwitchover = !o.Relocate.ReplicaOnly
	}
	plan.Compliance, plan.Matrix = beforeAndAfter(w.table, w.tableAfter(nil))
	plan.ID = planID(plan, o)
	return plan, nil
}
