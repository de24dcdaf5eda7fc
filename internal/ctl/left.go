package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// drained says for drained hosts whether they may be switched off. All commands use it, so that they agree.
type drained struct {
	pairs   []ft.PairLine     // by name
	members []ft.PairLine     // running members of groups that are in no pair, as secondaries
	stays   map[string]string // by pair: why its secondary is still there
	in      *ft.Status
}

// drainedOf finds out why secondaries are still on drained hosts. It leaves out what it cannot find out.
func (a *app) drainedOf(ctx context.Context, s *ft.Status) drained {
	d := drained{pairs: byPair(s.Pairs), members: single(s.Groups), stays: map[string]string{}, in: s}
	leaves := map[ft.HostID]bool{}
	for _, h := range s.Hosts {
		leaves[h.Name] = h.Draining && h.State == ft.StateAlive
	}
	var left []string
	for _, p := range slices.Concat(s.Pairs, d.members) {
		if p.Secondary != nil && leaves[p.Secondary.Host] {
			left = append(left, p.Name)
		}
	}
	if len(left) == 0 {
		return d
	}
	failed, run := a.moving(ctx, s, d.stays)
	if !slices.ContainsFunc(left, func(pair string) bool { return d.stays[pair] == "" }) {
		return d
	}
	now, err := a.now(ctx)
	if err != nil {
		return d
	}
	plan, err := planner.Plan(now, planner.Options{Approach: ft.ApproachAuto, DrainOnly: true})
	if err != nil {
		return d
	}
	why := map[string]string{}
	for _, u := range plan.Unresolved {
		why[u.Pair] = cmp.Or(u.Obstacle, u.Reason)
	}
	for _, m := range d.members {
		if !slices.ContainsFunc(plan.Moves, func(o ft.Move) bool { return o.Pair == m.Name }) {
			why[m.Name] = cmp.Or(m.Reason, "no host can take it ("+lookAt(m.Name)+")")
		}
	}
	for _, pair := range left {
		switch {
		case d.stays[pair] != "":
		case why[pair] != "":
			d.stays[pair] = why[pair]
		case failed[pair] != "":
			d.stays[pair] = "the move has failed, and is tried again: " + failed[pair]
		default:
			d.stays[pair] = waits(s, run)
		}
	}
	return d
}

// moving notes which secondaries the running plan still has to move. It returns those that this plan, or the last one,
// could not move, with the reasons, and the plan.
func (a *app) moving(ctx context.Context, s *ft.Status, stays map[string]string) (failed map[string]string, run *ft.Run) {
	c := a.online()
	if s.Run == nil || c == nil {
		return nil, nil
	}
	v, err := c.Run(ctx, currentRun)
	if err != nil || len(v.Run.Moves) != len(v.Run.Plan.Moves) {
		return nil, nil
	}
	failed = map[string]string{}
	for i, m := range v.Run.Plan.Moves {
		switch r := v.Run.Moves[i]; {
		case r.Phase == ft.MoveFailed:
			failed[m.Pair] = r.Detail
		case v.Run.Outcome == ft.RunRunning && !r.Phase.Ended():
			stays[m.Pair] = fmt.Sprintf("leaving now (plan %s)", v.Run.Plan.ID)
		}
	}
	return failed, &v.Run
}

// single returns the running members of groups that are in no pair, named as in plans. Nothing but a plan moves them.
func single(groups []ft.GroupLine) (out []ft.PairLine) {
	for i := range groups {
		g := &groups[i]
		for j := range g.Members {
			if m := &g.Members[j]; m.Runs && m.Pair == "" {
				line := ft.PairLine{Name: g.Key(j), Secondary: &m.HalfStatus}
				if m.Pinned {
					line.Reason = "it is pinned"
				}
				out = append(out, line)
			}
		}
	}
	return out
}

// lookAt returns the command that tells more about a pair, or about a member of a group by its name in plans.
func lookAt(name string) string {
	if group, _, member := strings.Cut(name, "/"); member {
		return "ftctl group show " + group
	}
	return "ftctl explain " + name
}

// waits returns why a secondary that could leave has not started to. run is the last plan; nil: it is not known.
func waits(s *ft.Status, run *ft.Run) string {
	switch {
	case s.Controls == nil:
		return "there is room elsewhere"
	case s.Controls.Pause != nil:
		return "leaving when the pause is over (ftctl resume)"
	case s.Unsettled != "":
		return "no plan can be made now: " + s.Unsettled
	case s.Run != nil && s.Run.Outcome == ft.RunRunning:
		return fmt.Sprintf("leaving when plan %s has ended", s.Run.Plan)
	case run.HoldsDrains(*s.Controls):
		return fmt.Sprintf("plan %s was cancelled: nothing leaves until a plan is applied (ftctl rebalance)", s.Run.Plan)
	}
	return "leaving within a minute"
}

