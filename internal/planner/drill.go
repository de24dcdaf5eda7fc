package planner

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reserve"
)

// A drill (ftctl drill) predicts what the failure of some fault domains would do, without touching the cluster. It marks their
// hosts as down in a model of the cluster (see scene), lets secondaries take over from lost primaries, and then looks for hosts
// for new secondaries. A pair is a protected guest with its primary and its secondary (replica). Pairs (p) and hosts (h) are
// indices into the snapshot, and -1 stands for no host.

// DrillVersion is the version of DrillResult and Survey that this program writes.
const DrillVersion = 1

// DefaultBandwidthMiBs is the assumed throughput when copying one guest, in MiB/s.
const DefaultBandwidthMiBs = 1024

// DrillOptions are the assumptions of a drill.
type DrillOptions struct {
	// BandwidthMiBs is the throughput of one copy, in MiB/s. If it is 0, the policy's value applies, or else
	// DefaultBandwidthMiBs.
	BandwidthMiBs int64
	// Key makes DrillAll use the domains of this label, such as power, instead of a level.
	Key string
	// Status is the leader's assessment of the guests. If it is nil, only the placement of the instances counts, and the result
	// has no Outage.
	Status *overview.Status
	// stopAtFirstFailure makes DrillAll stop at the first loss that the cluster does not survive, for callers that need only
	// Survey.NPlusOne.
	stopAtFirstFailure bool
	// checksMax replaces surveyChecksMax in tests.
	checksMax int
}

// Loss says what a pair loses in a failure.
type Loss uint8

// The losses.
const (
	LossPrimary   Loss = iota // the secondary takes over
	LossSecondary             // the primary keeps running, unprotected unless it has another replica
	LossBoth                  // the service is down
	LossOnly                  // the service is down: the pair had no secondary that could take over
	LossUnclear               // the pair was in conflict, or its primary was not seen
	LossInactive              // nothing is lost: the guest is deliberately shut off or paused, and is not failed over
	LossData                  // the guest is shut off, and no current copy of its disks is left
	LossCapacity              // the service is down: no host with a surviving replica has the memory to start the guest
)

func (l Loss) String() string {
	return [...]string{"primary", "secondary", "both", "only-half", "unclear", "inactive", "data", "no-capacity"}[l]
}

// MarshalText returns the same text as String.
func (l Loss) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// DrillResult is what would happen if fault domains failed, all at once.
type DrillResult struct {
	Version int         `json:"version"`
	Domains []string    `json:"domains"` // the fault domains that fail, such as rack=fd2
	Hosts   []ft.HostID `json:"hosts"`   // the hosts in the failing fault domains
	// Unsure are hosts with instances of pairs that may also fail, because a missing label leaves their fault domain unknown.
	Unsure  []ft.HostID  `json:"unsure,omitempty"`
	Summary DrillSummary `json:"summary"` // the number of pairs with each kind of loss
	Pairs   []DrillPair  `json:"pairs"`   // the pairs that lose something, by name
	Missing ft.Resources `json:"missing"` // the sum of MissingOn
	// The additional capacity that hosts would need so that the remaining pairs can be protected again. Pairs that more
	// capacity would not help are not included.
	MissingOn []HostCapacity `json:"missing_on,omitempty"`
	Assumed   string         `json:"assumed"` // the assumptions behind the times
	// Groups are the groups that lose members and have fewer left than they require.
	Groups []DrillGroup `json:"groups,omitempty"`
	// Outage is what happens to the guests that run on the failing hosts, until they have new secondaries.
	Outage *overview.Outage `json:"outage,omitempty"`
	// The unprotected guests on the failing hosts that are shut off, in a drill of named fault domains. Left out if there are
	// none.
	Stopped []string `json:"stopped_unprotected,omitempty"`
	// The order in which the mirrored guests of the failing hosts restart. Left out if none of them has a priority or starts
	// after another guest.
	Starts []overview.GuestStart `json:"starts,omitempty"`
	// A loss of two hosts or fault domains that the replicas of a guest would survive, but the voters would not. Left out if
	// there is none.
	VoterRisk string `json:"voter_risk,omitempty"`
}

