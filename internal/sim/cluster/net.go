package cluster

import (
	"errors"
	"time"

	"ftagent/internal/ft"
)

// network is the state of the links between hosts, and of membership. All matrices are n×n, row by row.
type network struct {
	s     *Sim
	n     int
	cut   []int // how many faults cut the link from a to b
	conn  []bool
	since []time.Duration // when conn last changed
	was   []ft.HostState  // the state in which a saw b just before that
	knows []bool          // a has ever heard of b
	loss  float64         // share of requests, and of answers, that are lost
	slow  time.Duration   // longest delay of a late message
	late  float64         // share of late messages
}

const (
	suspectAfter = 3 * time.Second
	deadAfter    = 8 * time.Second
)

func newNetwork(s *Sim, n int) network {
	return network{
		s: s, n: n, cut: make([]int, n*n), conn: make([]bool, n*n), since: make([]time.Duration, n*n),
		was: make([]ft.HostState, n*n), knows: make([]bool, n*n),
	}
}

// block cuts the link from a to b, or removes one cut if by is -1.
func (w *network) block(a, b *host, by int) { w.cut[a.index*w.n+b.index] += by }

// link reports whether a connection between two hosts works. It needs both directions.
func (w *network) link(a, b *host) bool {
	return a == b || a.up && b.up && w.cut[a.index*w.n+b.index] == 0 && w.cut[b.index*w.n+a.index] == 0
}

// way reports whether a packet gets from a to b.
func (w *network) way(a, b *host) bool {
	return a == b || a.up && b.up && w.cut[a.index*w.n+b.index] == 0
}

// changed recalculates who can hear of whom. Membership passes news on, so a path over other hosts is enough.
func (w *network) changed() {
	comp := make([]int, w.n) // 0: not visited
	next := 0
	var todo []*host
	for _, h := range w.s.hosts {
		if comp[h.index] != 0 || !h.talks() {
			continue
		}
		next++
		comp[h.index] = next
		todo = append(todo[:0], h)
		for len(todo) > 0 {
			a := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			for _, b := range w.s.hosts {
				if comp[b.index] == 0 && b.talks() && w.link(a, b) {
					comp[b.index] = next
					todo = append(todo, b)
				}
			}
		}
	}
	known := make([]bool, (next+1)*w.n) // by component
	for a := range w.n {
		if c := comp[a]; c != 0 {
			for b := range w.n {
				known[c*w.n+b] = known[c*w.n+b] || w.knows[a*w.n+b] || comp[b] == c
			}
		}
	}
	for a := range w.n {
		for b := range w.n {
			i := a*w.n + b
			if c := comp[a]; c != 0 {
				w.knows[i] = w.knows[i] || known[c*w.n+b]
			}
			on := comp[a] != 0 && comp[a] == comp[b]
			if on != w.conn[i] {
				w.was[i] = w.state(a, b)
				w.conn[i], w.since[i] = on, w.s.now
			}
		}
	}
	for _, j := range w.s.jobs {
		w.s.jobLink(j)
	}
	w.s.lockSteps()
}

// jitter varies how fast hosts learn things. It is always the same for the same two hosts.
func (w *network) jitter(a, b int, most time.Duration) time.Duration {
	x := uint64(a)*0x9E3779B97F4A7C15 ^ uint64(b)*0xC2B2AE3D27D4EB4F ^ w.s.o.Seed
	x ^= x >> 29
	x *= 0xBF58476D1CE4E5B9
	x ^= x >> 32
	return time.Duration(x % uint64(most))
}

// state returns how host a sees host b.
func (w *network) state(a, b int) ft.HostState {
	i := a*w.n + b
	if a == b {
		return ft.StateAlive
	}
	switch d := w.s.now - w.since[i]; {
	case w.conn[i] && d >= 200*time.Millisecond+w.jitter(a, b, time.Second):
		return ft.StateAlive
	case !w.conn[i] && d >= deadAfter+w.jitter(a, b, 2*time.Second):
		return ft.StateDead
	case !w.conn[i] && d >= suspectAfter+w.jitter(a, b, time.Second):
		return max(w.was[i], ft.StateSuspect)
	}
	return w.was[i]
}

// member returns host b as a's membership knows it.
func (w *network) member(a, b *host) (ft.Member, bool) {
	i := a.index*w.n + b.index
	if a != b && !w.knows[i] {
		return ft.Member{}, false
	}
	m := ft.Member{Host: b.name, Labels: b.labelsSeenBy(a), State: w.state(a.index, b.index)}
	if b.left && m.State != ft.StateAlive {
		m.State, m.Left = ft.StateDead, true
	}
	return m, true
}

// Member looks a host up in this host's membership (livemigrate.Directory).
func (h *host) Member(name ft.HostID) (ft.Member, bool) {
	for _, b := range h.s.hosts {
		if b.name == name {
			return h.s.net.member(h, b)
		}
	}
	return ft.Member{}, false
}

func (h *host) members() []ft.Member {
	out := make([]ft.Member, 0, len(h.s.hosts))
	for _, b := range h.s.hosts {
		if m, ok := h.s.net.member(h, b); ok {
			out = append(out, m)
		}
	}
	return out
}

var (
	errTimeout       = errors.New("no answer in time")
	errNoRoute error = &ft.Fault{Code: ft.FaultUnavailable, Text: "no route to host", Undone: true}
)

func (w *network) delay() time.Duration {
	if w.s.chance(w.late) {
		return w.s.between(50*time.Millisecond, w.slow)
	}
	return w.s.between(200*time.Microsecond, 10*time.Millisecond)
}

// call sends a request from one agent to another. done is called once with the answer, unless the calling agent dies.
// Request and answer can each be lost or late, and a request may still be handled after its caller has given up.
func call[T any](a *agent, to *host, what string, within time.Duration, handle func(*agent) (T, error), done func(T, error)) {
	callLong(a, to, what, within, func(b *agent, reply func(T, error)) { reply(handle(b)) }, done)
}

// callLong is call for a request that is answered later, or never.
func callLong[T any](a *agent, to *host, what string, within time.Duration, handle func(*agent, func(T, error)), done func(T, error)) {
	s := a.s
	var none T
	ended := false
	end := func(v T, err error) {
		if !ended {
			ended = true
			done(v, err)
		}
	}
	if to == a.host {
		a.after(0, what, func() { handle(a, end) })
		return
	}
	if !s.net.link(a.host, to) {
		// Cut links drop packets silently; a host that is down may be known to be down.
		a.after(s.between(time.Millisecond, within), what, func() { end(none, errNoRoute) })
		return
	}
	a.after(within, what+" times out", func() { end(none, errTimeout) })
	if s.chance(s.net.loss) {
		s.fig.count("request lost")
		return
	}
	times := 1
	if s.chance(s.faults.duplicate) {
		s.fig.count("request delivered twice")
		times = 2
	}
	for range times {
		s.after(s.net.delay(), what, func() {
			if !s.net.way(a.host, to) || to.agent == nil {
				return
			}
			b := to.agent
			b.after(0, what, func() {
				handle(b, func(v T, err error) {
					if s.chance(s.net.loss) {
						s.fig.count("answer lost")
						return
					}
					s.after(s.net.delay(), what+" answered", func() {
						if s.net.way(to, a.host) {
							a.after(0, what+" answered", func() { end(v, err) })
						}
					})
				})
			})
		})
	}
}
