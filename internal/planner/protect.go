package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// This file plans new secondaries (replicas) for protected guests that have none, such as after ftctl protect or the loss of a
// host. It runs after the moves of existing secondaries (hops) have been planned, and uses the capacity that they leave. A
// scene is a model of the cluster in which new secondaries can be placed. p is the index of a pair, and h that of a host.

// ProtectOptions says which protected guests without a secondary get one. The zero value means all pairs that can.
type ProtectOptions struct {
	// Pairs names the pairs that may get a secondary, or is nil for all.
	Pairs []string
	// Host is the host for the secondary. If it is empty, the host that leaves the load most even is chosen.
	Host ft.HostID
	// Restart allows guests to be restarted if that is necessary.
	Restart bool
	// Only restricts the plan to new secondaries.
	Only bool
}

// wants reports whether a pair may get a secondary.
func (o ProtectOptions) wants(pair string) bool {
	return o.Pairs == nil || slices.Contains(o.Pairs, pair)
}

// protection is the part of a plan that gives protected guests new secondaries.
type protection struct {
	world      *world
	o          ProtectOptions
	newHost    map[int]int        // by pair: the host of its new secondary
	whyNot     map[int]ft.Problem // by pair: why it gets no secondary
	guaranteed *scene             // with the capacity that is free regardless of which moves have finished
	eventual   *scene             // with the capacity that is free when all moves have finished
	order      []int              // pairs, in the order in which they got hosts
}

// protect chooses hosts for the secondaries of the protected guests that have none. It considers the cluster after all hops
// have finished. Like Place, it chooses hosts in another fault domain than the primary's, and it also respects the placement
// rules. The most urgent pairs go first, then those that can reuse old disk images, then those with the most data.
//
// If a host has enough capacity for the new secondary and for everything else that moves there, the secondary waits for no
// move. Otherwise it waits for every move out of that host. So a host's capacity is never promised twice, however long the
// moves take. The secondary also waits for the moves of pairs that share a rule with it, because the choice of host depends on
// where those end up.
func (w *world) protect(o ProtectOptions) *protection {
	x := &protection{world: w, o: o, newHost: map[int]int{}, whyNot: map[int]ft.Problem{}}
	w.reserves.follow(w.secondaryHost)
	var pairs []int
	for p := range w.secondaryHost {
		if w.lacksSecondary(p) && o.wants(w.snap.Pairs[p].Name) {
			pairs = append(pairs, p)
		}
	}
	if len(pairs) == 0 {
		return x
	}
	incoming := make([]ft.Resources, len(w.free))
	for _, h := range w.hops {
		incoming[h.to] = incoming[h.to].Add(w.need[h.pair])
	}
	sure, later := make([]amounts, len(w.free)), make([]amounts, len(w.free))
	for h := range w.free {
		sure[h], later[h] = amountsOf(w.snap.Hosts[h].Free.Sub(incoming[h])), amountsOf(w.free[h])
	}
	x.guaranteed, x.eventual = w.sceneWith(sure), w.sceneWith(later)
	reusesImages := map[int]int{} // 1 if the pair can reuse old images, so that it is placed before others take that host
	for _, p := range pairs {
		if x.hostWithOldImages(p) >= 0 {
			reusesImages[p] = 1
		}
	}
	slices.SortFunc(pairs, func(p, q int) int {
		return cmp.Or(x.guaranteed.byUrgency(p, q), cmp.Compare(reusesImages[q], reusesImages[p]), w.largestFirst(p, q))
	})
	for more := true; more; { // a pair that a rule kept off every host may find one once another member is placed
		assigned := len(x.newHost)
		for _, p := range pairs {
			if _, has := x.newHost[p]; !has && (assigned == 0 || len(w.rules.rulesOf[p]) > 0) {
				x.assign(p, pairs)
			}
		}
		more = len(x.newHost) > assigned
	}
	return x
}

// largestFirst orders pairs by the data to copy or, if replicas share a reserve, by the size of their guests.
func (w *world) largestFirst(p, q int) int {
	if w.reserves != nil {
		return w.reserves.placementOrder(p, q)
	}
	return cmp.Or(cmp.Compare(w.copyMiB(q), w.copyMiB(p)), cmp.Compare(p, q))
}