// DrillGroup is a group of which too few members are left.
type DrillGroup struct {
	Group  string `json:"group"`  // the group's name
	Takes  int    `json:"takes"`  // the number of members that are lost
	Leaves int    `json:"leaves"` // the number of members that keep running
	Keep   int    `json:"keep"`   // the number of members that must keep running
}

// brokenGroups returns the groups that have too few running members after the failure.
func (d *drill) brokenGroups(failed []int) (out []DrillGroup) {
	c := d.scene
	var hit []int
	for _, h := range slices.Concat(failed, d.dead) {
		hit = append(hit, d.groupsAt[h]...)
	}
	slices.Sort(hit)
	for _, g := range slices.Compact(hit) {
		group := &c.table.Snapshot.Groups[g]
		x := DrillGroup{Group: group.Name, Keep: group.Keep}
		for _, h := range d.memberHosts[g] {
			switch {
			// The member was not running before the failure.
			case h < 0:
			case c.down[h]:
				x.Takes++
			default:
				x.Leaves++
			}
		}
		if x.Takes > 0 && x.Leaves < x.Keep {
			out = append(out, x)
		}
	}
	slices.SortFunc(out, func(a, b DrillGroup) int { return cmp.Compare(a.Group, b.Group) })
	return out
}

// OK reports whether the cluster certainly survives the failure: no service is lost, no host exceeds its vCPUs, every pair
// can be protected again, and enough members of each group keep running.
func (d *DrillResult) OK() bool {
	return len(d.Unsure)+len(d.Groups) == 0 && d.Summary.Lost+d.Summary.DataLost+d.Summary.NotProtected+d.Summary.Unclear+d.Summary.OverCPU+d.Stranded() == 0
}

// Stranded returns how many guests stay down or paused only because no majority of voters is left.
func (d *DrillResult) Stranded() int {
	if o := d.Outage; o != nil && o.NoMajority {
		return o.StartAgain + o.Continue + o.Promote + o.Paused
	}
	return 0
}

// DrillSummary counts pairs.
type DrillSummary struct {
	Pairs         int `json:"pairs"`          // all pairs of the cluster
	Unharmed      int `json:"unharmed"`       // pairs that lose nothing
	LosePrimary   int `json:"lose_primary"`   // pairs whose secondary takes over
	LoseSecondary int `json:"lose_secondary"` // pairs whose primary keeps running
	// Pairs that no longer run anywhere, because both instances failed, the only one did, or there is no capacity to start them.
	Lost            int `json:"lost"`
	LostUnprotected int `json:"lost_unprotected"` // lost pairs that had only one instance
	Unclear         int `json:"unclear"`          // pairs in conflict, or whose primary was not found on any host
	// Pairs that keep running, and either keep a replica in another fault domain or have a host for a new secondary.
	ProtectedAgain  int     `json:"protected_again"`
	NotProtected    int     `json:"not_protected"`     // pairs that keep running but cannot be protected again
	ProtectedAgainS float64 `json:"protected_again_s"` // seconds until the last new secondary is complete
	// Pairs with an instance on the failing hosts whose guests are deliberately shut off or paused. Left out if there are none.
	Inactive int `json:"inactive,omitempty"`
	// Mirrored guests that are shut off and lose every current copy of their disks. Left out if there are none.
	DataLost int `json:"data_lost,omitempty"`
	// Guests among `protected_again` that end up with fewer replicas than requested. Left out if there are none.
	Fewer int `json:"fewer_replicas,omitempty"`
	// Lost pairs that have a surviving replica, whose host does not have the memory to start them. Left out if there are none.
	LostCapacity int `json:"lost_no_capacity,omitempty"`
	// Guests that start although their new host then has more vCPUs in use than it allows. Left out if there are none.
	OverCPU int `json:"over_cpu,omitempty"`
	// Guests that would be degraded afterwards, because the hosts of their replicas could not start them after another failure.
	// Left out if there are none.
	ShortOfReserve int `json:"short_of_reserve,omitempty"`
}

