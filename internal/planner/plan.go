// Package planner decides where the secondaries (replicas) of guests go. Plan returns ordered moves that fix the violations in
// a snapshot within its limits, with a reason for each move and for each violation that remains. Explain, Drill, Place and
// Suppose answer related questions with the same model. DESIGN.md describes the algorithms and defines the terms.
//
// Planning is a pure function: the same snapshot gives the same plan, byte for byte. Planning again after a plan has been
// applied gives an empty plan.
package planner

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Options says how to plan. Apart from Approach, the options are for auto and optimal: swap and move fix
// violations of the separation only.
type Options struct {
	// Approach is used instead of the snapshot's policy.approach, which Plan ignores: pass policy.approach if
	// the operator names no approach. The zero value is auto.
	Approach ft.Approach
	// Drain names hosts and fault domains (see Select) to treat as draining, in addition to those that
	// already are.
	Drain []string
	// RepairRules also moves secondaries to repair broken placement rules. Without it a broken rule is only
	// reported, but no move makes a rule worse.
	RepairRules bool
	// DrainOnly plans only for secondaries on draining hosts. Other violations stay as they are; compliant secondaries move
	// only if they must free up capacity.
	DrainOnly bool
	// LevelGain, if positive, also moves secondaries just to even out the load, as long as a move removes at least this share
	// of the unevenness (see measure), such as 0.05. With more than eight hosts, the share refers to the unevenness of eight
	// average hosts.
	LevelGain float64
	// Even, if positive, moves as few secondaries as needed to bring the used share of memory on all hosts within this distance
	// of each other. It is at most 1.
	Even float64
	// Protect says which protected guests without a secondary get one. The approaches swap and move use it only
	// with ProtectOptions.Only, because they fix violations of the separation only.
	Protect ProtectOptions
	// Preferred names the preferred host for a pair's new secondary. If that host cannot take it, or if the pair
	// is not listed, the secondary goes where it leaves the load most even.
	Preferred map[string]ft.HostID
	// Groups names the groups to repair, or is nil for all. Members of other groups move only as secondaries of their pairs. No
	// move makes any group worse, listed or not.
	Groups []string
	// Unprotect names a guest whose protection is to be removed. If it is set, nothing else is planned.
	Unprotect string
	// Relocate moves the replica of one mirrored guest. Nothing else is planned then.
	Relocate *wire.Relocation

	// turn is set only by planSets. If it is nil, guests with several replicas keep all of them in place.
	turn *turn
	// reserves is set together with a projected table, for all worlds that are built from it.
	reserves *reserves
}

// Plan makes a plan for a snapshot. It returns an error that wraps an *ft.SnapshotError if the snapshot is
// invalid, or an error that names an option that makes no sense. A violation that cannot be fixed is not an
// error: it is listed in Unresolved.
func Plan(s ft.Snapshot, o Options) (ft.Plan, error) {
	if err := s.Validate(); err != nil {
		return ft.Plan{}, fmt.Errorf("plan: %w", err)
	}
	plan, err := planSets(s, o, nil)
	if err != nil || o.Relocate != nil {
		return plan, err
	}
	plan, err = withGroups(s, plan, o)
	slices.SortFunc(plan.Unresolved, func(a, b ft.Problem) int { return cmp.Compare(a.Pair, b.Pair) })
	slices.SortFunc(plan.Staying, func(a, b ft.Staying) int { return cmp.Compare(a.Pair, b.Pair) })
	slices.SortFunc(plan.Groups, func(a, b ft.GroupOutcome) int { return cmp.Compare(a.Name, b.Name) })
	return plan, err
}

