package cluster

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Violation is a guarantee that did not hold.
type Violation struct {
	Seed  uint64
	At    time.Duration
	Check Check
	Text  string
}

func (v *Violation) Error() string {
	return fmt.Sprintf("seed %d at %.3fs: %s: %s", v.Seed, v.At.Seconds(), v.Check, v.Text)
}

// Check is the name of a check. If the check belongs to a numbered guarantee, the name starts with that number.
type Check string

// These are the checks of moves, plans and the simulation itself.
const (
	checkRole     Check = "1 only secondaries move"
	checkApart    Check = "2 halves stay apart"
	checkCapacity Check = "3 no host over its capacity"
	checkLimits   Check = "3 limits of moves at once"
	checkTerm     Check = "4 highest term only"
	checkOneMove  Check = "4 one migration of a guest"
	checkIntent   Check = "5 intent before order"
	checkOnce     Check = "5 no step twice"
	checkResult   Check = "6 results are true"
	checkFrozen   Check = "6 a guest seen twice is frozen"
	checkView     Check = "7 plans from a settled view"
	checkBrake    Check = "7 no automatic plan under mass failure"
	checkControls Check = "9 pause and cancel hold at once"
	checkDeath    Check = "8 an agent's end changes no guest"
	checkPlan     Check = "10 same snapshot, same plan"
	checkLive     Check = "the run ends"
	checkSpins    Check = "nothing loops without waiting"
	checkOwned    Check = "only its worker changes a guest"
	checkLedger   Check = "the ledger says the same everywhere"
	checkShared   Check = "a shared view or status equals a new one"
	checkRaft     Check = "the model of raft"
)

// ofData reports whether a check must hold even when the hosts' clocks are wrong.
func (c Check) ofData() bool {
	return slices.Contains([]Check{checkLacks, checkWriters, checkLeft, checkData, checkVerified, checkMemory, checkTransition, checkLedger, checkRaft, checkSpins}, c)
}

// fail records the first violation of a run, which ends the run. While clocks are wrong, it excuses the checks that depend on
// them.
func (s *Sim) fail(c Check, format string, args ...any) {
	settled := s.op.finished || c == checkRestored || c == checkLive // the clocks run right by then
	if s.shape.wrongClocks && !c.ofData() && !settled {
		s.excuse(limitWrongClocks)
	} else if s.bad == nil {
		s.bad = &Violation{Seed: s.o.Seed, At: s.now, Check: c, Text: fmt.Sprintf(format, args...)}
		s.trace.add("VIOLATION %s: %s", c, s.bad.Text)
	}
}

// checkTruth runs after each event, on the hosts that the event has changed.
func (s *Sim) checkTruth() {
	for _, h := range s.truth.touched {
		for _, d := range h.domains {
			if d.instance != nil {
				s.checkServing(d.g)
			}
			if d.state != ft.GuestRunning || d.g.doubled || d.instance != nil {
				continue
			}
			for _, o := range s.hosts {
				if o == h {
					continue
				}
				if e := o.domain(d.g.uuid); e != nil && e.state == ft.GuestRunning && !s.migrating(d.g) {
					s.fail(checkOneMove, "%s runs on %s and on %s", d.g.name, h.name, o.name)
				}
			}
		}
	}
	s.truth.touched = s.truth.touched[:0]
}