// DrillPair is what happens to one pair in a drill.
type DrillPair struct {
	Pair string `json:"pair"` // the pair's name
	// `primary`, `secondary`, `both`, `only-half` (no other instance could take over), `unclear`, `inactive` (the guest is
	// deliberately shut off or paused), `data` (the guest is shut off, and no current copy is left), or `no-capacity` (no host
	// with a surviving replica can start the guest).
	Loses Loss `json:"loses"`
	// RunsOn is the host on which the guest runs afterwards. Left out if it runs nowhere or the outcome is unclear.
	RunsOn          ft.HostID `json:"runs_on,omitempty"`
	NewSecondary    ft.HostID `json:"new_secondary,omitempty"`     // a host for a new secondary; left out if none was found
	ProtectedAfterS float64   `json:"protected_after_s,omitempty"` // seconds from the failure until the new secondary is complete
	Why             string    `json:"why,omitempty"`               // why the guest cannot start, or gets no new secondary
	// The hosts of the surviving replicas of a guest that has several. Left out if there are none.
	Keeps []ft.HostID `json:"keeps,omitempty"`
	// Hosts for additional new replicas, which are created after the first. Left out if there are none.
	NewOthers []ft.HostID `json:"new_others,omitempty"`
}

// Drill simulates the simultaneous failure of the fault domains that the selectors name (see Select). If a primary is lost, its
// secondary takes over, by priority and only if its host has the capacity. Pairs that keep running get new secondaries, which are placed together and
// respect capacity, separation and rules. No other guest is moved. Hosts that are already dead count as failed.
func Drill(s ft.Snapshot, selectors []string, o DrillOptions) (DrillResult, error) {
	if err := s.Validate(); err != nil {
		return DrillResult{}, fmt.Errorf("drill: %w", err)
	}
	if len(selectors) == 0 {
		return DrillResult{}, errors.New("drill: no fault domain was specified")
	}
	d, err := newDrill(s, o)
	if err != nil {
		return DrillResult{}, err
	}
	hosts, err := SelectAll(d.scene.table.Snapshot, selectors)
	if err != nil {
		return DrillResult{}, fmt.Errorf("drill: %w", err)
	}
	var unsure []ft.HostID
	for _, selector := range selectors {
		knownHost := hosts[0] // for a label that is not a level, any host will do
		if some, err := Select(d.scene.table.Snapshot, selector); err == nil {
			knownHost = some[0]
		}
		unsure = append(unsure, d.uncertainHosts(selector, knownHost)...)
	}
	out := d.run(selectors, hosts)
	slices.Sort(unsure)
	out.Unsure = slices.DeleteFunc(slices.Compact(unsure), func(h ft.HostID) bool { return slices.Contains(out.Hosts, h) })
	if o.Status != nil {
		out.Starts = o.Status.StartsAfterLossOf(out.Hosts)
		out.VoterRisk = o.Status.VoterRisk(o.Status.Pairs...)
		out.Stopped = stoppedUnprotected(o.Status, out.Hosts)
		applyShortages([]*DrillResult{&out}, o.Status)
	}
	return out, nil
}

// uncertainHosts returns the hosts with instances that may belong to the selected fault domain, but whose labels do not show
// whether they do. knownHost is a host that is known to belong to the domain.
func (d *drill) uncertainHosts(selector string, knownHost int) (out []ft.HostID) {
	by, _, isDomain := strings.Cut(selector, "=")
	if !isDomain {
		return nil
	}
	hosts := d.scene.table.Snapshot.Hosts
	level, err := ft.ParseLevel(by)
	for _, h := range d.unlabelledHosts(by, d.missingLabel(knownHost, by) != "") {
		unknown := d.missingLabel(h, by) != ""
		if err == nil {
			unknown = d.scene.table.Layer(level).Compare(knownHost, h) == ft.StandingUnknown
		}
		if unknown {
			out = append(out, hosts[h].Name)
		}
	}
	slices.Sort(out)
	return out
}

