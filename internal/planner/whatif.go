package planner

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file answers capacity questions, such as whether more guests would fit or a host could be removed. It applies the changes
// to a copy of the snapshot, and then simulates the failure of each fault domain (a drill). The cluster is N+1 if it survives
// each of them. A pair is a protected guest with its secondary (replica).

// WhatIfOptions lists the changes to examine.
type WhatIfOptions struct {
	Remove []string   // hosts or fault domains to remove, see Select
	Hosts  []NewHosts // hosts to add
	Add    []NewPairs // guests to add, each with a secondary
	// Replicas is how many replicas each new guest has; 0 means 1.
	Replicas int
	// AllowedHosts restricts the new guests and their replicas to some hosts. If it is empty, all hosts are allowed.
	AllowedHosts ft.AllowedHosts
	// FailAny is a level or another label, any one of whose domains may fail. If it is empty, the policy's level and labels
	// apply.
	FailAny string
	// Inactive are the pairs whose guests are deliberately shut off or paused. As in a drill, they lose nothing.
	Inactive []overview.PairStatus
}

// NewHosts are hosts of one size to add in one location.
type NewHosts struct {
	Count    int          `json:"count"`    // number of hosts
	Capacity ft.Resources `json:"capacity"` // the resources that guests may use on each host
	Labels   ft.Labels    `json:"labels"`   // the location of all of them
	// Whether each host is in fault domains of its own. Its labels are then `new-1`, `new-2` and so on instead of `new`.
	Apart bool `json:"apart,omitempty"`
}

// NewPairs are protected guests of one size to add.
type NewPairs struct {
	Count int `json:"count"` // the number of guests requested
	// What each guest needs on its own host, and again on the host of each secondary.
	Demand ft.Resources `json:"demand"`
}

// WhatIfVersion is the version of WhatIf that this program writes.
const WhatIfVersion = 1

// WhatIf is what a cluster would be like after some changes.
type WhatIf struct {
	Version int `json:"version"`
	Hosts   int `json:"hosts"` // number of hosts after the changes
	// Number of moves of the rebalance that is assumed to come first. It also empties the removed hosts.
	Moves int `json:"moves,omitempty"`
	// Homeless are the pairs, and members of groups as GROUP/GUEST, that would have no place after their hosts are
	// removed.
	Homeless []string `json:"homeless,omitempty"`
	// The guests to add, and how many of them fit.
	Added []AddedGuests `json:"added"`
	// How many further guests would fit. Their size is the last one that was added, or else the most common one (the largest,
	// on a tie).
	More AddedGuests `json:"more"`
	// Whether all guests, including the new ones, have a place, and any one fault domain can then fail so that every pair
	// continues and can be protected again.
	NPlusOne bool     `json:"n_plus_one"`
	By       []string `json:"by"`            // the level, and other labels, whose domains fail
	Why      []string `json:"why,omitempty"` // the reasons why the cluster would not be N+1
	// Buy is the smallest number of new hosts that would make the cluster N+1. Left out if none is needed, or if no number
	// would help.
	Buy *NewHosts `json:"buy,omitempty"`
}

// AddedGuests says how many new guests fit.
type AddedGuests struct {
	NewPairs
	// The number of guests that fit, together with their secondaries.
	Fit    int    `json:"fit"`
	Reason string `json:"reason,omitempty"` // what runs out first, and where
}

// Suppose says what a cluster would be like after some changes. New hosts are added first. Then the cluster is rebalanced,
// the guests of removed hosts are placed on the others, and new guests are added.
func Suppose(s ft.Snapshot, o WhatIfOptions) (WhatIf, error) {
	s = s.Sorted()
	var gone []string
	if len(o.Remove) > 0 {
		hosts, err := SelectAll(s, o.Remove)
		if err != nil {
			return WhatIf{}, fmt.Errorf("remove: %w", err)
		}
		for _, h := range hosts {
			gone = append(gone, string(s.Hosts[h].Name))
		}
	}
	o.Remove = gone
	changed, out, err := applyChanges(s, o, false)
	if err != nil {
		return out, err
	}
	size := commonDemand(changed.Pairs)
	if len(o.Add) > 0 {
		size = o.Add[len(o.Add)-1].Demand
	}
	if size != (ft.Resources{}) {
		placed, err := Place(changed, size, PlaceOptions{Copies: placeCopiesMax, Replicas: o.Replicas, AllowedHosts: o.AllowedHosts})
		if err != nil {
			return out, err
		}
		out.More = AddedGuests{NewPairs{placeCopiesMax, size}, len(placed.Places), placed.Reason}
	}
	if !out.NPlusOne {
		out.Buy = hostsToBuy(s, o, out.By)
	}
	return out, nil
}