// lacksSecondary reports whether a pair is a mirrored guest or COLO pair that runs on a live host without a secondary.
func (w *world) lacksSecondary(p int) bool {
	pair, row := &w.snap.Pairs[p], w.table.Rows[p]
	primaryAlive := row.Primary >= 0 && w.snap.Hosts[row.Primary].State == ft.StateAlive
	return pair.Mechanism.IsMirroredOrCOLO() && row.Placed == ft.PairUnprotected && primaryAlive
}

// sceneWith returns the cluster after the hops so far, with the given free capacity.
func (w *world) sceneWith(left []amounts) *scene {
	c := newScene(w.table, w.reserves)
	c.world = w
	copy(c.secondaryHost, w.secondaryHost)
	c.countPartners()
	c.ranking = newRanking(newMeasure(w, levelLoad), left, w.open)
	return c
}

// assign chooses a host for the new secondary of pair p, or records why there is none. A host that the operator requested comes
// first, then the preferred host, then one with old disk images, then the best one by load. all lists every pair that is to get
// a secondary.
func (x *protection) assign(p int, all []int) {
	if why := x.world.snap.Pairs[p].Suspended; why != "" {
		x.whyNot[p] = ft.Problem{Code: ft.ProblemUnprotected, Reason: why, Remedy: fmt.Sprintf("run %s to resume mirroring", text.Command("ftctl suspend-mirror {} --end", x.world.snap.Pairs[p].Called()))}
		return
	}
	if why := x.world.snap.Pairs[p].Waits; why != "" {
		x.whyNot[p] = ft.Problem{Code: ft.ProblemUnprotected, Reason: "it cannot get a replica yet: " + why, Remedy: finishUpgrade}
		return
	}
	h := x.preferredFor(p)
	switch {
	case x.o.Host != "":
		h = x.requestedHost(p)
	case h < 0:
		h = x.hostWithOldImages(p)
		// Prefer a host that needs no waiting, unless waiting allows a host that is farther from the guest's other copies.
		if h < 0 && x.guaranteed.lowestCloseness(p, x.guaranteed.constraints(p)) <= x.eventual.lowestCloseness(p, x.eventual.constraints(p)) {
			h = x.guaranteed.chooseHost(p, false, all)
		}
		if h < 0 {
			h = x.eventual.chooseHost(p, false, all)
		}
	}
	if h < 0 {
		if _, known := x.whyNot[p]; !known {
			x.whyNot[p] = x.whyNoHost(p)
		}
		return
	}
	delete(x.whyNot, p)
	x.newHost[p] = h
	x.order = append(x.order, p)
	x.guaranteed.assign(p, h)
	x.eventual.assign(p, h)
	if r := x.world.reserves; r != nil {
		r.put(p, h)
	}
}

// preferredFor returns the preferred host for the new secondary of pair p (see world.replanWithNew and Options.Preferred). It
// returns -1 if there is none, or if that host cannot take the secondary.
func (x *protection) preferredFor(p int) int {
	if h, ok := x.world.preferredHost[p]; ok {
		var constraints []constraint // stays empty if replanWithNew chose the host, because it has checked the rules
		if x.world.preferredByCaller {
			constraints = x.eventual.constraints(p)
		}
		if e, _ := x.eventual.obstacle(p, h, constraints); e == ft.ExcludedNot || x.eventual.mayReuseImagesInDomain(p, h) {
			return h
		}
	}
	return -1
}

// hostWithOldImages returns a host that still has the guest's disks from an earlier secondary and can take the new one, or -1. Of several
// such hosts, it returns the one that is least close to the other copies.
func (x *protection) hostWithOldImages(p int) int {
	best, c := -1, x.guaranteed
	for _, name := range x.world.snap.Pairs[p].Formers() {
		if h, found := x.world.host(name); found && !x.wouldMoveAgain(p, h) {
			e, _ := c.obstacle(p, h, c.constraints(p))
			usable := e == ft.ExcludedNot || c.mayReuseImagesInDomain(p, h)
			if usable && (best < 0 || c.copiesOf(p).closeness(h) < c.copiesOf(p).closeness(best)) {
				best = h
			}
		}
	}
	return best
}

