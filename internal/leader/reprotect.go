package leader

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// Reprotection says how the leader gives protected guests their secondaries back ([protect] in ftagent.toml).
type Reprotection struct {
	// Always makes it do so after every event, in every mode. Otherwise see wanted.
	Always bool
	// RebuildAfter is how long a guest waits for the host of its replica, before it gets one elsewhere.
	RebuildAfter time.Duration
}

// reprotect gives a secondary to each guest that has had one or is asked to get one, runs without, and waits for nothing. It ignores
// maintenance windows and the limit on moves per hour, because until then the next failure would take the guest.
func (d *decision) reprotect() {
	var due []string
	repairs := map[string]RepairState{}
	holds := map[bool]string{false: d.reprotectionHeld(false), true: d.reprotectionHeld(true)}
	for i := range d.view.Protected {
		c := &d.view.Protected[i]
		d.closeRequest(c)
		w, keep := d.repair(c)
		if w.Lacks {
			held := holds[d.openRequest(c.Pair).Open()]
			w.Held = held != ""
			if w.Waits, w.Until = d.waitsFor(c.Pair, w, held); w.Waits == "" {
				due = append(due, c.Pair)
			}
		}
		if keep {
			repairs[c.Pair] = w
		}
	}
	d.state.Repairs = repairs
	if len(due) > 0 && !d.begun && !d.acts() {
		d.planSecondaries(due)
	}
}

// standsAlone reports whether a guest runs without a secondary, and one could be made from it. That is not so if its own disk has failed.
func (d *decision) standsAlone(c *ft.PairView) bool {
	p := d.pairNow(c.Pair)
	if p.Secondary != nil || p.Primary == nil || stateOf(d.view, p.Primary.Host) != ft.StateAlive {
		return false
	}
	_, restoring := d.state.Restoring[c.Pair]
	w := d.state.Ledger.ServeRecord(c.Pair)
	return p.Conflict == "" && !restoring && !w.Failing() && !w.Diskless
}

// hadSecondary reports whether a guest has had a secondary since its pair began. The first one takes a request, which says where.
func (d *decision) hadSecondary(c *ft.PairView) bool {
	note := d.state.Ledger.ServeRecord(c.Pair).Guest
	return c.Protection.Generation > max(note.Began, note.Ended)
}

// lacksSecondary reports whether a guest has lost its secondary, and may get another.
func (d *decision) lacksSecondary(c *ft.PairView) bool {
	return d.standsAlone(c) && d.hadSecondary(c) && d.pairNow(c.Pair).Suspended == ""
}

// wanted reports whether it is the leader's business to give a guest its secondary back. If the operators want to do that, it is
// only so in an automatic mode, or if nothing was lost: the replica is still there, or was only left for a while.
func (d *decision) wanted(c *ft.PairView) bool {
	s := d.state.Settings
	if s.Reprotect.Always || s.Auto.On || s.Failover.Mode == FailoverAuto || c.Resync {
		return true
	}
	former := d.pairNow(c.Pair).Former
	there := func(s reportedHalf) bool {
		return s.host.Host == former && tells(s.host) && s.guest.IsReplica() && s.stored() != ft.FormerPrimary
	}
	return slices.ContainsFunc(d.halves(c.Pair), there) && closed(hostByName(d.view, former), former) == ""
}

// formerAway returns the host of a guest's old images if it is away or shuts down, and may come back, or "".
func (d *decision) formerAway(pair string) ft.HostID {
	former := d.pairNow(pair).Former
	if former == "" || !d.state.Settings.Reprotect.Always || d.forgot(former) {
		return ""
	}
	if h := hostByName(d.view, former); h != nil && (h.State == ft.StateAlive && !d.view.Host(former).ShutsDown || h.Draining) {
		return ""
	}
	return former
}

// waitsFor returns what a guest without a secondary waits for, and until when; zero: that is not known. Empty: for nothing.
func (d *decision) waitsFor(pair string, w RepairState, held string) (string, time.Time) {
	rebuild := w.AwaySince.Add(d.state.Settings.Reprotect.RebuildAfter)
	switch {
	case d.inRun(pair):
		return cmp.Or(held, "it gets a secondary in plan "+d.run.Plan.ID), time.Time{}
	case d.awaited(pair) != "" && d.now.Before(rebuild) && !d.openRequest(pair).Open():
		return fmt.Sprintf("it waits for %s until %s, and then gets a replica on another host", d.awaited(pair), d.clock(rebuild)), rebuild
	case held != "":
		return held, time.Time{}
	case d.now.Before(w.Next) && w.NoHost != "":
		return w.NoHost, time.Time{}
	case d.now.Before(w.Next):
		return fmt.Sprintf("%s; the leader tries again at %s", w.Failure, d.clock(w.Next)), w.Next
	}
	return "", time.Time{}
}