// applyChanges returns the cluster after the changes, and the result without WhatIf.More and WhatIf.Buy. The hosts to remove
// must be given by name. If verdictOnly is true, only NPlusOne is guaranteed to be set.
func applyChanges(s ft.Snapshot, o WhatIfOptions, verdictOnly bool) (ft.Snapshot, WhatIf, error) {
	out := WhatIf{Version: WhatIfVersion, Added: []AddedGuests{}}
	var err error
	for _, h := range o.Hosts {
		if s, err = withHosts(s, h); err != nil {
			return s, out, err
		}
	}
	out.Hosts = len(s.Hosts) - len(o.Remove)
	if out.Hosts == 0 {
		return s, out, errors.New("no host would be left")
	}
	plan, err := Plan(s, Options{Drain: o.Remove})
	if err != nil {
		return s, out, err
	}
	s, out.Moves = Apply(s, plan), len(plan.Moves)
	if len(o.Remove) > 0 {
		if s, out.Homeless, err = withoutHosts(s, o.Remove); err != nil {
			return s, out, err
		}
	}
	// The failovers of the removed hosts' guests have ignored the reserve, and another rebalance may restore it.
	if len(o.Remove) > 0 && sharesReserve(&s) {
		if plan, err = Plan(s, Options{}); err != nil {
			return s, out, err
		}
		s, out.Moves = Apply(s, plan), out.Moves+len(plan.Moves)
	}
	unplaced := 0 // new guests without a place
	for _, add := range o.Add {
		placed, err := Place(s, add.Demand, PlaceOptions{Copies: add.Count, Replicas: o.Replicas, AllowedHosts: o.AllowedHosts})
		if err != nil {
			return s, out, err
		}
		s = withPairs(s, add.Demand, placed.Places)
		restrictLast(s.Pairs, len(placed.Places), o.AllowedHosts)
		out.Added = append(out.Added, AddedGuests{add, len(placed.Places), placed.Reason})
		unplaced += add.Count - len(placed.Places)
	}
	if verdictOnly && (unplaced > 0 || len(out.Homeless) > 0) {
		return s, out, nil
	}
	level, err := ft.ParseLevel(o.FailAny)
	how := DrillOptions{stopAtFirstFailure: verdictOnly, Status: &overview.Status{Pairs: o.Inactive}}
	// FailAny is not a level, so it is another label or empty.
	if err != nil {
		level, how.Key = ft.LevelUnset, o.FailAny
	}
	survey, err := DrillAll(s, level, how)
	if err != nil {
		return s, out, err
	}
	out.By, out.Why = survey.By, survey.Why
	if len(out.Homeless) > 0 {
		out.Why = append(out.Why, "there is not enough capacity for "+someOf(out.Homeless))
	}
	if unplaced > 0 {
		out.Why = append(out.Why, "there is not enough capacity for "+counted(unplaced, "new guest"))
	}
	out.NPlusOne = len(out.Why) == 0
	return s, out, nil
}