// wouldMoveAgain reports whether an additional replica must not go to host h because the next plan would move it away again. It
// is always false in a plan that only adds replicas, because old images catch up in seconds. Any other plan must leave nothing
// for the next one to do.
func (x *protection) wouldMoveAgain(p, h int) bool {
	c := x.eventual
	return !x.o.Only && len(c.others[p]) > 0 && c.copiesOf(p).closeness(h) > c.copiesOf(p).idealCloseness()
}

// mayReuseImagesInDomain reports whether old images on host h may become a replica although h is in the guest's own fault domain and the
// guest has no replica elsewhere yet. Resyncing old images takes seconds, whereas a full copy may take hours. The exception
// never applies to the last of the requested replicas, which must be outside the domain.
func (c *scene) mayReuseImagesInDomain(p, h int) bool {
	pair := &c.world.snap.Pairs[p]
	if len(c.others[p])+1 >= pair.Wanted() || !slices.Contains(pair.Formers(), c.world.snap.Hosts[h].Name) || cannotRun(c.table, p, h) {
		return false
	}
	closed, _ := c.copiesOf(p).exclusion(h)
	short, _ := c.shortage(p, h, c.constraints(p))
	return closed == ft.ExcludedDomain && short == ft.ExcludedNot
}

// requestedHost returns the host that the operator requested. If that host cannot take the secondary, it records why and
// returns -1.
func (x *protection) requestedHost(p int) int {
	h, found := x.world.host(x.o.Host)
	if !found {
		x.whyNot[p] = ft.Problem{Code: ft.ProblemUnprotected, Reason: fmt.Sprintf("there is no host %s", x.o.Host), Remedy: "see ftctl hosts"}
		return -1
	}
	e, why := x.eventual.obstacle(p, h, x.eventual.constraints(p))
	if e == ft.ExcludedNot || x.eventual.mayReuseImagesInDomain(p, h) {
		return h
	}
	x.whyNot[p] = x.withReplicaCount(p, ft.Problem{
		Code: ft.ProblemUnprotected, Reason: fmt.Sprintf("%s cannot take one (%s)", x.o.Host, why), Remedy: "specify another host, or let the planner choose",
	})
	return -1
}

// withReplicaCount begins the reason of a pair's problem with the number of replicas that the pair has.
func (x *protection) withReplicaCount(p int, problem ft.Problem) ft.Problem {
	pair := &x.world.snap.Pairs[p]
	problem.Replicas = len(pair.FixedSecondaries())
	if problem.Replicas > 0 {
		problem.NoFurtherHost = problem.Reason
	}
	problem.Reason = fmt.Sprintf("it has %s, and %s", describeReplicaCount(pair), problem.Reason)
	return problem
}

// whyNoHost says why no host can take the secondary of a pair.
func (x *protection) whyNoHost(p int) ft.Problem { return x.withReplicaCount(p, x.explainNoHost(p)) }