// unlabelledHosts returns the hosts that have instances and are missing a label for the level or key by. If all is true, it returns
// every host that has instances.
func (d *drill) unlabelledHosts(by string, all bool) []int {
	hosts, known := d.unlabelled[by]
	if known && !all {
		return hosts
	}
	hosts = nil
	for h := range d.pairsOn {
		if len(d.pairsOn[h]) > 0 && (all || d.missingLabel(h, by) != "") {
			hosts = append(hosts, h)
		}
	}
	if !all {
		d.unlabelled[by] = hosts
	}
	return hosts
}

// drill runs several drills on one scene. Each drill leaves the scene as it found it.
type drill struct {
	scene       *scene
	starts      *reserves // the capacity for starting guests; the scene's reserves if it has any
	undo        []func()  // restores starts after a drill, in reverse order
	bandwidth   int64
	assessed    map[string]*overview.PairStatus // by pair name: the leader's assessment
	copies      map[int][]int                   // per pair whose guest is shut off: the hosts with its current data
	pairsOn     [][]int                         // per host: the pairs with an instance on it
	memberHosts [][]int                         // per group: the host of each member, or -1 if it is not running
	groupsAt    map[int][]int                   // per host: the groups with a member on it
	dead        []int                           // the hosts that are down before any drill
	unlabelled  map[string][]int                // cache of unlabelledHosts
	size        []float64                       // per pair: the largest share of all hosts' capacity that it needs of a resource
}

func newDrill(s ft.Snapshot, o DrillOptions) (*drill, error) {
	if o.BandwidthMiBs < 0 {
		return nil, fmt.Errorf("bandwidth %d MiB/s: must be greater than 0", o.BandwidthMiBs)
	}
	t, starts := searchTable(s.Natural(), usingReserve)
	scene := newScene(t, starts)
	if starts == nil {
		starts = newReserves(reserve.Of(t.Snapshot), t.Snapshot.Pairs, t)
	}
	d := &drill{scene: scene, starts: starts, bandwidth: cmp.Or(o.BandwidthMiBs, s.Policy.BandwidthMiB, DefaultBandwidthMiBs), pairsOn: make([][]int, len(t.Snapshot.Hosts)), size: make([]float64, len(t.Rows))}
	d.groupsAt = map[int][]int{}
	d.unlabelled = map[string][]int{}
	d.assessed = cmp.Or(o.Status, &overview.Status{}).PairsByName()
	for h, down := range d.scene.down {
		if down {
			d.dead = append(d.dead, h)
		}
	}
	if len(t.Snapshot.Groups) > 0 {
		judge := fdmatrix.NewGroups(t)
		for g := range t.Snapshot.Groups {
			d.memberHosts = append(d.memberHosts, judge.MemberHosts(&t.Snapshot.Groups[g]))
			for _, h := range d.memberHosts[g] {
				d.groupsAt[h] = append(d.groupsAt[h], g)
			}
		}
	}
	var total amounts
	for h := range t.Snapshot.Hosts {
		capacity := amountsOf(t.Snapshot.Hosts[h].Capacity)
		total.add(&capacity)
	}
	for p, row := range t.Rows {
		for r, v := range amountsOf(starts.pairs[p].Demand) {
			if total[r] > 0 {
				d.size[p] = max(d.size[p], float64(v)/float64(total[r]))
			}
		}
		if row.Primary >= 0 {
			d.pairsOn[row.Primary] = append(d.pairsOn[row.Primary], p)
		}
		for _, h := range except(row.Secondaries(), row.Primary) {
			d.pairsOn[h] = append(d.pairsOn[h], p)
		}
	}
	d.addCopies(cmp.Or(o.Status, &overview.Status{}).Guests)
	return d, nil
}

