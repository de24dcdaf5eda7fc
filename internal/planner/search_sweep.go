package planner

import "slices"

// If room is scarce, it may be in so many pieces that a beam for one class after another finds nothing. Then
// all pieces are swept together on any hosts, for the largest class that finds room this way. After that, the
// smaller classes need only a few moves each.

const (
	// scatteredAfter is the number of classes for which a beam must fail before the first move until the room
	// counts as scattered.
	scatteredAfter = 3
	sweepWidth     = 24
	sweepPenalty   = 0.3
	// sweepWork limits the work of one sweep. On clusters of up to a hundred hosts, hardly any comes close to
	// it.
	sweepWork = 20_000_000
	// togetherPrice is the value of having all free room on one host, in coins.
	togetherPrice = 4
)

// sweep makes room for the largest class that it can, accepts c as well, and moves a secondary of that class.
// If it fails, nothing has changed. far is set before the first move and when everything else has failed,
// because many moves are needed then. Otherwise most of the room is already together.
func (s *search) sweep(c int, far bool) bool {
	depth, idle := 40, 10 // idle: number of levels without room for a larger class after which it ends
	if far {
		depth, idle = 150, 30
	}
	content, rank := slices.Index(s.order, c), len(s.order)
	var best []step
	s.levels(s.newSweeper(), sweepWidth, depth, s.work+sweepWork, func(moves []step) bool {
		for k, c := range s.order[:rank] {
			if s.count[c] > 0 && s.usable(c) {
				rank, best = k, moves
				break
			}
		}
		return rank <= content || rank < len(s.order) && len(moves) > len(best)+idle
	})
	if rank == len(s.order) {
		return false
	}
	for _, c := range s.order[:rank] {
		if s.count[c] > 0 && s.failed[c] == 0 {
			s.failed[c] = s.left + 1
		}
	}
	s.replay(best)
	return s.direct(s.order[rank])
}

// newSweeper returns a beamSearch that scores room for any class on any host.
func (s *search) newSweeper() *beamSearch {
	b := &beamSearch{
		s: s, c: -1, target: -1, lackPrice: 1, penalty: sweepPenalty, slack: s.slack(), other: s.order,
		known: make([]bool, len(s.demand)), arrivals: make([][]arrival, len(s.demand)), all: s.spare,
	}
	s.beams++
	for c, d := range s.demand {
		if s.count[c] == 0 {
			continue
		}
		for r, v := range d {
			if b.all[r] > 0 {
				b.share[r] = max(b.share[r], min(1, float64(v)/float64(b.all[r])))
			}
		}
	}
	for h := range s.free {
		b.everywhere = append(b.everywhere, h)
	}
	return b
}

// together returns the value of the room on one host being in one place, in coins. It is 0 if the beam looks
// for room for one class.
func (b *beamSearch) together(f *amounts) float64 {
	if b.c >= 0 {
		return 0
	}
	x := 0.0
	for r, all := range b.all {
		if all > 0 {
			x += float64(float64(b.whole(f[r], r)) / float64(all) / 4)
		}
	}
	return float64(togetherPrice * x * x)
}