// explainNoHost is whyNoHost without the number of replicas.
func (x *protection) explainNoHost(p int) ft.Problem {
	row := x.world.table.Rows[p]
	if len(row.Others) > 0 {
		return x.eventual.whyNoHost(p)
	}
	out := ft.Problem{Code: ft.ProblemUnprotected}
	domain := x.world.table.DescribeDomains(row.Need, row.Primary)
	constraints := x.eventual.constraints(p)
	nearest := -1
	lack := 0.0
	ruleObstacle := ""
	for h := range x.world.snap.Hosts {
		switch e, why := x.eventual.obstacle(p, h, constraints); e {
		case ft.ExcludedCapacity:
			if l := shortfallShare(x.eventual.needOf(p), x.eventual.capacityFor(p, h)); nearest < 0 || l < lack {
				nearest, lack = h, l
			}
		case ft.ExcludedRule:
			ruleObstacle = fmt.Sprintf("%s %s", x.world.snap.Hosts[h].Name, why)
		case ft.ExcludedUnknown:
			out.Code = ft.ProblemUnlabelled
			out.Reason = why
			out.Remedy = adviseMissingLabel(x.world.table, row.Need, row.Primary)
			return out
		case ft.ExcludedNot, ft.ExcludedHere, ft.ExcludedDown, ft.ExcludedCordoned, ft.ExcludedDraining, ft.ExcludedUnlabelled, ft.ExcludedPrimary, ft.ExcludedDomain, ft.ExcludedUnable,
			ft.ExcludedNotAllowed:
		}
	}
	switch cannot, remedy := explainUnableHost(x.world.table, p, row.Primary); {
	case ruleObstacle != "":
		out.Reason, out.Remedy = "among the hosts with enough capacity, "+ruleObstacle, "relax the rule, or make capacity available on another host"
	case nearest >= 0:
		name := x.world.snap.Hosts[nearest].Name
		out.Reason = fmt.Sprintf("no open host outside %s has enough capacity; nearest is %s (%s)", domain, name, x.eventual.needOf(p).Short(x.eventual.capacityFor(p, nearest)))
		out.Remedy = fmt.Sprintf("make capacity available on %s, or add a host outside %s", name, domain)
	case cannot != "":
		out.Reason, out.Remedy = cannot, remedy
	default:
		out.Reason = noOpenHost(x.world.table, row.Need, row.Primary)
		out.Remedy = adviseOpeningHost(x.world.table, row.Need, row.Primary, func(h int) bool { return x.eventual.needOf(p).Fits(x.eventual.capacityFor(p, h)) })
	}
	return out
}

// moves appends the moves that create the new secondaries.
func (x *protection) moves(moves []ft.Move) []ft.Move {
	w := x.world
	batches := newWaves(w.table)
	host := make(map[ft.HostID]int, len(w.snap.Hosts))
	for h := range w.snap.Hosts {
		host[w.snap.Hosts[h].Name] = h
	}
	for _, m := range moves {
		batches.waveOf = append(batches.waveOf, m.Wave)
		batches.take(hop{from: host[m.From], to: host[m.To]}, m.Wave, 1)
	}
	for _, p := range x.order {
		pair, h := &w.snap.Pairs[p], x.newHost[p]
		after := x.waitsFor(p, h, moves)
		batches.add(hop{pair: p, from: w.table.Rows[p].Primary, to: h}, after)
		m := ft.Move{
			ID: len(moves) + 1, Pair: pair.Name, Domain: pair.Primary.Domain, To: w.snap.Hosts[h].Name, Kind: ft.KindProtect,
			After: []int{}, Wave: batches.waveOf[len(moves)], Restart: x.o.Restart,
		}
		for _, j := range after {
			m.After = append(m.After, j+1)
		}
		m.Reason, m.Brief = fmt.Sprintf("%s has %s; %s", pair.Name, describeReplicaCount(pair), m.To), describeReplicaCount(pair)
		if w.table.Policy().Level != ft.LevelHost {
			m.Reason += " in " + string(w.table.Policy().Name(h))
		}
		m.Reason += " has capacity"
		if slices.Contains(pair.Formers(), m.To) {
			m.Reason += ", and its disks from before"
		}
		if w.reserves != nil && len(w.reserves.Hosts[h].Shortages()) > 0 {
			const short = ", but could not start all of its guests after a failure"
			m.Reason, m.Brief = m.Reason+short, fmt.Sprintf("%s; %s takes it%s", m.Brief, m.To, short)
		}
		moves = append(moves, m)
	}
	return moves
}

// waitsFor returns the moves, by index, that a new secondary waits for.
func (x *protection) waitsFor(p, h int, moves []ft.Move) []int {
	w := x.world
	demand, capacity := w.need[p], w.snap.Hosts[h].Free
	for q, at := range x.newHost { // the order does not matter for a sum
		if at == h && q != p {
			demand = demand.Add(w.need[q])
		}
	}
	name := w.snap.Hosts[h].Name
	for _, m := range moves {
		if m.To == name && m.Kind != ft.KindProtect {
			capacity = capacity.Sub(w.demandOf(m.Pair))
		}
	}
	crowded := !demand.Fits(capacity)
	sharesRule := map[string]bool{}
	for _, i := range w.rules.rulesOf[p] {
		for _, q := range w.rules.membersOf[i] {
			sharesRule[w.snap.Pairs[q].Name] = true
		}
	}
	var after []int
	for i, m := range moves {
		freesCapacity := crowded && m.From == name
		affectsRule := sharesRule[m.Pair] && m.Kind != ft.KindProtect
		if freesCapacity || affectsRule {
			after = append(after, i)
		}
	}
	return after
}