// run simulates the failure of hosts, then restores the scene.
func (d *drill) run(names []string, hosts []int) DrillResult {
	c := d.scene
	out := DrillResult{
		Version: DrillVersion, Domains: names, Hosts: []ft.HostID{}, Pairs: []DrillPair{},
		Assumed: fmt.Sprintf("copying starts immediately at %v/s per copy, with as many in parallel as the migration limits allow", ft.MiB(d.bandwidth)),
	}
	var pairs []int
	for _, h := range hosts {
		c.down[h] = true
		out.Hosts = append(out.Hosts, c.table.Snapshot.Hosts[h].Name)
		pairs = append(pairs, d.pairsOn[h]...)
	}
	slices.Sort(pairs)
	pairs = slices.Compact(pairs)
	var surviving []int // pairs that keep running
	lineOf := make(map[int]int, len(pairs))
	for _, p := range d.inStartOrder(pairs) {
		line := DrillPair{Pair: c.table.Snapshot.Pairs[p].Name}
		line.Loses, line.Why = d.failInstances(p)
		out.Summary.count(line.Loses)
		if line.Loses == LossPrimary && !d.missingToStart(p, c.primaryHost[p]).IsZero() {
			out.Summary.OverCPU++
		}
		if from := c.table.Rows[p].Primary; from >= 0 && c.down[from] {
			d.countFailover(p, c.primaryHost[p], c.others[p])
		}
		// After LossPrimary and LossSecondary, the guest still runs.
		if line.Loses <= LossSecondary {
			line.RunsOn = c.table.Snapshot.Hosts[c.primaryHost[p]].Name
			surviving = append(surviving, p)
			for _, h := range c.others[p] {
				line.Keeps = append(line.Keeps, c.table.Snapshot.Hosts[h].Name)
			}
		}
		lineOf[p] = len(out.Pairs)
		out.Pairs = append(out.Pairs, line)
	}
	slices.Sort(surviving)
	d.restoreProtection(surviving, func(p int) *DrillPair { return &out.Pairs[lineOf[p]] }, &out)
	out.Groups = d.brokenGroups(hosts)
	out.Summary.Pairs = len(c.table.Rows)
	out.Summary.Unharmed = len(c.table.Rows) - len(pairs)
	// Restore the scene for the next drill.
	for _, p := range pairs {
		if c.primaryHost[p] >= 0 && c.primaryHost[p] != c.table.Rows[p].Primary {
			c.take(c.primaryHost[p], d.cacheLoad(p))
		}
		c.primaryHost[p] = c.table.Rows[p].Primary
		c.secondaryHost[p] = c.table.Rows[p].Secondary
		c.others[p] = c.table.Rows[p].Others
	}
	for _, undo := range slices.Backward(d.undo) {
		undo()
	}
	d.undo = nil
	for _, h := range hosts {
		_, c.down[h] = slices.BinarySearch(d.dead, h)
	}
	slices.Sort(out.Hosts)
	slices.SortFunc(out.Pairs, func(a, b DrillPair) int { return cmp.Compare(a.Pair, b.Pair) })
	return out
}

// cacheLoad returns the memory that the secondary of a COLO pair frees when it takes over.
func (d *drill) cacheLoad(p int) *load {
	x := loadOf(ft.Resources{MemoryMiB: d.scene.table.Snapshot.Pairs[p].CacheMiB})
	return &x
}

