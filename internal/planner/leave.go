package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// Leaver is a running guest that should leave its host for maintenance, but that Plan never moves. It is either in no pair, or
// the primary of a replicated pair.
type Leaver struct {
	// Guest describes the guest in the form that a run records: a pair with its own name, whose Secondary is the instance that
	// moves.
	Guest           ft.Pair
	PrimaryOf       string      // the replicated pair whose primary the guest is, or empty
	ImmovableReason string      // why the guest cannot be migrated, or empty if it can
	RefusingHosts   []ft.HostID // hosts that would refuse the guest
	Why             string      // why the last host in RefusingHosts would refuse it
}

// Leave plans the migration of guests away from hosts. Each goes to an open host with enough capacity for it. As with other
// plans, no host exceeds its capacity, no pair or group gets worse, no placement rule is broken, and the load is kept even.
// Guests without such a host are listed in Unresolved.
func Leave(s ft.Snapshot, hosts []ft.HostID, guests []Leaver) (ft.Plan, error) {
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		s.Hosts[i].Draining = s.Hosts[i].Draining || slices.Contains(hosts, s.Hosts[i].Name)
	}
	o := Options{Protect: ProtectOptions{Pairs: []string{}, Only: true}}
	plan, err := Plan(s, o)
	if err != nil {
		return plan, err
	}
	guests = slices.Clone(guests)
	slices.SortFunc(guests, func(a, b Leaver) int { return text.CompareNatural(a.Guest.Name, b.Guest.Name) })
	t, at := placeLeavers(s, guests, keepingReserve)
	if sharesReserve(&s) && slices.Contains(at, -1) { // A shortage of the reserve must not hold up the maintenance.
		t, at = placeLeavers(s, guests, usingReserve)
	}
	plan.Moves, plan.Unresolved = []ft.Move{}, []ft.Problem{}
	for i := range guests {
		g := &guests[i]
		instance := g.Guest.FirstSecondary()
		if at[i] < 0 {
			plan.Unresolved = append(plan.Unresolved, g.problem(t))
			continue
		}
		to := t.Snapshot.Hosts[at[i]].Name
		plan.Moves = append(plan.Moves, ft.Move{
			ID: len(plan.Moves) + 1, Pair: g.Guest.Name, Domain: instance.Domain, From: instance.Host, To: to, Kind: ft.KindDrain,
			After: []int{}, Wave: 1, Unpaired: true, Primary: g.PrimaryOf, Reason: fmt.Sprintf("%s makes way for maintenance; %s has capacity", instance.Host, to),
			Brief: "makes way for maintenance",
		})
	}
	slices.SortFunc(plan.Unresolved, func(a, b ft.Problem) int { return cmp.Compare(a.Pair, b.Pair) })
	plan.Steps = []ft.PlanStep{}
	if len(plan.Moves) > 0 {
		step := ft.PlanStep{Matrix: plan.Matrix.After}
		for _, m := range plan.Moves {
			step.Moves = append(step.Moves, m.ID)
		}
		plan.Steps = append(plan.Steps, step)
	}
	plan.ID = planID(plan, o)
	return plan, nil
}

// placeLeavers returns the host for each guest, or -1, and the table in which the hosts are.
func placeLeavers(s ft.Snapshot, guests []Leaver, free freeCapacityRule) (*fdmatrix.Table, []int) {
	t, _ := searchTable(s.Natural(), free)
	x := newLeaving(t, guests)
	at := x.placeEvenly()
	if slices.Contains(at, -1) { // a less even placement may fit more guests
		at = x.placeMost(at)
	}
	return t, at
}

// leaving looks for hosts for guests that leave theirs, the largest guests first.
type leaving struct {
	guests []Leaver
	order  []int           // the guests that can be migrated, largest first
	scene  *scene          // the free capacity
	table  *fdmatrix.Table // updated for the primaries and group members that have been placed
	hostOf []int           // per guest: its host, or -1 if there is none

	best      []int // the result of placeMost
	placed    int   // the number of guests that have a host in best
	triesLeft int   // how many more hosts may be tried
}

// leavingWork limits how many combinations of a guest and a host are tried.
const leavingWork = 100_000

func newLeaving(t *fdmatrix.Table, guests []Leaver) *leaving {
	x := &leaving{guests: guests, scene: newScene(t, nil), table: t, hostOf: make([]int, len(guests)), triesLeft: leavingWork}
	for i := range guests {
		x.hostOf[i] = -1
		if guests[i].ImmovableReason == "" {
			x.order = append(x.order, i)
		}
	}
	slices.SortStableFunc(x.order, func(a, b int) int {
		return cmp.Compare(guests[b].Guest.Demand.MemoryMiB, guests[a].Guest.Demand.MemoryMiB)
	})
	return x
}

// put assigns guest i to a host, and returns a function that undoes the assignment.
func (x *leaving) put(i, to int) (undo func()) {
	need, before := loadOf(x.guests[i].Guest.Demand), x.table
	x.scene.take(to, &need)
	x.hostOf[i], x.table = to, x.guests[i].tableAfterMove(x.table, to)
	return func() {
		x.scene.give(to, &need)
		x.hostOf[i], x.table = -1, before
	}
}

// placeEvenly gives each guest the host that keeps the load most even.
func (x *leaving) placeEvenly() []int {
	var undo []func()
	for _, i := range x.order {
		need := loadOf(x.guests[i].Guest.Demand)
		if to := x.scene.best(&need, -1, func(h int) bool { return x.guests[i].mayGo(x.table, h) }); to >= 0 {
			undo = append(undo, x.put(i, to))
		}
	}
	out := slices.Clone(x.hostOf)
	for _, back := range slices.Backward(undo) {
		back()
	}
	return out
}