// planPairs makes a plan that ignores groups and considers one secondary of each pair.
func planPairs(s ft.Snapshot, o Options) (ft.Plan, error) {
	if !(o.LevelGain >= 0 && o.LevelGain <= 1) {
		return ft.Plan{}, fmt.Errorf("level gain %v: must be between 0 and 1", o.LevelGain)
	}
	if !(o.Even >= 0 && o.Even <= 1) {
		return ft.Plan{}, fmt.Errorf("even %v: must be between 0 and 1", o.Even)
	}
	if o.Even > 0 && o.LevelGain > 0 {
		return ft.Plan{}, errors.New("plan: levelling the load and evening out memory would undo each other; choose one")
	}
	if o.DrainOnly {
		o.Protect.Pairs = []string{}
	}
	plan := ft.Plan{Version: ft.PlanVersion, Approach: o.Approach}
	if o.turn == nil { // The plan of a turn is only a part of the plan that gets the fingerprint.
		plan.Snapshot = s.Fingerprint()
	}
	s, err := withDrains(s, o.Drain)
	if err != nil {
		return ft.Plan{}, fmt.Errorf("plan: %w", err)
	}
	table, reserves := searchTable(s.Natural(), usingReserve)
	o.reserves = reserves
	w := newWorld(table, o)
	if o.Unprotect != "" {
		return w.planUnprotect(plan, o)
	}
	if o.Relocate != nil {
		return w.planRelocation(plan, o)
	}
	if err := o.Protect.check(s); err != nil {
		return ft.Plan{}, fmt.Errorf("plan: %w", err)
	}
	plan.Moves, plan.Steps = []ft.Move{}, []ft.PlanStep{}
	if !o.Protect.Only {
		w.planMoves(&plan, o)
	}
	// the new secondaries; nil if the plan adds none
	var added *protection
	if o.Protect.Only || plan.Approach == ft.ApproachOptimal {
		w.setPreferredHosts(o.Preferred)
		added = w.protect(o.Protect)
		plan.Moves = added.moves(plan.Moves)
	}
	estimateCOLOCost(s, plan.Moves)
	afterPlan := w.tableAfter(added)
	plan.Compliance, plan.Matrix = beforeAndAfter(w.table, afterPlan)
	if added != nil {
		last := plan.Matrix.Before
		if n := len(plan.Steps); n > 0 {
			last = plan.Steps[n-1].Matrix
		}
		if step, found := added.step(plan.Moves, last); found {
			plan.Steps = append(plan.Steps, step)
		}
	}
	plan.Unresolved = w.withDisallowedGuests(w.unresolved(plan.Approach, added, afterPlan), o)
	if !o.Protect.Only && !o.DrainOnly {
		plan.Unresolved = w.withShortages(plan.Unresolved, added, plan.Approach)
	}
	plan.ID = planID(plan, o)
	return plan, nil
}

// replansMax limits how often the plan is extended to account for new secondaries; see replanWithNew.
const replansMax = 4

// planMoves plans the moves of existing secondaries.
func (w *world) planMoves(plan *ft.Plan, o Options) {
	table := w.table
	switch o.Approach {
	case ft.ApproachAuto, ft.ApproachOptimal:
		plan.Approach = ft.ApproachOptimal
		g := levelLoad
		if o.Approach == ft.ApproachAuto {
			g, plan.Reason = w.chooseGoal()
		}
		w.optimal(g)
		w.continueRepairs(g, o)
		for range replansMax {
			if !w.replanWithNew(g, o) {
				break
			}
			w.continueRepairs(g, o)
		}
		w.fitReserves(g, o)
		w.levelOutLoad(o)
		plan.MemoryUse = w.evenOutMemory(o)
		plan.Moves = timetable(table, w.hops)
		plan.Steps = steps(table, w.hops, w.hops)
		plan.Staying = w.stayingPrimaries()
	case ft.ApproachSwap, ft.ApproachMove:
		if o.Approach == ft.ApproachSwap {
			w.swap()
		} else {
			w.move()
		}
		hops := fold(table, w.hops)
		plan.Moves = schedule(table, hops)
		plan.Steps = steps(table, w.hops, hops)
	}
}

// planUnprotect returns the plan that removes the protection of the guest in o.Unprotect.
func (w *world) planUnprotect(plan ft.Plan, o Options) (ft.Plan, error) {
	moves, err := w.unprotect(o.Unprotect)
	if err != nil {
		return ft.Plan{}, fmt.Errorf("plan: %w", err)
	}
	plan.Moves = moves
	plan.Steps = []ft.PlanStep{}
	plan.Unresolved = []ft.Problem{}
	plan.Compliance, plan.Matrix = beforeAndAfter(w.table, w.table)
	if len(moves) > 0 {
		p := slices.IndexFunc(w.snap.Pairs, func(p ft.Pair) bool { return p.Name == o.Unprotect })
		row, after := w.table.Rows[p], &plan.Compliance.After
		for _, h := range row.Secondaries() {
			w.table.Count(plan.Matrix.After, row.Primary, h, -1)
		}
		after.Pairs--
		after.Compliant -= boolToInt(row.Status == ft.PairCompliant)
		after.NonCompliant -= boolToInt(row.Status == ft.PairNonCompliant)
		after.Unknown -= boolToInt(row.Status == ft.PairUnknown)
		plan.Steps = []ft.PlanStep{{Moves: []int{1}, Matrix: plan.Matrix.After}}
	}
	plan.ID = planID(plan, o)
	return plan, nil
}

// boolToInt returns 1 for true and 0 for false.
func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// noPair returns the error for an unknown pair.
func noPair(name string) error {
	return &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoPair, Text: fmt.Sprintf("there is no protected guest %q", name)}
}