func (w *world) demandOf(pair string) ft.Resources {
	p, _ := w.pair(pair)
	return w.need[p]
}

// step returns the step of the plan that creates the new secondaries, and false if there are none. last is the matrix before
// the step.
func (x *protection) step(moves []ft.Move, last [][]int) (ft.PlanStep, bool) {
	s := ft.PlanStep{Matrix: make([][]int, len(last))}
	for i := range last {
		s.Matrix[i] = slices.Clone(last[i])
	}
	for _, m := range moves {
		if m.Kind == ft.KindProtect {
			s.Moves = append(s.Moves, m.ID)
		}
	}
	x.count(s.Matrix)
	return s, len(s.Moves) > 0
}

// count adds the new secondaries to a matrix.
func (x *protection) count(cells [][]int) {
	for p, h := range x.newHost {
		x.world.table.Count(cells, x.world.table.Rows[p].Primary, h, 1)
	}
}

// coloSwitchoverMS is the time that a COLO move takes in addition to copying memory, in ms: the handover, the
// filters and the first checkpoint, as measured.
const coloSwitchoverMS = 150

// estimateCOLOCost calculates, for each move of a COLO pair, how long the pair is unprotected or, if it is strict, how
// long its guest is paused.
func estimateCOLOCost(s ft.Snapshot, moves []ft.Move) {
	pairs := make(map[string]*ft.Pair, len(s.Pairs))
	for i := range s.Pairs {
		pairs[s.Pairs[i].Name] = &s.Pairs[i]
	}
	bandwidth := cmp.Or(s.Policy.SyncBandwidthMiB, ft.DefaultSyncBandwidthMiB)
	for i := range moves {
		m, p := &moves[i], pairs[moves[i].Pair]
		if !p.Mechanism.Has(ft.LockStep) || m.From == "" || m.To == "" {
			continue
		}
		ms := p.GuestMiB()*1000/bandwidth + coloSwitchoverMS
		cost := "unprotected for about"
		if p.Strict {
			m.PausedMS, cost = ms, "never unprotected, its guest pauses for about"
		} else {
			m.UnprotectedMS = ms
		}
		cost += fmt.Sprintf(" %.1f s", float64(ms)/1000)
		m.Reason, m.Brief = m.Reason+"; "+cost, strings.TrimPrefix(m.Brief+"; "+cost, "; ")
	}
}

// unprotect returns the move that removes a guest's protection: its secondary is removed and not replaced. It returns no moves
// if the guest has no secondary.
func (w *world) unprotect(name string) ([]ft.Move, error) {
	p := slices.IndexFunc(w.snap.Pairs, func(p ft.Pair) bool { return p.Name == name })
	if p < 0 {
		return nil, noPair(name)
	}
	pair := &w.snap.Pairs[p]
	switch {
	case !pair.Mechanism.IsMirroredOrCOLO():
		return nil, fmt.Errorf("%s is a %v pair, and only a mirrored guest or a COLO pair can be unprotected; run ftctl pair unset %s to remove the pair metadata", name, pair.Mechanism, name)
	case pair.Conflict != "":
		return nil, fmt.Errorf("%s is in conflict, because %s", name, pair.Conflict)
	case pair.Primary == nil:
		return nil, fmt.Errorf("%s is not running on any host. Start it first; if its host is lost, fail it over", name)
	case pair.FirstSecondary() == nil:
		return []ft.Move{}, nil
	}
	return []ft.Move{{
		ID: 1, Pair: name, Domain: pair.Primary.Domain, From: pair.FirstSecondary().Host, Kind: ft.KindUnprotect,
		After: []int{}, Wave: 1, Reason: fmt.Sprintf("the protection ends as requested: %s continues as an ordinary guest", pair.Primary.Domain),
	}}, nil
}