// withoutHosts removes hosts from a snapshot. Guests that are still on them end up as in a drill: the secondaries take over,
// and new secondaries are placed. It also returns the names of the guests that find no place.
func withoutHosts(s ft.Snapshot, names []string) (ft.Snapshot, []string, error) {
	failure, err := Drill(s, names, DrillOptions{})
	if err != nil {
		return s, nil, err
	}
	var homeless []string
	var withoutSecondary []ft.Pair // pairs without a secondary, which can move, too
	s.Hosts = slices.DeleteFunc(withUsed(s).Hosts, func(h ft.Host) bool { return slices.Contains(failure.Hosts, h.Name) })
	hostNamed := func(name ft.HostID) *ft.Host {
		return &s.Hosts[slices.IndexFunc(s.Hosts, func(h ft.Host) bool { return h.Name == name })]
	}
	s.Pairs = slices.Clone(s.Pairs)
	for i := range s.Pairs {
		if p := &s.Pairs[i]; p.Off != nil && slices.Contains(failure.Hosts, p.Off.Host) {
			p.Off = nil
		}
	}
	moved := map[ft.Instance]ft.HostID{} // the new host of each instance of an affected pair
	for _, d := range failure.Pairs {
		p := ft.PairByName(s.Pairs, d.Pair)
		if d.RunsOn == "" || len(d.Keeps)+len(d.NewHosts()) < min(max(1, len(p.Secondaries)), p.Wanted()) {
			homeless = append(homeless, d.Pair)
		}
		if d.Loses == LossPrimary && !secondaryRuns(p) {
			addUsed(&s.Policy, hostNamed(d.RunsOn), p.Demand.Compute())
		}
		if d.Loses == LossOnly {
			withoutSecondary = append(withoutSecondary, *p)
		}
		primary, secondary := p.Primary, p.FirstSecondary()
		p.Primary = nil
		if d.RunsOn != "" {
			p.Primary = &ft.Instance{Domain: p.Name, Host: d.RunsOn}
			moved[ft.Instance{Domain: primary.Domain, Host: primary.Host}] = d.RunsOn
		}
		var all []ft.Instance
		for _, host := range slices.Concat(d.Keeps, d.NewHosts()) {
			all = append(all, ft.Instance{Domain: cmp.Or(secondary, primary).Domain + "-new", Host: host})
		}
		p.Secondaries = all
		if d.NewSecondary != "" && secondary != nil {
			moved[ft.Instance{Domain: secondary.Domain, Host: secondary.Host}] = d.NewSecondary
		}
		for _, host := range d.NewHosts() {
			occupy(&s.Policy, hostNamed(host), p.Demand, secondaryRuns(p))
		}
	}
	s.Pairs = slices.DeleteFunc(s.Pairs, func(p ft.Pair) bool { return slices.Contains(homeless, p.Name) })
	s.Rules = slices.Clone(s.Rules)
	for i := range s.Rules {
		r := &s.Rules[i]
		r.Members = slices.DeleteFunc(slices.Clone(r.Members), func(m string) bool { return slices.Contains(homeless, m) })
	}
	s.Rules = slices.DeleteFunc(s.Rules, func(r ft.Rule) bool { return len(r.Members) == 0 })
	s.Groups = slices.Clone(s.Groups)
	for i := range s.Groups {
		g := &s.Groups[i]
		g.Members = slices.Clone(g.Members)
		for j := range g.Members {
			m := &g.Members[j]
			if slices.Contains(failure.Hosts, m.Host) {
				if m.Pair == "" {
					homeless = append(homeless, s.Groups[i].Key(j))
				}
				m.Host = moved[ft.Instance{Domain: m.Domain, Host: m.Host}]
			}
			if slices.Contains(homeless, m.Pair) {
				m.Pair = ""
			}
		}
	}
	for _, p := range withoutSecondary {
		placed, err := Place(s, p.Demand, PlaceOptions{Separation: p.Separation, SeparateBy: p.SeparateBy, AllowedHosts: p.AllowedHosts})
		if err != nil {
			return s, nil, err
		}
		if len(placed.Places) == 0 {
			continue
		}
		p.Primary = &ft.Instance{Domain: p.Name, Host: placed.Places[0].Primary}
		occupy(&s.Policy, hostNamed(p.Primary.Host), p.Demand, true)
		s.Pairs = append(s.Pairs, p)
		homeless = slices.DeleteFunc(homeless, func(name string) bool { return name == p.Name })
	}
	return s, homeless, nil
}