// check returns an error if an option makes no sense.
func (o ProtectOptions) check(s ft.Snapshot) error {
	for _, name := range o.Pairs {
		p := slices.IndexFunc(s.Pairs, func(p ft.Pair) bool { return p.Name == name })
		if p < 0 {
			return noPair(name)
		}
		if m := s.Pairs[p].Mechanism; !m.IsMirroredOrCOLO() {
			return fmt.Errorf("%s is a %v pair, and a plan can protect only a mirrored guest or a COLO pair", name, m)
		}
	}
	return nil
}

// tableAfter returns the table of the cluster after the plan.
func (w *world) tableAfter(x *protection) *fdmatrix.Table {
	if len(w.hops) == 0 && (x == nil || len(x.newHost) == 0) {
		return w.table
	}
	s := w.snapshot()
	if x != nil {
		for p, h := range x.newHost {
			s.Pairs[p].SetFirstSecondary(ft.Instance{Domain: w.snap.Pairs[p].Primary.Domain, Host: w.snap.Hosts[h].Name})
		}
	}
	return fdmatrix.Build(s)
}

// beforeAndAfter returns the compliance and the matrix, before and after the plan.
func beforeAndAfter(before, then *fdmatrix.Table) (ft.BeforeAfter, ft.PlanMatrix) {
	m := ft.PlanMatrix{Level: before.Snapshot.Policy.Separation, Domains: before.Columns(), Before: before.Cells(), After: then.Cells()}
	return ft.BeforeAfter{Before: before.Compliance(), After: then.Compliance()}, m
}

// planID derives the ID of a plan from its inputs and its moves. The moves are included so that two versions that plan
// differently never use the same ID for different plans. Their reasons are left out, so that those can be reworded.
func planID(plan ft.Plan, o Options) string {
	moves := make([]ft.Move, len(plan.Moves))
	for i, m := range plan.Moves {
		moves[i] = m.Bare()
		moves[i].Reason = ""
	}
	encoded, err := json.Marshal(moves)
	if err != nil {
		panic(fmt.Sprintf("planner: cannot encode moves as JSON: %v", err))
	}
	replicaOnly := o.Relocate != nil && o.Relocate.ReplicaOnly
	sum := sha256.New()
	fmt.Fprintln(sum, plan.Snapshot, o.Approach, o.Drain, o.DrainOnly, o.RepairRules, o.LevelGain, o.Even, o.Protect, o.Unprotect, replicaOnly)
	sum.Write(encoded)
	return "p-" + hex.EncodeToString(sum.Sum(nil)[:6])
}

// Apply returns the snapshot as it is after a plan for it: secondaries on their new hosts, and the free
// resources of the hosts adjusted by their demands.
func Apply(s ft.Snapshot, plan ft.Plan) ft.Snapshot {
	s = withUsed(s)
	s.Pairs = append([]ft.Pair(nil), s.Pairs...)
	hosts, pairs := make(map[ft.HostID]*ft.Host, len(s.Hosts)), make(map[string]*ft.Pair, len(s.Pairs))
	for i := range s.Hosts {
		hosts[s.Hosts[i].Name] = &s.Hosts[i]
	}
	for i := range s.Pairs {
		pairs[s.Pairs[i].Name] = &s.Pairs[i]
	}
	s.Groups = regrouped(s, plan.Moves, hosts)
	for _, m := range plan.Moves {
		if p := pairs[m.Pair]; p != nil { // otherwise it is a member of a group
			applyMove(&s.Policy, p, m, hosts)
		}
	}
	return s
}

// applyMove updates a pair and the free resources of the hosts for one move. A move without a destination removes all
// secondaries.
func applyMove(policy *ft.Policy, p *ft.Pair, m ft.Move, hosts map[ft.HostID]*ft.Host) {
	all := slices.Clone(p.Secondaries)
	i := slices.IndexFunc(all, func(h ft.Instance) bool { return h.Host == m.From })
	for j, instance := range all {
		if h := hosts[instance.Host]; j == i || m.To == "" {
			vacate(policy, h, p.Demand, secondaryRuns(p))
		}
	}
	member := ft.Instance{Domain: m.Domain, Host: m.To, UUID: cmp.Or(p.FirstSecondary(), p.Primary, &ft.Instance{}).UUID}
	switch {
	case m.To == "":
		p.Secondaries = nil
		return
	case m.Kind == ft.KindShrink:
		p.Secondaries = slices.DeleteFunc(all, func(h ft.Instance) bool { return h.Host == m.From })
		return
	case i >= 0:
		all[i] = member
	default:
		all = append(all, member)
	}
	p.Secondaries = all
	p.FirstCopy = p.FirstCopy && len(all) < p.Wanted()
	occupy(policy, hosts[m.To], p.Demand, secondaryRuns(p))
}
