package planner

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// This file implements ftctl place, which finds hosts for guests that do not exist yet. A new pair has two instances, the
// primary (the guest) and the secondary (its replica), which must be in different fault domains. Hosts (h) are indices into the
// snapshot.
//
// Place keeps a model of the hosts' free capacity, and places one pair at a time. The "price" of a host is how much an instance
// there would add to the unevenness of load. One of three choosers picks the two cheapest suitable hosts: equalSizeChooser
// normally, chooseUnequalSizes for COLO pairs and several replicas, and chooseAcrossLabels if the hosts must also differ in
// labels such as the power feed. The pair's demand is then subtracted from the model. If a pair does not fit, whyNone explains
// why.

// PlaceVersion is the version of Placement that this program writes.
const PlaceVersion = 1

// PlaceOptions describes the new pairs.
type PlaceOptions struct {
	// Separation requests a wider level than the policy's. LevelUnset means the policy's level.
	Separation ft.Level
	// SeparateBy lists the level and the labels in which the hosts must differ. If it is set, both the policy's level and the
	// Separation field are ignored.
	SeparateBy ft.SeparateBy
	// AllowedHosts restricts the new guests and their replicas to some hosts. If it is empty, all hosts are allowed.
	AllowedHosts ft.AllowedHosts
	// Group is the name of a new or existing group, which is a set of guests that elect their own leader and must be spread
	// over fault domains. If it is set, Place places members of that group instead of pairs.
	Group string
	// COLO asks for a COLO pair. Its secondary needs the guest's memory twice.
	COLO bool
	// Replicas is how many replicas each guest has; 0 means 1.
	Replicas int
	// Copies is the number of identical pairs to place, one after another; 0 means 1. It does not count replicas.
	Copies int
	// Others is how many alternatives to list for the first pair: the next best places, which are not used.
	Others int
}

// placeCopiesMax limits the number of pairs in one request.
const placeCopiesMax = 10_000

// demandLimit is the exclusive upper bound for each resource of a demand. It is far beyond any real guest.
const demandLimit = 1 << 44

// Placement is the answer of `ftctl place`.
type Placement struct {
	Version int          `json:"version"`
	Level   ft.Level     `json:"level"`          // the level at which the instances differ
	Keys    []string     `json:"keys,omitempty"` // other labels in which the instances also differ
	Demand  ft.Resources `json:"demand"`         // what each instance needs on its host; for a COLO pair, what the primary needs
	// CacheMiB is the additional memory that the secondary of a COLO pair needs.
	CacheMiB int64        `json:"cache_mib,omitempty"`
	Copies   int          `json:"copies"`           // number of requested pairs
	Places   []PlacedPair `json:"places"`           // a place for each pair that has one
	Others   []PlacedPair `json:"others,omitempty"` // the next best places for the first pair
	// Group is set for new members of a group, which are not pairs.
	Group  *PlacedGroup `json:"group,omitempty"`
	Reason string       `json:"reason,omitempty"` // why there are fewer places than pairs
	Remedy string       `json:"remedy,omitempty"` // what would help
	// The evaluation of every host for the first pair that does not fit, or else for the first pair. Hosts that can take an
	// instance come first, by rank, then the others by name.
	Hosts []Candidate `json:"hosts"`
}

// PlacedPair is where the instances of a new pair go.
type PlacedPair struct {
	Primary         ft.HostID `json:"primary"`          // host for the primary
	PrimaryDomain   ft.Domain `json:"primary_domain"`   // the fault domain of the primary's host
	Secondary       ft.HostID `json:"secondary"`        // host for the secondary
	SecondaryDomain ft.Domain `json:"secondary_domain"` // the fault domain of the secondary's host
	// The resource availability (RA) of the primary's host after the placement: its free resources as one number
	// (policy.weights).
	PrimaryRA   float64 `json:"primary_ra"`
	SecondaryRA float64 `json:"secondary_ra"` // the free resources of the secondary's host after the placement, as one number
	// The places of additional replicas. Left out if one replica was requested.
	Further []PlacedReplica `json:"further,omitempty"`
}