// failInstances removes the instances of a pair that are on failed hosts, and returns what the pair loses. why is set for
// LossCapacity. A promoted secondary keeps its resources in the scene, except for its cache.
func (d *drill) failInstances(p int) (loss Loss, why string) {
	c := d.scene
	survives := func(h int) bool { return h >= 0 && !c.down[h] }
	prim, replicas := c.primaryHost[p], allowedFirst(c.table, p, c.table.Rows[p].Secondaries())
	status := d.assessed[c.table.Snapshot.Pairs[p].Name]
	// A dead host no longer reports the state of its guest's replicas, so they are all assumed to be usable.
	died := status != nil && status.Stopped == overview.ServiceDown && status.Lost == overview.LostPrimary
	if status != nil && !died {
		// Replicas that could not take over do not count.
		replicas = slices.DeleteFunc(replicas, func(h int) bool {
			return survives(h) && (status.FailureImpact(true) == overview.ImpactLost || status.Lags(c.world.snap.Hosts[h].Name))
		})
	}
	survivors := slices.DeleteFunc(slices.Clone(replicas), func(h int) bool { return !survives(h) })
	c.secondaryHost[p], c.others[p] = -1, nil
	switch {
	case len(d.copies[p]) > 0 && !slices.ContainsFunc(d.copies[p], survives):
		c.primaryHost[p] = -1
		return LossData, ""
	case status != nil && status.Stopped.Rests():
		c.primaryHost[p] = -1
		return LossInactive, ""
	case c.table.Rows[p].Placed == ft.PairConflict || prim < 0:
		c.primaryHost[p] = -1
		return LossUnclear, ""
	case survives(prim):
		c.others[p] = survivors
		return LossSecondary, ""
	case len(survivors) > 0:
		to := d.hostToStartOn(p, survivors)
		c.primaryHost[p] = to
		if to < 0 {
			return LossCapacity, d.whyNotStarted(p, survivors[0])
		}
		c.others[p] = except(survivors, to)
		c.give(to, d.cacheLoad(p))
		return LossPrimary, ""
	}
	c.primaryHost[p] = -1
	if len(replicas) == 0 {
		return LossOnly, ""
	}
	return LossBoth, ""
}

func (s *DrillSummary) count(l Loss) {
	switch l {
	case LossPrimary:
		s.LosePrimary++
	case LossSecondary:
		s.LoseSecondary++
	case LossBoth:
		s.Lost++
	case LossOnly:
		s.Lost++
		s.LostUnprotected++
	case LossCapacity:
		s.Lost++
		s.LostCapacity++
	case LossUnclear:
		s.Unclear++
	case LossData:
		s.DataLost++
	case LossInactive:
		s.Inactive++
	}
}

// whyUnprotected says why a pair that keeps running got no new secondary. The result has no Host.
func (d *drill) whyUnprotected(p int) SecondaryHost {
	c := d.scene
	constraints := c.constraints(p)
	left := func(h int) ft.Resources { return c.capacityFor(p, h) }
	nearest := nearestOf(len(c.free), c.needOf(p), func(h int) bool { return c.suits(p, h) }, left)
	level := c.table.Rows[p].Level
	at := c.table.Layer(level).Name(c.primaryHost[p])
	switch lacks := d.missingLabel(c.primaryHost[p], level.String()); {
	case lacks != "":
		return SecondaryHost{Why: fmt.Sprintf("the host that it runs on has no %s label", lacks)}
	case nearest >= 0 && c.needOf(p).Fits(left(nearest)):
		_, why := c.obstacle(p, nearest, constraints)
		return SecondaryHost{Why: fmt.Sprintf("%s has enough capacity, but it %s", c.table.Snapshot.Hosts[nearest].Name, why)}
	case nearest >= 0:
		_, why := c.obstacle(p, nearest, constraints)
		common := fmt.Sprintf("no host outside %v %s has enough capacity left", level, at)
		own := fmt.Sprintf("nearest is %s (%s)", c.table.Snapshot.Hosts[nearest].Name, why)
		return SecondaryHost{Why: common + "; " + own, Common: common, Own: own}
	}
	if cannot, _ := explainUnableHost(c.table, p, c.primaryHost[p]); cannot != "" {
		return SecondaryHost{Why: cannot}
	}
	return SecondaryHost{Why: fmt.Sprintf("no open host is left outside %v %s", level, at)}
}
