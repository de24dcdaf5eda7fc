package planner

import (
	"fmt"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// The searches of the optimal approach produce only hops, each of which moves one secondary (replica) to another host. This
// file adds what the operator sees in a plan: the kind of each move, such as swap or drain, and its reason.

// setKinds sets the kinds of the optimal approach's hops. All hops of a pair except its last are intermediate stops
// (ft.KindRelay), and so is a hop that has no reason of its own. If each host in a cycle of hops gives one secondary and takes
// one, the hops are a swap or a rotation: the load of those hosts does not change.
func (w *world) setKinds(hops []hop) {
	last, times := make([]int, len(w.secondaryHost)), make([]int, len(w.secondaryHost)) // per pair
	type traffic struct{ out, in, leaver int }
	at := make([]traffic, len(w.free)) // per host: the number of hops out and in, and the last hop out
	for i, h := range hops {
		last[h.pair] = i
		times[h.pair]++
		at[h.from].out++
		at[h.from].leaver = i
		at[h.to].in++
	}
	for i := range hops {
		h := &hops[i]
		row := w.table.Rows[h.pair]
		switch {
		case last[h.pair] != i, h.reason == reason{}:
			h.kind = ft.KindRelay
		case w.evacuate[row.Secondary]:
			h.kind = ft.KindDrain
		default:
			h.kind = ft.KindMove
		}
	}
	done := make([]bool, len(hops))
	mayBeInCycle := func(j int) bool {
		h := hops[j]
		if done[j] || times[h.pair] != 1 || h.kind == ft.KindDrain {
			return false
		}
		oneInOneOut := at[h.from].out == 1 && at[h.to].in == 1 && at[h.to].out == 1
		return w.suits(h.pair, h.to) && oneInOneOut
	}
	for i := range hops {
		var cycle []int
		for j := i; mayBeInCycle(j); {
			done[j] = true
			cycle = append(cycle, j)
			j = at[hops[j].to].leaver
			if j == i {
				w.setCycleKind(hops, cycle)
				break
			}
		}
	}
}

// setCycleKind marks the hops of a cycle as a swap if there are two, and otherwise as a rotation.
func (w *world) setCycleKind(hops []hop, cycle []int) {
	for n, j := range cycle {
		if len(cycle) == 2 {
			hops[j].kind, hops[j].with = ft.KindSwap, hops[cycle[1-n]].pair
		} else {
			hops[j].kind = ft.KindRotate
		}
	}
}

// explainMoves sets the reason of each move: what is wrong, or for which pair it frees capacity, and when its destination has
// enough capacity. planID hashes these reasons, so their wording must not change.
func explainMoves(t *fdmatrix.Table, hops []hop, order []int, after [][]int, moves []ft.Move) {
	name := func(i int) string { return t.Snapshot.Pairs[hops[i].pair].Name }
	freesFor := make([]int, len(hops)) // the first hop that takes the capacity that this one frees, or -1 if there is none
	for i := range freesFor {
		freesFor[i] = -1
	}
	freedBy := make([]int, len(hops)) // a hop that frees the capacity that this one takes, or -1 if there is none
	for _, i := range order {
		freedBy[i] = -1
		for _, j := range after[i] {
			if hops[j].from == hops[i].to && hops[j].pair != hops[i].pair {
				freedBy[i] = j
				if freesFor[j] < 0 {
					freesFor[j] = i
				}
			}
		}
	}
	policy := t.Policy()
	for n, i := range order {
		h := hops[i]
		m := &moves[n]
		switch {
		case h.reason != reason{}:
			m.Reason, m.Brief = h.reason.full, h.reason.brief
		case freesFor[i] >= 0:
			m.Reason = fmt.Sprintf("%s makes way on %s for %s", name(i), m.From, name(freesFor[i]))
			m.Brief = "makes way for " + name(freesFor[i])
		default:
			m.Reason, m.Brief = fmt.Sprintf("%s makes way on %s", name(i), m.From), "makes way"
		}
		m.Reason += "; " + string(m.To)
		if policy.Level != ft.LevelHost {
			m.Reason += " in " + string(policy.Name(h.to))
		}
		m.Reason += " has capacity"
		if freedBy[i] >= 0 {
			m.Reason += fmt.Sprintf(" when %s has left", name(freedBy[i]))
		}
	}
}