// Place finds hosts for the two instances of new pairs. The hosts accept new guests, have the required labels and enough
// capacity, and are in different fault domains. Of all such places, Place takes the one that leaves the load of all hosts most
// even; the better host gets the primary. Ties go by name. Each instance needs the whole demand.
//
// For several pairs, Place finds as many places as possible; an even load comes second. COLO pairs, whose instances differ in
// size, and guests with several replicas are placed one after another as long as there is capacity.
//
// With the reserve "one-failure", the pairs other than COLO pairs are mirrored guests, whose replicas need only their share of a
// host's reserve. No instance uses the reserve of other guests.
//
// New members of a group are single guests, see PlacedGroup.
func Place(s ft.Snapshot, demand ft.Resources, o PlaceOptions) (Placement, error) {
	if err := s.Validate(); err != nil {
		return Placement{}, fmt.Errorf("place: %w", err)
	}
	o.Copies = cmp.Or(o.Copies, 1)
	if err := o.check(); err != nil {
		return Placement{}, fmt.Errorf("place: %w", err)
	}
	for r, name := range ft.ResourceNames {
		if v := demand.At(r); v < 0 || v >= demandLimit {
			return Placement{}, fmt.Errorf("place: %s %d is out of range", name, v)
		}
	}
	if demand.HugeMiB < 0 || demand.HugeMiB > demand.MemoryMiB {
		return Placement{}, fmt.Errorf("place: huge_mib %d must be between 0 and memory_mib (%d)", demand.HugeMiB, demand.MemoryMiB)
	}
	// The table gives each host's fault domains. Its hosts are in natural order (host-9 before host-10), which breaks ties.
	table, reserves := searchTable(restrictedTo(s, o.AllowedHosts).Natural(), keepingReserve)
	// The separation is that of an existing pair with the same setting: the wider of the requested level and the policy's.
	level := ft.Pair{Separation: o.Separation}.Level(s.Policy)
	x := placer{table: table, separation: table.PolicyNeed(level), scene: newScene(table, reserves)}
	x.allowed = o.AllowedHosts
	if len(o.SeparateBy) > 0 {
		if err := o.SeparateBy.Check(); err != nil {
			return Placement{}, fmt.Errorf("place: %w", err)
		}
		x.separation = table.NeedFor(o.SeparateBy)
	}
	x.domainOf = table.Layer(x.separation.Level).KnownDomains()
	out := Placement{Version: PlaceVersion, Level: x.separation.Level, Keys: x.separation.Keys(), Demand: demand, Copies: o.Copies, Places: []PlacedPair{}}
	x.demand = [2]ft.Resources{demand, demand}
	if o.COLO {
		x.demand[roleSecondary], out.CacheMiB = demand.OfSecondary(), demand.MemoryMiB
	}
	x.load = [2]load{loadOf(x.demand[rolePrimary]), loadOf(x.demand[roleSecondary])}
	if o.Group != "" {
		if o.COLO {
			return Placement{}, errors.New("place: the members of a group are placed one by one, not as COLO pairs")
		}
		err := x.placeGroup(o, &out)
		return out, err
	}
	if reserves != nil && !o.COLO {
		x.placeWithReserve(o, &out)
		return out, nil
	}
	hosts := x.hostsByPrice(roleSecondary)
	out.Hosts = x.describeHosts(hosts)
	nextPlace := x.equalSizeChooser(o.Copies)
	if o.COLO || o.Replicas > 1 {
		nextPlace = x.chooseUnequalSizes
	}
	if x.separation.HasOtherLabels() {
		nextPlace = x.chooseAcrossLabels
	}
	for len(out.Places) < o.Copies {
		pairHosts, ok := nextPlace()
		if !ok {
			break
		}
		further := x.furtherReplicas(pairHosts, o.Replicas)
		if 1+len(further) < o.Replicas {
			x.tooFewHosts(&out, 2+len(further), o.Replicas)
			return out, nil
		}
		if len(out.Places) == 0 {
			out.Others = x.alternatives(hosts, pairHosts, o)
		}
		out.Places = append(out.Places, x.describePlace(pairHosts, further))
		for i, h := range append(pairHosts[:], further...) {
			role := min(i, roleSecondary) // The first host gets the primary, and all others get secondaries.
			x.scene.take(h, &x.load[role])
		}
	}
	if len(out.Places) < o.Copies {
		hosts = x.hostsByPrice(roleSecondary)
		out.Hosts = x.describeHosts(hosts)
		out.Reason, out.Remedy = x.whyNone(hosts)
	}
	return out, nil
}

func (o *PlaceOptions) check() error {
	switch {
	case o.Copies < 0 || o.Copies > placeCopiesMax:
		return fmt.Errorf("%d copies: must be between 1 and %d", o.Copies, placeCopiesMax)
	case o.Separation > ft.LevelDatacenter || o.Others < 0:
		return fmt.Errorf("options %+v are invalid", *o)
	case o.Replicas < 0 || o.Replicas > ft.MaxReplicas:
		return fmt.Errorf("%d replicas: must be between 1 and %d", o.Replicas, ft.MaxReplicas)
	case o.Replicas > 1 && (o.COLO || o.Group != ""):
		return errors.New("only a mirrored guest can have several replicas")
	case len(o.AllowedHosts) > 0 && o.Group != "":
		return errors.New("the members of a group have no allowed hosts")
	}
	return nil
}

