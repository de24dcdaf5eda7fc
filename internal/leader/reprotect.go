package leader

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// reprotectEvery is the minimum time between two plans that give pairs new secondaries, so that a plan
// that found no host is not repeated at once.
const reprotectEvery = time.Minute

// reprotect starts a plan for the COLO and mirrored pairs that have lost their secondary or were failed over, if the automatic mode
// or automatic failover is on. In any mode it does so for those whose mirroring was suspended or whose metadata were restored, and
// gives a latched guest the replica back that it has left: a cut of two seconds is enough for that. It ignores maintenance windows and
// the limit on moves per hour, because until then the next failure would take the guest. A pair that has never had a secondary is
// left to its operator.
func (d *decision) reprotect() {
	every := d.state.Settings.Auto.On || d.state.Settings.Failover.Mode == FailoverAuto
	resyncs := d.resyncs()
	if !d.mayPlan() || d.now.Before(d.state.ReprotectNext) {
		return
	}
	var back []string
	if !every {
		back = slices.DeleteFunc(d.withReplicaLeft(), func(name string) bool { return resyncs[name] })
	}
	if !every && len(resyncs)+len(back) == 0 {
		return
	}
	wanted := slices.DeleteFunc(d.unprotected(nil), func(name string) bool { return !every && !resyncs[name] && !slices.Contains(back, name) })
	if len(wanted) == 0 {
		return
	}
	d.state.ReprotectNext = d.now.Add(reprotectEvery)
	o := planner.Options{Protect: planner.ProtectOptions{Only: true, OnlyFormer: back}}
	names := map[string]bool{}
	for _, n := range wanted {
		o.Protect.Pairs, names[n] = append(o.Protect.Pairs, n), true
	}
	plan, err := planner.Plan(d.layout().Snapshot, o)
	if err != nil || len(plan.Moves) == 0 {
		return // ftctl rebalance --dry-run shows why
	}
	d.begin(plan, names, ft.Run{By: AutoBy})
}

// withReplicaLeft returns the mirrored guests that run standalone, wait for no upgrade, and whose last replica is on a host that is heard.
func (d *decision) withReplicaLeft() (pairs []string) {
	for _, c := range d.view.Protected {
		if c.Protection.State != ft.ProtectionUnprotected || d.pairNow(c.Pair).Waits != "" {
			continue
		}
		former := d.pairNow(c.Pair).Former
		if slices.ContainsFunc(d.halves(c.Pair), func(s reportedHalf) bool { return s.host.Host == former && tells(s.host) && s.guest.IsReplica() }) {
			pairs = append(pairs, c.Pair)
		}
	}
	return pairs
}

// resyncs returns the pairs that get a secondary in any mode. One more of them needs not wait for the next
// plan. While a move is open, the view shows its pair with a secondary. If the move fails, the pair must not count
// as one more, or it would be tried again without a pause: so it is remembered until it is protected, or suspended again.
func (d *decision) resyncs() map[string]bool {
	all, known, before := map[string]bool{}, map[string]bool{}, d.state.Resyncs
	for _, c := range d.view.Protected {
		switch p := c.Protection; {
		case c.Resync:
			all[c.Pair], known[c.Pair] = true, true
			if !before[c.Pair] {
				d.state.ReprotectNext = time.Time{}
			}
		case before[c.Pair] && p.State != ft.ProtectionProtected && p.Suspended == nil:
			known[c.Pair] = true
		}
	}
	d.state.Resyncs = known
	return all
}

// unprotected lists the COLO and mirrored pairs that have had a secondary and now have none, among
// those in of; nil: among all.
func (d *decision) unprotected(of map[string]bool) []string {
	t := d.layout()
	out := []string{}
	for p, row := range t.Rows {
		pair := &t.Snapshot.Pairs[p]
		lacks := pair.Mechanism.OneGuest() && row.Placed == ft.PairUnprotected && pair.Suspended == ""
		if !lacks || of != nil && !of[pair.Name] {
			continue
		}
		c := d.view.ProtectedPair(pair.Name)
		_, restoring := d.state.Restoring[pair.Name]
		w := d.state.Ledger.ServeRecord(pair.Name)
		if c != nil && c.Protection.Generation > w.Guest.Began && !restoring && !w.Failing() {
			out = append(out, pair.Name)
		}
	}
	return out
}
