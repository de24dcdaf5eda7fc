package plans

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// An operator drains a host to have all secondaries moved off it, for example before maintenance. The drain is stored in the
// cluster state, and this file makes the leader plan the moves until the host is empty, even if the automatic mode is off.

const (
	// drainDelay is how long the leader waits after an operator has drained a host, so that the operator can apply a plan
	// first.
	drainDelay = 4 * time.Second
	// drainRetryInterval is how often the leader retries hosts that no plan could empty, because capacity may have become free.
	drainRetryInterval = time.Minute
	// drainCooldown is how long a secondary is left alone after a failed move.
	drainCooldown = 10 * time.Minute
)

// DrainHosts starts a plan that moves the secondaries off all hosts that operators are draining. A drain thus continues after other
// plans, after a change of leader, and as soon as there is capacity. After a cancelled plan, it does nothing until an operator
// applies another plan or drains another host.
func (pl *Planner) DrainHosts() {
	if !pl.MayPlan() || pl.Now.Before(pl.State.EmptyNext) || pl.State.Ledger.Run.HoldsDrains(pl.State.Ledger.Controls) {
		return
	}
	targets, by := pl.drainTargets()
	if len(targets) == 0 {
		return
	}
	leaving, groups := pl.PairsToDrain(), pl.groupsToDrain()
	if len(leaving)+len(groups) == 0 {
		return
	}
	pl.State.EmptyNext = pl.Now.Add(drainRetryInterval)
	snapshot, wanted := pl.PinnedSnapshot(leaving, nil)
	plan, err := planner.Plan(snapshot, pl.planOptions(groups))
	if err != nil || len(plan.Moves) == 0 {
		return // ftctl explain shows why
	}
	pl.BeginRun(plan, wanted, ft.Run{By: by, Drain: targets})
}

// planOptions returns the planner's options for an automatic plan that includes the given groups. It uses the policy's
// approach, except while something must leave a drained host. It then uses auto, because the swap and move approaches do not
// support drains.
func (pl *Planner) planOptions(groups []string) planner.Options {
	o := planner.Options{Approach: pl.View.Snapshot.Policy.Approach, Groups: groups}
	o.Protect.Pairs = []string{} // an empty list creates no new secondaries; reprotect does that, without any limit on moves
	if len(pl.PairsToDrain())+len(pl.groupsToDrain()) > 0 {
		o.Approach = ft.ApproachAuto
	}
	return o
}

// drainTargets returns what is being drained, and the names of the operators who requested it. It returns nothing until each
// operator has had time to apply a plan.
func (pl *Planner) drainTargets() (targets []string, by string) {
	var who []string
	for _, s := range pl.State.Ledger.Controls.Drains {
		if pl.Ago(s.At) < drainDelay {
			return nil, ""
		}
		targets = append(targets, s.Target)
		if s.By != "" && !slices.Contains(who, s.By) {
			who = append(who, s.By)
		}
	}
	return targets, cmp.Or(strings.Join(who, ", "), "drain")
}

// PairsToDrain lists the pairs whose secondaries are still on hosts that are being drained, except those
// with a recent failed move.
func (pl *Planner) PairsToDrain() []string {
	failed := map[string]bool{}
	if r := pl.State.Ledger.Run; r != nil && r.Cancel == nil && pl.Ago(r.Ended) < drainCooldown {
		for i, m := range r.Plan.Moves {
			failed[m.Pair] = failed[m.Pair] || r.Moves[i].Phase == ft.MoveFailed
		}
	}
	table := pl.PlacementTable()
	var out []string
	drained := hostsWhere(table.Snapshot, func(h *ft.Host) bool { return pl.State.Ledger.Controls.Draining(h.Name, h.Labels) })
	for i := range table.Snapshot.Pairs {
		if p := &table.Snapshot.Pairs[i]; hasSecondaryAmong(p, drained) && !failed[p.Name] && !p.Pinned {
			out = append(out, p.Name)
		}
	}
	return out
}

// hostsWhere returns the hosts of a snapshot that meet a condition.
func hostsWhere(snapshot ft.Snapshot, matches func(*ft.Host) bool) map[ft.HostID]bool {
	hosts := map[ft.HostID]bool{}
	for i := range snapshot.Hosts {
		if matches(&snapshot.Hosts[i]) {
			hosts[snapshot.Hosts[i].Name] = true
		}
	}
	return hosts
}

func isDraining(h *ft.Host) bool { return h.Draining }

// hasSecondaryAmong reports whether a pair has a secondary on any of the given hosts.
func hasSecondaryAmong(p *ft.Pair, hosts map[ft.HostID]bool) bool {
	return slices.ContainsFunc(p.Secondaries, func(h ft.Instance) bool { return hosts[h.Host] })
}