// leftOn returns the answer for the hosts of a drain; empty if these are not known.
func (d drained) leftOn(w ft.Control, in *ft.Status) string {
	if in == nil {
		return ""
	}
	var hosts []ft.HostStatus
	for _, h := range in.Hosts {
		if (ft.Controls{Drains: []ft.Control{w}}).Draining(h.Name, h.Labels) {
			hosts = append(hosts, h)
		}
	}
	return d.left(hosts, w.Target)
}

// left says what still runs on drained hosts and what to do about it, or that they may be switched off.
func (d drained) left(hosts []ft.HostStatus, target string) string {
	there, others, sure := map[ft.HostID]bool{}, 0, true
	names := make([]ft.HostID, 0, len(hosts))
	for _, h := range hosts {
		names = append(names, h.Name)
		if h.State != ft.StateAlive {
			return fmt.Sprintf("%s is %v: what runs there is not known", h.Name, h.State)
		}
		there[h.Name] = true
		if h.Others == nil {
			sure = false
			continue
		}
		others += *h.Others
	}
	members, n := d.still(d.members, there, "member of a group", "members of groups")
	others -= n
	secondaries, _ := d.still(d.pairs, there, "secondary", "secondaries")
	parts := []string{secondaries, members, d.primaries(there, target)}
	if others > 0 {
		parts = append(parts, fmt.Sprintf("%s here: ftctl drain %s --primaries, or by hand", countOf(others, "guest in no pair runs", "guests in no pair run"), target))
	}
	parts = slices.DeleteFunc(parts, func(s string) bool { return s == "" })
	switch {
	case len(hosts) == 0:
		return "no such host is here"
	case len(parts) > 0:
		return strings.Join(parts, "; ")
	case !sure:
		return "empty of pairs"
	}
	if why := votersLost(d.in, names); why != "" {
		return "empty, but " + why
	}
	return "empty: safe to switch off"
}

// reasonsMax is how many reasons are named.
const reasonsMax = 2

// still says which secondaries, or members of groups, are left on hosts, and why. It also returns their number.
func (d drained) still(all []ft.PairLine, there map[ft.HostID]bool, one, many string) (string, int) {
	var here []ft.PairLine
	for _, p := range all {
		if p.Secondary != nil && there[p.Secondary.Host] {
			here = append(here, p)
		}
	}
	if len(here) == 0 {
		return "", 0
	}
	why := func(p *ft.PairLine) string { return cmp.Or(d.stays[p.Name], lookAt(p.Name)) }
	reasons := byCause(here, func(p *ft.PairLine) string { return p.Name }, why)
	text := countOf(len(here), one, many) + " left: "
	if len(reasons) == 1 {
		return text + why(&here[0]), len(here)
	}
	mostFirst(reasons)
	told := 0
	for i, r := range reasons[:min(len(reasons), reasonsMax)] {
		if i > 0 {
			text += "; "
		}
		who := strings.Join(r.names, ", ")
		if len(r.names) > alikeMax {
			who = strconv.Itoa(len(r.names))
		}
		text += who + ": " + why(&r.first)
		told += len(r.names)
	}
	if told < len(here) {
		text += fmt.Sprintf("; and %d more: ftctl explain PAIR", len(here)-told)
	}
	return text, len(here)
}

// primaries says how the primaries on hosts can leave.
func (d drained) primaries(there map[ft.HostID]bool, target string) string {
	n, leaving := 0, 0
	for _, p := range d.pairs {
		if p.Primary != nil && there[p.Primary.Host] {
			n++
			if p.Mechanism.OneGuest() && p.Secondary != nil {
				leaving++
			}
		}
	}
	text := countOf(n, "primary runs", "primaries run") + " here: "
	leave := fmt.Sprintf("ftctl drain %s --primaries", target)
	switch {
	case n == 0:
		return ""
	case leaving == n:
		return text + leave + " has them leave without a stop"
	}
	return text + leave + ", or by hand" // it moves a replicated one only if its disks are on shared storage
}

// before adds a separator, for another note that follows.
func before(left string) string {
	if left == "" {
		return ""
	}
	return left + "; "
}