// withHosts adds new hosts.
func withHosts(s ft.Snapshot, add NewHosts) (ft.Snapshot, error) {
	if add.Count < 1 || add.Count > placeCopiesMax {
		return s, fmt.Errorf("%d new hosts: must be between 1 and %d", add.Count, placeCopiesMax)
	}
	if add.Capacity == (ft.Resources{}) {
		return s, errors.New("the new hosts have no capacity")
	}
	for _, key := range s.Policy.Keys {
		if add.Labels.More.Values(key) == nil {
			return s, fmt.Errorf("the new hosts have no %s label, so nothing could be placed there: add %s=NAME", key, key)
		}
	}
	s.Hosts = slices.Clone(s.Hosts)
	common := commonCapacity(s.Hosts) // for resources that add does not specify
	add.Capacity.DiskGiB, add.Capacity.NICMbps = cmp.Or(add.Capacity.DiskGiB, common.DiskGiB), cmp.Or(add.Capacity.NICMbps, common.NICMbps)
	for i := range add.Count {
		labels := add.Labels
		if add.Apart {
			labels = replaceLabelValue(labels, newDomain, fmt.Sprintf("%s-%d", newDomain, i+1))
		}
		s.Hosts = append(s.Hosts, ft.Host{
			Name: ft.HostID(fmt.Sprintf("new-%d", len(s.Hosts)+1)), Labels: labels, Capacity: add.Capacity, Free: add.Capacity,
		})
	}
	return s, s.Validate()
}

// withPairs adds new guests at the given places.
func withPairs(s ft.Snapshot, demand ft.Resources, places []PlacedPair) ft.Snapshot {
	s = withUsed(s)
	s.Pairs = slices.Clone(s.Pairs)
	at := make(map[ft.HostID]*ft.Host, len(s.Hosts))
	for i := range s.Hosts {
		at[s.Hosts[i].Name] = &s.Hosts[i]
	}
	for _, place := range places {
		name := fmt.Sprintf("new-guest-%d", len(s.Pairs)+1)
		p := ft.Pair{
			Name: name, Demand: demand,
			Primary: &ft.Instance{Domain: name, Host: place.Primary}, Secondaries: []ft.Instance{{Domain: name + "-copy", Host: place.Secondary}},
		}
		if sharesReserve(&s) {
			p.Mechanism = ft.MechanismMirror
		}
		for _, r := range place.Further {
			p.Mechanism = ft.MechanismMirror
			p.Replicas = 1 + len(place.Further)
			p.Secondaries = append(p.Secondaries, ft.Instance{Domain: p.FirstSecondary().Domain, Host: r.Host})
		}
		occupy(&s.Policy, at[place.Primary], demand, true)
		for _, h := range p.Secondaries {
			occupy(&s.Policy, at[h.Host], demand, secondaryRuns(&p))
		}
		s.Pairs = append(s.Pairs, p)
	}
	return s
}

// commonDemand returns the most frequent demand of a pair; of several, the largest. Zero if there are no pairs.
func commonDemand(pairs []ft.Pair) ft.Resources {
	all := make([]ft.Resources, len(pairs))
	for i := range pairs {
		all[i] = pairs[i].Demand
	}
	_, largest := mostFrequent(all)
	return largest
}

// commonCapacity returns the most frequent capacity of a host; of several, the smallest. Zero if there are no hosts.
func commonCapacity(hosts []ft.Host) ft.Resources {
	all := make([]ft.Resources, len(hosts))
	for i := range hosts {
		all[i] = hosts[i].Capacity
	}
	smallest, _ := mostFrequent(all)
	return smallest
}

// mostFrequent returns the smallest and the largest of the sizes that occur most often.
func mostFrequent(all []ft.Resources) (smallest, largest ft.Resources) {
	count, most := map[ft.Resources]int{}, 0
	for _, r := range all {
		count[r]++
		most = max(most, count[r])
	}
	often := slices.DeleteFunc(slices.Clone(all), func(r ft.Resources) bool { return count[r] < most })
	if len(often) == 0 {
		return ft.Resources{}, ft.Resources{}
	}
	return slices.MinFunc(often, bySize), slices.MaxFunc(often, bySize)
}

func bySize(a, b ft.Resources) int {
	return cmp.Or(cmp.Compare(a.MemoryMiB, b.MemoryMiB), cmp.Compare(a.CPU, b.CPU), cmp.Compare(a.DiskGiB, b.DiskGiB),
		cmp.Compare(a.NICMbps, b.NICMbps), cmp.Compare(a.HugeMiB, b.HugeMiB))
}