// placer holds the state of Place.
type placer struct {
	table      *fdmatrix.Table
	separation fdmatrix.Need   // what the instances must differ in
	demand     [2]ft.Resources // the resources of the primary, and of the secondary, which needs at least as much
	load       [2]load         // demand, converted for the ranking; load.need has the same amounts as an array
	allowed    ft.AllowedHosts // the restriction of the new guests; the table shows all other hosts as cordoned
	// the model of the hosts' free capacity, after the pairs placed so far
	scene    *scene
	domainOf []int // per host: its fault domain, or -1 if it is missing a label
}

// Indices of the primary and the secondary in the arrays of placer.
const (
	rolePrimary   = 0
	roleSecondary = 1
)

// alternatives returns the best places other than the chosen one, at most o.Others.
func (x *placer) alternatives(hosts []hostPrice, taken [2]int, o PlaceOptions) []PlacedPair {
	primaries := hosts
	if o.COLO {
		primaries = x.hostsByPrice(rolePrimary)
	}
	var out []PlacedPair
	for _, pairHosts := range x.bestCombinations(primaries, hosts, 1+o.Others, !o.COLO) {
		if pairHosts != taken && len(out) < o.Others {
			out = append(out, x.describePlace(pairHosts, x.furtherReplicas(pairHosts, o.Replicas)))
		}
	}
	return out
}

// hostsByPrice returns the hosts that can take an instance, cheapest first, then the others.
func (x *placer) hostsByPrice(role int) []hostPrice {
	return byPrice(x.table.Snapshot.Hosts, func(h int) (ft.Exclusion, string) { return x.exclusionOf(role, h) }, func(h int) float64 { return x.price(role, h) })
}

// price returns how much an instance on a host increases the unevenness of load, which scene.measure quantifies.
func (x *placer) price(role, h int) float64 {
	return x.scene.measure.rise(&x.load[role].need, &x.scene.free[h], h)
}

// exclusionOf returns why host h cannot take an instance in the given role. It returns ExcludedNot if the host can take it.
func (x *placer) exclusionOf(role, h int) (ft.Exclusion, string) {
	host := &x.table.Snapshot.Hosts[h]
	if !x.isAllowed(h) {
		return ft.ExcludedNotAllowed, notAllowedText
	}
	// The other instance has no host yet. hostExclusion therefore returns ExcludedUnknown ("the other instance's fault
	// domain is unknown") if h itself has passed all checks. Any other result is a problem with h.
	const noOtherHost = -1
	if e, why := hostExclusion(x.table, x.separation, h, noOtherHost); e != ft.ExcludedUnknown {
		return e, why
	}
	if x.domainOf[h] < 0 {
		return ft.ExcludedUnlabelled, fmt.Sprintf("has no %v label", x.table.Layer(x.separation.Level).Lacks[h])
	}
	if why := describeShortage(x.demand[role], x.scene.free[h].resources(), host.Capacity); why != "" {
		return ft.ExcludedCapacity, why
	}
	return ft.ExcludedNot, ""
}

// canTake reports whether a host can take an instance.
func (x *placer) canTake(role, h int) bool {
	return x.scene.open[h] && x.domainOf[h] >= 0 && x.load[role].need.fits(&x.scene.free[h])
}

// equalSizeChooser returns a function for pairs whose instances have the same size. Each call returns the place of the next
// pair. The places are chosen so that as many of the n pairs as possible get one.
//
// Always taking the cheapest hosts could leave all remaining capacity in one fault domain, where no pair fits. The chooser
// therefore counts the slots of each domain, a slot being the capacity for one instance. If the slots outside a domain are only
// just enough to give each remaining pair one, the next pair must put one of its instances into that domain.
func (x *placer) equalSizeChooser(n int) func() ([2]int, bool) {
	slots := x.countSlots(n)
	remainingPairs := min(n, slots.maxPairs())
	return func() ([2]int, bool) {
		if remainingPairs == 0 {
			return [2]int{}, false
		}
		pairHosts := x.bestTwo(slots.requiredDomains(remainingPairs))
		for _, h := range pairHosts {
			slots.take(x.domainOf[h])
		}
		remainingPairs--
		return pairHosts, true
	}
}

