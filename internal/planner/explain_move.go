package planner

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// This file writes the part of ftctl explain that is about the moves of one guest's secondary (replica): why each move goes to
// its destination, and which other moves it waits for. Move IDs count from 1, so the move with ID n is plan.Moves[n-1].

// explainMove explains the i-th move of the plan, which belongs to this pair.
func (x *explainer) explainMove(i int, hosts []Candidate) PairMove {
	m := PairMove{Move: x.plan.Moves[i], Before: x.predecessors(i), WaitsFor: []Wait{}}
	for _, id := range m.After {
		other := x.plan.Moves[id-1]
		m.WaitsFor = append(m.WaitsFor, Wait{ID: id, Move: other.String(), Why: x.whyWait(&m.Move, &other)})
	}
	m.WhyThere = x.whyThere(&m.Move, hosts)
	return m
}

// predecessors returns the IDs of the moves that must finish before the i-th starts, directly or indirectly. In a plan, a move
// always comes after the moves that it waits for.
func (x *explainer) predecessors(i int) []int {
	need := make([]bool, i+1)
	need[i] = true
	out := []int{}
	for j := i; j >= 0; j-- {
		if !need[j] {
			continue
		}
		for _, id := range x.plan.Moves[j].After {
			need[id-1] = true
		}
		if j < i {
			out = append(out, j+1)
		}
	}
	slices.Reverse(out)
	return out
}

// whyWait says why move m must wait for the other move.
func (x *explainer) whyWait(m, other *ft.Move) string {
	if other.Pair == m.Pair && x.world.snap.Pairs[x.pair].HasSet() {
		return "the replicas of a guest change one at a time"
	}
	if other.Pair == m.Pair {
		return "it is an earlier move of the same guest"
	}
	if other.From != m.To {
		return "a placement rule requires this order"
	}
	for h := range x.world.snap.Hosts {
		if host := &x.world.snap.Hosts[h]; host.Name == m.To {
			if short := describeShortage(x.world.need[x.pair], x.world.free[h], host.Capacity); short != "" {
				return fmt.Sprintf("it frees capacity on %s (now: %s)", m.To, short)
			}
		}
	}
	return fmt.Sprintf("it frees capacity on %s, whose current free capacity goes to other moves first", m.To)
}

// whyThere says why the plan chose the destination.
func (x *explainer) whyThere(m *ft.Move, hosts []Candidate) string {
	var destination *Candidate
	// the number of hosts that can take the secondary now; they come first in hosts
	ranked := 0
	for i := range hosts {
		if hosts[i].Rank > 0 {
			ranked++
		}
		if hosts[i].Host == m.To {
			destination = &hosts[i]
		}
	}
	switch {
	case m.Kind == ft.KindShrink:
		return fmt.Sprintf("the replica on %s stays, and the one on %s adds the least protection", m.To, m.From)
	case m.Kind == ft.KindProtect && x.world.snap.Pairs[x.pair].HasSet() && slices.Contains(x.world.snap.Pairs[x.pair].Formers(), m.To):
		return "it still has an earlier copy of the guest's disks"
	case m.Kind == ft.KindSwap:
		return fmt.Sprintf("it trades places with %s", m.With)
	case m.Kind == ft.KindRotate:
		return "it is part of a rotation, in which each move uses the capacity that another frees"
	case m.Kind == ft.KindRelay:
		return "it only frees capacity for another move: " + m.Reason
	case destination.Excluded == ft.ExcludedCapacity && len(m.After) > 0:
		text := fmt.Sprintf("there is enough capacity when %s (now: %s)", haveFinished(m.After), destination.Why)
		if taken := x.movesOnto(hosts[:ranked], m); taken != "" {
			text += "; among the hosts that have enough capacity now, " + taken
		}
		return text
	case destination.Rank == 0:
		return "it can move there once the preceding moves have finished (now: " + destination.Why + ")"
	case ranked == 1:
		return "it is the only host that can take it now"
	case destination.Rank == 1:
		return fmt.Sprintf("it is the best of %d hosts that can take it now", ranked)
	}
	if gone := x.leavingDestination(m); gone != "" && x.keepsLoad() {
		return fmt.Sprintf("it uses the capacity on %s freed by %s in this plan, so that the host's load changes little (rank %d of %d for this guest alone)", m.To, gone, destination.Rank, ranked)
	}
	if taken := x.movesOnto(hosts[:destination.Rank-1], m); taken != "" {
		return fmt.Sprintf("rank %d of %d for this guest alone; the plan optimises all moves together: %s", destination.Rank, ranked, taken)
	}
	if x.nearlyAsGood(m.To, hosts[0].Host) {
		return fmt.Sprintf("rank %d of %d for this guest alone; %s would be better by less than 2 %% of a host, and plans ignore such small differences", destination.Rank, ranked, hosts[0].Host)
	}
	return fmt.Sprintf("rank %d of %d for this guest alone; the plan optimises the load of all hosts together", destination.Rank, ranked)
}

