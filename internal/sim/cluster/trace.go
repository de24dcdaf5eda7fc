package cluster

import (
	"fmt"
	"math/rand/v2"
	"time"
)

func pcg(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0x66747369_6d000001)) }

// traceLines is how many events are shown with a violation. TestWholeTrace raises it.
var traceLines = 400

// trace keeps the last events as text, and a digest of all of them.
type trace struct {
	on     bool
	sim    *Sim
	ring   []string
	next   int
	digest uint64
}

func (t *trace) add(format string, args ...any) {
	if !t.on {
		return
	}
	line := fmt.Sprintf("%9.3fs  ", t.sim.now.Seconds()) + fmt.Sprintf(format, args...)
	if len(t.ring) < traceLines {
		t.ring = append(t.ring, line)
		return
	}
	t.ring[t.next] = line
	t.next = (t.next + 1) % traceLines
}

// mix adds an event to the digest.
func (t *trace) mix(at time.Duration, what string) {
	d := t.digest ^ uint64(at)
	for i := range len(what) {
		d = (d ^ uint64(what[i])) * 0x100000001B3
	}
	t.digest = d
}

func (t *trace) lines() []string {
	return append(append([]string(nil), t.ring[t.next:]...), t.ring[:t.next]...)
}