// reprotectionHeld returns why no guest gets a secondary now, or "". What an operator has asked for is held only like an operator's plan.
func (d *decision) reprotectionHeld(asked bool) string {
	later := "it is protected again later: "
	if asked {
		later = "it is protected later: "
	}
	older := func(h ft.HostView) bool { return h.Older } // as a voter, it would not know the moves that are added to a run
	switch {
	case d.state.Held != "":
		return later + d.state.Held
	case !asked && d.state.Braking(d.now) != "":
		return later + d.state.Braking(d.now)
	case !asked && d.missesHost():
		return later + "a host does not answer, and is not known to be lost yet"
	case d.run != nil && d.run.Cancel != nil && !d.run.Cancel.Abort:
		return later + "plan " + d.run.Plan.ID + " must end first; ftctl cancel --abort-running ends it"
	case d.run != nil && (d.run.Cancel != nil || slices.ContainsFunc(d.view.Hosts, older)):
		return later + "plan " + d.run.Plan.ID + " must end first"
	}
	return ""
}

// inRun reports whether the running plan still has a move for a pair.
func (d *decision) inRun(pair string) bool {
	if d.unfinished == nil && d.run != nil {
		d.unfinished = map[string]bool{}
		for i, m := range d.run.Plan.Moves {
			d.unfinished[m.Pair] = d.unfinished[m.Pair] || !d.run.Moves[i].Phase.Ended()
		}
	}
	return d.unfinished[pair]
}

// planTerms are what the guests of one plan have in common.
type planTerms struct {
	by      string
	only    ft.HostID
	restart bool
	avoid   []ft.HostID
}

func (d *decision) planTerms(pair string) planTerms {
	r := d.openRequest(pair)
	t := planTerms{by: cmp.Or(r.By, AutoBy), restart: r.Restart && d.now.Sub(r.At) < restartWithin}
	if avoid := d.state.Repairs[pair].Avoid; r.Insist {
		t.only = r.Host
	} else if len(avoid) > 0 {
		t.avoid = avoid
	}
	return t
}

// planSecondaries plans for the first of some guests, and those with the same terms. The others follow in the next Step. If a
// plan is running, the moves join it, because it may last for hours.
func (d *decision) planSecondaries(due []string) {
	t, s := d.planTerms(due[0]), d.roomLeft()
	due = slices.DeleteFunc(due, func(pair string) bool { return !reflect.DeepEqual(d.planTerms(pair), t) })
	if t.avoid != nil {
		s = d.state.Avoiding(s, due[0])
	}
	o := planner.Options{Protect: planner.ProtectOptions{Only: true, Pairs: due, Host: t.only, Restart: t.restart}, Preferred: map[string]ft.HostID{}}
	wanted, why, planned := map[string]bool{}, map[string]string{}, map[string]bool{}
	for _, pair := range due {
		if wanted[pair] = true; d.openRequest(pair).Host != "" {
			o.Preferred[pair] = d.openRequest(pair).Host
		}
	}
	plan, err := planner.Plan(s, o)
	for i := range plan.Moves {
		plan.Moves[i].Auto, planned[plan.Moves[i].Pair] = true, true
	}
	for _, u := range plan.Unresolved {
		if why[u.Pair] = u.Reason; wanted[u.Pair] && !planned[u.Pair] {
			d.unplaced(u, t.avoid)
		}
	}
	for _, pair := range due {
		if !planned[pair] {
			d.state.Repairs[pair] = d.state.Repairs[pair].withoutHost(d.now, cmp.Or(why[pair], "no host can take its secondary"))
		}
	}
	if err == nil && len(plan.Moves) > 0 {
		d.begin(plan, wanted, ft.Run{By: t.by})
	}
}

// roomLeft returns the snapshot without the room that the running plan will take.
func (d *decision) roomLeft() ft.Snapshot {
	taken := map[ft.HostID]ft.Resources{}
	for i := 0; d.run != nil && i < len(d.run.Moves); i++ {
		m := d.run.Plan.Moves[i]
		p, to := d.pairOfRun(m.Pair), d.view.Host(m.To)
		if !d.run.Moves[i].Phase.Ended() && p != nil && to != nil && !holds(to, uuidOfPair(p)) {
			taken[m.To] = taken[m.To].Add(p.Demand)
		}
	}
	s := d.view.Snapshot
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.Free = h.Free.Sub(taken[h.Name]).Clamp(h.Capacity)
	}
	return s
}

// unprotected lists those of some pairs that lack a secondary.
func (d *decision) unprotected(of map[string]bool) []string {
	out := []string{}
	for i := range d.view.Protected {
		if c := &d.view.Protected[i]; of[c.Pair] && d.lacksSecondary(c) {
			out = append(out, c.Pair)
		}
	}
	return out
}
