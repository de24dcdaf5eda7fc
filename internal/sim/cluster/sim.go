package cluster

import (
	"fmt"
	"math/rand/v2"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// epoch is when virtual time begins.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Options configure a run. By default it is a random cluster with random faults.
type Options struct {
	Seed uint64
	// Hosts is the number of hosts; 0: drawn from the seed.
	Hosts int
	// Mutants replaces real functions with broken ones, to test that the checks notice.
	Mutants Mutants
	// Trace keeps the last events as text. This makes a run several times slower.
	Trace bool
}

// Sim simulates one cluster. It is single-threaded: everything happens in events.
type Sim struct {
	o   Options
	rng *rand.Rand
	now time.Duration // virtual time since the start
	q   queue

	shape  shape
	policy ft.Policy
	hosts  []*host  // by name
	guests []*guest // by UUID
	jobs   []*job   // running libvirt migrations
	net    network
	op     operator
	faults injector

	truth oracle
	fig   Figures
	trace trace
	bad   *Violation
	boots int
	// newSeats counts the seats that hosts were given later.
	newSeats int
	first    []*host        // the voters that begin the ledger
	kvm      *qemusim.World // libvirt and QEMU of the COLO and mirrored guests
	calm     bool           // faults have ended
	stepped  bool           // something in kvm has changed
	scene    *scene         // the scenario; nil: faults are random
}

// Result is the result of a run.
type Result struct {
	Figures   Figures
	Violation *Violation // nil: none
	Trace     []string   // the last events, with Options.Trace
	Digest    uint64     // of everything that happened; equal for equal seeds
}

// Run simulates one seed until it ends or a check fails.
func Run(o Options) Result {
	s := newSim(o)
	s.faults.begin(s)
	s.op.begin(s)
	s.after(s.shape.storm, "faults end", s.calmDown)
	s.run(s.shape.storm + settleWithin)
	return s.result()
}

func (s *Sim) result() Result {
	for _, h := range s.hosts {
		if h.agent != nil {
			h.agent.endThreads()
		}
	}
	s.fig.Seeds = 1
	s.fig.Events = s.q.seq
	s.fig.Virtual = s.now
	return Result{Figures: s.fig, Violation: s.bad, Trace: s.trace.lines(), Digest: s.trace.digest}
}

// run handles events until virtual time reaches end, everything is done, or a check fails.
func (s *Sim) run(end time.Duration) {
	for s.bad == nil && !s.op.finished {
		e, ok := s.q.pop()
		if !ok || e.at > end {
			if s.calm {
				s.checkSettled()
			}
			return
		}
		s.now = e.at
		if e.agent != nil && e.agent.dead {
			continue
		}
		if e.agent != nil && s.now < e.agent.frozenUntil {
			e.agent.parked = append(e.agent.parked, e)
			continue
		}
		s.trace.mix(e.at, e.what)
		e.do()
		if s.stepped {
			s.lockSteps()
		}
		s.checkTruth()
	}
}

// after schedules something that does not depend on an agent.
func (s *Sim) after(d time.Duration, what string, do func()) {
	s.q.push(event{at: s.now + d, what: what, do: do})
}

// between returns a random duration.
func (s *Sim) between(least, most time.Duration) time.Duration {
	if most <= least {
		return least
	}
	return least + time.Duration(s.rng.Int64N(int64(most-least)))
}

// chance is true with probability p.
func (s *Sim) chance(p float64) bool { return p > 0 && s.rng.Float64() < p }

func pick[T any](s *Sim, list []T) (t T, ok bool) {
	if len(list) == 0 {
		return t, false
	}
	return list[s.rng.IntN(len(list))], true
}

func (s *Sim) host(name ft.HostID) *host {
	for _, h := range s.hosts {
		if h.name == name {
			return h
		}
	}
	panic(fmt.Sprintf("simulator: no host %q", name))
}

// event is something that happens at a point in time. An event of an agent does not happen if the agent is dead by
// then, and waits while the agent is frozen.
type event struct {
	at    time.Duration
	seq   uint64
	what  string
	agent *agent
	do    func()
}

// queue is a heap of events, ordered by time and then by creation.
type queue struct {
	heap []event
	seq  uint64
}

func (q *queue) less(i, j int) bool {
	a, b := &q.heap[i], &q.heap[j]
	return a.at < b.at || a.at == b.at && a.seq < b.seq
}

func (q *queue) push(e event) {
	q.seq++
	e.seq = q.seq
	q.heap = append(q.heap, e)
	for i := len(q.heap) - 1; i > 0; {
		up := (i - 1) / 2
		if !q.less(i, up) {
			break
		}
		q.heap[i], q.heap[up] = q.heap[up], q.heap[i]
		i = up
	}
}

func (q *queue) pop() (event, bool) {
	n := len(q.heap) - 1
	if n < 0 {
		return event{}, false
	}
	top := q.heap[0]
	q.heap[0] = q.heap[n]
	q.heap[n] = event{}
	q.heap = q.heap[:n]
	for i := 0; ; {
		least, l, r := i, 2*i+1, 2*i+2
		if l < n && q.less(l, least) {
			least = l
		}
		if r < n && q.less(r, least) {
			least = r
		}
		if least == i {
			return top, true
		}
		q.heap[i], q.heap[least] = q.heap[least], q.heap[i]
		i = least
	}
}