// nearlyAsGood reports whether the best host for this guest alone is only negligibly better than the plan's destination; see
// measure.negligibleGain.
func (x *explainer) nearlyAsGood(to, best ft.HostID) bool {
	if !x.o.usesOptimal() || x.world.reserves != nil {
		return false
	}
	price, _ := x.pricing()
	at := func(id ft.HostID) float64 {
		return price(slices.IndexFunc(x.world.snap.Hosts, func(h ft.Host) bool { return h.Name == id }))
	}
	need := amountsOf(x.world.need[x.pair])
	return at(to)-at(best) <= newMeasure(x.world, x.goal()).negligibleGain(&need)
}

// leavingDestination names the secondaries that leave the destination of a move. It returns an empty string if there are none.
func (x *explainer) leavingDestination(m *ft.Move) string {
	var names []string
	for i := range x.plan.Moves {
		if o := &x.plan.Moves[i]; o.From == m.To {
			names = append(names, o.Domain)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return someOf(names)
}

// keepsLoad reports whether the plan tries to keep the load of each host as it is.
func (x *explainer) keepsLoad() bool { return x.goal() == keepLoad }

// goal returns the goal of the approach. Only auto and optimal have one.
func (x *explainer) goal() goal {
	if x.o.Approach != ft.ApproachAuto {
		return levelLoad
	}
	g, _ := x.world.chooseGoal()
	return g
}

// movesOnto says which moves go to the better-ranked hosts.
func (x *explainer) movesOnto(better []Candidate, m *ft.Move) string {
	const most = 3
	var out []string
	for i := range better {
		for j := range x.plan.Moves {
			if o := &x.plan.Moves[j]; o.To == better[i].Host && o.Pair != m.Pair && len(out) < most {
				out = append(out, fmt.Sprintf("%s takes %s (move %d)", o.To, o.Domain, o.ID))
				break
			}
		}
	}
	return strings.Join(out, ", ")
}

// describeStart says when a move can start.
func (x *explainer) describeStart(m *PairMove) string {
	switch {
	case len(m.WaitsFor) > 0:
		w := m.WaitsFor[0]
		text := fmt.Sprintf("it waits for move %d (%s): %s", w.ID, w.Move, w.Why)
		if n := len(m.Before) - 1; n > 0 {
			text += fmt.Sprintf("; in total it waits for %s", counted(n+1, "move"))
		}
		return text
	case m.Wave > 1:
		return "it waits for no other move, only for a free slot under the limits on concurrent migrations"
	}
	return "it can start immediately"
}

// haveFinished returns a clause such as "moves 1, 2 have finished".
func haveFinished(ids []int) string {
	if len(ids) == 1 {
		return fmt.Sprintf("move %d has finished", ids[0])
	}
	text := make([]string, len(ids))
	for i, id := range ids {
		text[i] = fmt.Sprint(id)
	}
	return "moves " + strings.Join(text, ", ") + " have finished"
}

// counted returns a number with its noun: "1 move", "4 moves".
func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
