package planner

import "slices"

// seats counts how many halves each fault domain has room for.
type seats struct {
	in  []int
	all int
}

// countSeats counts the halves that fit on each host, but no more than most per host.
func (x *placer) countSeats(most int) *seats {
	layer := x.t.Layer(x.apart.Level)
	s := &seats{in: make([]int, len(layer.Domains))}
	for h := range x.c.left {
		if !x.takes(second, h) {
			continue
		}
		n := int64(most)
		for r, d := range x.load[second].need {
			if d > 0 {
				n = min(n, x.c.left[h][r]/d)
			}
		}
		s.in[x.of[h]] += int(n)
		s.all += int(n)
	}
	return s
}

// pairs returns how many pairs can be placed. Each needs two seats, at most one of them in the domain with
// the most seats.
func (s *seats) pairs() int {
	if len(s.in) == 0 {
		return 0
	}
	return min(s.all/2, s.all-slices.Max(s.in))
}

// scarce lists the domains in which the next pair must use a seat so that n pairs can still be placed: the
// domains outside which only n seats are left. There are at most two.
func (s *seats) scarce(n int) []int {
	var out []int
	for d, in := range s.in {
		if s.all-in == n {
			out = append(out, d)
		}
	}
	return out
}

func (s *seats) take(domain int) {
	s.in[domain]--
	s.all--
}