// placeMost searches, within leavingWork, for an assignment that places more guests than at does. It returns the best one.
func (x *leaving) placeMost(at []int) []int {
	x.best, x.placed = at, 0
	for _, h := range at {
		x.placed += boolToInt(h >= 0)
	}
	x.backtrack(0, 0)
	return x.best
}

// backtrack places the guests from position n of x.order on, by backtracking. placed is how many of the earlier guests have a host.
func (x *leaving) backtrack(n, placed int) {
	if placed > x.placed {
		x.best, x.placed = slices.Clone(x.hostOf), placed
	}
	if x.placed == len(x.order) || placed+len(x.order)-n <= x.placed || x.triesLeft <= 0 {
		return
	}
	i := x.order[n]
	need := loadOf(x.guests[i].Guest.Demand)
	for _, h := range slices.Backward(slices.Clone(x.scene.order)) { // the fullest first
		x.triesLeft--
		if !need.need.fits(&x.scene.free[h]) || !x.guests[i].mayGo(x.table, int(h)) {
			continue
		}
		undo := x.put(i, int(h))
		x.backtrack(n+1, placed+1)
		undo()
	}
	x.backtrack(n+1, placed)
}

// mayGo reports whether the guest may go to a host: the host would accept it, and no pair, group or rule gets worse.
func (g *Leaver) mayGo(t *fdmatrix.Table, to int) bool {
	s := &t.Snapshot
	if slices.Contains(g.RefusingHosts, s.Hosts[to].Name) {
		return false
	}
	group := s.GroupOf(g.Guest.FirstSecondary().UUID)
	if g.PrimaryOf == "" && group == nil {
		return true
	}
	p := slices.IndexFunc(s.Pairs, func(p ft.Pair) bool { return p.Name == g.PrimaryOf })
	if p >= 0 {
		row := t.Rows[p]
		if row.Secondary >= 0 && t.Compare(row.Need, to, row.Secondary) != ft.StandingApart {
			return false
		}
	}
	then := g.tableAfterMove(t, to)
	if group != nil && harmOf(then, group.Name) > harmOf(t, group.Name) {
		return false
	}
	return breaches(then) <= breaches(t)
}

// tableAfterMove returns the table after the guest has gone to a host. Guests in no pair and no group are not in it.
func (g *Leaver) tableAfterMove(t *fdmatrix.Table, to int) *fdmatrix.Table {
	s := t.Snapshot
	instance := g.Guest.FirstSecondary()
	if g.PrimaryOf == "" && s.GroupOf(instance.UUID) == nil {
		return t
	}
	s.Pairs, s.Groups = slices.Clone(s.Pairs), slices.Clone(s.Groups)
	for p := range s.Pairs {
		if primary := s.Pairs[p].Primary; s.Pairs[p].Name == g.PrimaryOf && primary != nil {
			next := *primary
			next.Host = s.Hosts[to].Name
			s.Pairs[p].Primary = &next
		}
	}
	for i := range s.Groups {
		s.Groups[i].Members = slices.Clone(s.Groups[i].Members)
		for m := range s.Groups[i].Members {
			if member := &s.Groups[i].Members[m]; member.UUID == instance.UUID {
				member.Host = s.Hosts[to].Name
			}
		}
	}
	return fdmatrix.Build(s)
}

// harmOf returns the harm (see fdmatrix.Groups.Harm) of the named group, or 0 if there is no such group.
func harmOf(t *fdmatrix.Table, group string) int {
	judge := fdmatrix.NewGroups(t)
	for i := range t.Snapshot.Groups {
		if g := &t.Snapshot.Groups[i]; g.Name == group {
			return judge.Harm(g, slices.DeleteFunc(judge.MemberHosts(g), func(h int) bool { return h < 0 }))
		}
	}
	return 0
}

// breaches counts the pairs that break a placement rule.
func breaches(t *fdmatrix.Table) (n int) {
	if len(t.Snapshot.Rules) == 0 {
		return 0
	}
	for p := range t.Rows {
		rule, _ := t.Breach(p)
		n += boolToInt(rule != "")
	}
	return n
}

// problem says why a guest stays.
func (g *Leaver) problem(t *fdmatrix.Table) ft.Problem {
	p := ft.Problem{Pair: g.Guest.Name, Code: ft.ProblemImmovable, Reason: g.ImmovableReason, Remedy: "shut it down, or let it go down with its host"}
	if p.Reason != "" {
		return p
	}
	if g.Why != "" {
		p.Reason = "no host can take it: " + g.Why
		return p
	}
	p.Code, p.Remedy = ft.ProblemNoCapacity, "make capacity available on another host"
	nearest, lack := -1, 0.0
	for h := range t.Snapshot.Hosts {
		host := &t.Snapshot.Hosts[h]
		if !host.Open() || !g.mayGo(t, h) {
			continue
		}
		if l := shortfallShare(g.Guest.Demand, host.Free); nearest < 0 || l < lack {
			nearest, lack = h, l
		}
	}
	if nearest < 0 {
		p.Reason = "no other open host can take it"
		if g.PrimaryOf != "" {
			p.Reason = "there is no other open host outside its secondary's fault domain"
		}
		p.Remedy = "open a host, or add one"
		return p
	}
	near := &t.Snapshot.Hosts[nearest]
	p.Reason = "no other host has enough capacity for it and the other guests that must move"
	if short := g.Guest.Demand.Short(near.Free); short != "" {
		p.Reason = fmt.Sprintf("no other host has enough capacity; nearest is %s (%s)", near.Name, short)
	}
	return p
}