// bestTwo returns the best hosts for a pair. The pair must have an instance in each of the domains in must, of which there are at
// most two.
func (x *placer) bestTwo(must []int) [2]int {
	a, priceA := x.cheapest(roleSecondary, func(d int) bool { return len(must) == 0 || d == must[0] })
	b, priceB := x.cheapest(roleSecondary, func(d int) bool { return d != x.domainOf[a] && (len(must) < 2 || d == must[1]) })
	// The cheaper host gets the primary. Ties go by index.
	if cmp.Or(cmp.Compare(priceB, priceA), cmp.Compare(b, a)) < 0 {
		return [2]int{b, a}
	}
	return [2]int{a, b}
}

// chooseUnequalSizes returns the best place for a pair whose secondary may be larger than its primary. It is also used for
// guests with several replicas, whose instances have the same size. It tries each role first: that instance gets its cheapest
// host, and the other instance gets the cheapest host in another fault domain. The cheaper of the two results wins.
func (x *placer) chooseUnequalSizes() (best [2]int, ok bool) {
	bestPrice := 0.0
	for role := range 2 {
		a, price := x.cheapest(role, func(int) bool { return true })
		if a < 0 {
			return best, false
		}
		b, otherPrice := x.cheapest(1-role, func(d int) bool { return d != x.domainOf[a] })
		if b >= 0 && (!ok || price+otherPrice < bestPrice) {
			best[role], best[1-role] = a, b
			bestPrice = price + otherPrice
			ok = true
		}
	}
	return best, ok
}

// chooseAcrossLabels returns the best place for a pair if fault domains cross each other, such as racks and power
// feeds.
func (x *placer) chooseAcrossLabels() (best [2]int, ok bool) {
	var prices [2][]float64
	for role := range prices {
		prices[role] = make([]float64, len(x.scene.free))
		for h := range prices[role] {
			prices[role][h] = math.Inf(1)
			if x.canTake(role, h) {
				prices[role][h] = x.price(role, h)
			}
		}
	}
	bestPrice := math.Inf(1)
	for a, price := range prices[rolePrimary] {
		if price >= bestPrice {
			continue
		}
		// The fault domains are numbered as seen from host a: hosts that are too close to a get its number, and hosts for which
		// that is unknown get a negative one.
		domainSeenFromA, _ := x.scene.relativeTo(x.separation, a)
		for b, otherPrice := range prices[roleSecondary] {
			if price+otherPrice < bestPrice && domainSeenFromA[b] >= 0 && domainSeenFromA[b] != domainSeenFromA[a] {
				best, bestPrice = [2]int{a, b}, price+otherPrice
			}
		}
	}
	return best, !math.IsInf(bestPrice, 1)
}

// cheapest returns the host on which an instance adds least to the unevenness, in the domains that in accepts.
func (x *placer) cheapest(role int, in func(domain int) bool) (best int, bestPrice float64) {
	best = -1
	for h := range x.scene.free {
		if !x.canTake(role, h) || !in(x.domainOf[h]) {
			continue
		}
		if v := x.price(role, h); best < 0 || v < bestPrice {
			best, bestPrice = h, v
		}
	}
	return best, bestPrice
}

// bestCombinations returns the n best combinations of a primary's and a secondary's host in different fault domains. For these, it is
// enough to look at the n best hosts of each domain, and at n+1 domains. If the instances are alike, the better host gets the
// primary.
func (x *placer) bestCombinations(primaries, secondaries []hostPrice, n int, alike bool) [][2]int {
	shortlist := func(hosts []hostPrice) (out []hostPrice) {
		taken := map[int]int{}
		for _, s := range hosts {
			d := x.domainOf[s.host]
			if s.exclusion != ft.ExcludedNot || taken[d] >= n {
				continue
			}
			if taken[d] == 0 && len(taken) > n { // enough domains already
				continue
			}
			taken[d]++
			out = append(out, s)
		}
		return out
	}
	type combination struct {
		at    [2]int
		price float64
	}
	var all []combination
	seconds := shortlist(secondaries)
	for i, a := range shortlist(primaries) {
		from := 0
		if alike {
			from = i + 1
		}
		for _, b := range seconds[from:] {
			// StandingApart means that the hosts differ in every required level and label.
			if x.domainOf[a.host] != x.domainOf[b.host] && x.table.Compare(x.separation, a.host, b.host) == ft.StandingApart {
				all = append(all, combination{[2]int{a.host, b.host}, a.price + b.price})
			}
		}
	}
	slices.SortFunc(all, func(a, b combination) int {
		return cmp.Or(cmp.Compare(a.price, b.price), cmp.Compare(a.at[0], b.at[0]), cmp.Compare(a.at[1], b.at[1]))
	})
	out := make([][2]int, 0, n)
	for _, t := range all[:min(n, len(all))] {
		out = append(out, t.at)
	}
	return out
}

// describePlace describes a pair on the given hosts, before its demand is subtracted from them.
func (x *placer) describePlace(at [2]int, further []int) PlacedPair {
	layer, hosts := x.table.Layer(x.separation.Level), x.table.Snapshot.Hosts
	availability := func(role, h int) float64 {
		return x.table.Snapshot.Policy.Weights.RA(x.scene.free[h].minus(&x.load[role].need).resources())
	}
	out := PlacedPair{
		Primary: hosts[at[0]].Name, PrimaryDomain: layer.Name(at[0]), PrimaryRA: availability(rolePrimary, at[0]),
		Secondary: hosts[at[1]].Name, SecondaryDomain: layer.Name(at[1]), SecondaryRA: availability(roleSecondary, at[1]),
	}
	for _, h := range further {
		out.Further = append(out.Further, PlacedReplica{hosts[h].Name, layer.Name(h), availability(roleSecondary, h)})
	}
	return out
}

// describeHosts converts the result of hostsByPrice for output.
func (x *placer) describeHosts(hosts []hostPrice) []Candidate {
	return candidates(x.table, x.separation, hosts, func(h int) ft.Resources { return x.scene.free[h].resources() })
}

// whyNone says why no two hosts can take a pair, and names the smallest change that would help.
func (x *placer) whyNone(hosts []hostPrice) (reason, remedy string) {
	layer := x.table.Layer(x.separation.Level)
	onlyDomain, hostInDomain := -1, -1 // the only domain with enough capacity, and a host in it
	for _, s := range hosts {
		if s.exclusion == ft.ExcludedNot {
			onlyDomain, hostInDomain = x.domainOf[s.host], s.host
			break
		}
	}
	role, subject := roleSecondary, "the guest"
	if x.demand[rolePrimary] != x.demand[roleSecondary] {
		subject = "the secondary"
	}
	// If one domain can take the secondary, only a host for the primary is missing, and the primary may be smaller.
	if onlyDomain >= 0 {
		role = rolePrimary
	}
	demand := x.demand[role]
	// Among the hosts outside onlyDomain that have too little free capacity, find the one that is nearest to fitting.
	nearest, nearestShortfall := -1, 0.0
	nearestIsLargeEnough := false // whether nearest would be large enough if it were empty; such hosts are preferred
	for _, s := range hosts {
		if s.exclusion != ft.ExcludedCapacity || x.domainOf[s.host] == onlyDomain {
			continue
		}
		isLargeEnough := demand.Fits(x.table.Snapshot.Hosts[s.host].Capacity)
		hostShortfall := shortfallShare(demand, x.scene.free[s.host].resources())
		missesLess := hostShortfall < nearestShortfall || hostShortfall == nearestShortfall && s.host < nearest
		isBetter := missesLess
		if isLargeEnough != nearestIsLargeEnough {
			isBetter = isLargeEnough
		}
		if nearest < 0 || isBetter {
			nearest = s.host
			nearestShortfall = hostShortfall
			nearestIsLargeEnough = isLargeEnough
		}
	}
	problem, outside := "no host has enough capacity for "+subject, ""
	if onlyDomain >= 0 {
		problem = fmt.Sprintf("only %v %s has enough capacity for %s", x.separation.Level, layer.Domains[onlyDomain], subject)
		outside = fmt.Sprintf(" outside %v %s", x.separation.Level, layer.Domains[onlyDomain])
	}
	if nearest < 0 {
		wouldDo := func(h int) bool { return x.isAllowed(h) && demand.Fits(x.scene.free[h].resources()) }
		other := "other host"
		if len(x.allowed) > 0 {
			other = "other allowed host"
		}
		return fmt.Sprintf("%s, and no %s%s is open and has a %v label", problem, other, outside, x.separation.Level),
			adviseOpeningHost(x.table, x.separation, hostInDomain, wouldDo)
	}
	name := x.table.Snapshot.Hosts[nearest].Name
	free := x.scene.free[nearest].resources()
	reason = fmt.Sprintf("%s; nearest%s is %s (%s)", problem, outside, name, shortfall(demand, free))
	remedy = fmt.Sprintf("%s more on %s", formatResources(demand.Sub(free).Clamp(demand)), name)
	// If no domain has enough capacity, enlarging one host may not be enough, because a pair needs two.
	if secondHost, _ := x.cheapest(rolePrimary, func(d int) bool { return d != x.domainOf[nearest] }); onlyDomain < 0 && secondHost < 0 {
		remedy += fmt.Sprintf(", and as much capacity on a host of another %v", x.separation.Level)
	}
	return reason, remedy
}
