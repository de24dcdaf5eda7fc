package scenarios

import (
	"errors"
	"fmt"
)

// Skips determines what happens to a scenario when one of its steps cannot be played.
type Skips uint8

const (
	// SkipsFail fails the scenario. It is for hand-written scenarios, which would not test what their comments say if a step
	// were skipped.
	SkipsFail Skips = iota
	// SkipsPass continues with the next step. It is for random and shrunk scenarios, whose steps were chosen without regard to
	// the cluster's state.
	SkipsPass
)

// ErrSkipped reports that a step of a hand-written scenario was not played. It is not a Finding. Either fix the scenario, or
// find out what has changed before that step.
var ErrSkipped = errors.New("a step was skipped")

// skip records that the current step is skipped, and fails a hand-written scenario. It does nothing unless the current step begins
// with verb, because the player also calls the same functions as part of other steps and in the final phase.
func (p *player) skip(verb, why string) {
	if !p.plays(verb) {
		return
	}
	p.noteSkip(verb, why)
	if p.skips == SkipsFail {
		p.fail(fmt.Errorf("%w: %s, because %s", ErrSkipped, p.step, why))
	}
}

// noteSkip records that the current step is skipped, if it begins with verb. Unlike skip, it fails no scenario. It is for steps that a
// hand-written scenario may use without effect, such as a virsh command that libvirt must refuse.
func (p *player) noteSkip(verb, why string) {
	if p.plays(verb) {
		p.countSkip(why)
	}
}

// countSkip logs that something is skipped, and adds it to the scenario's Progress. why must be a constant, because skips are counted
// by it.
func (p *player) countSkip(why string) {
	p.logf("  skipped, because %s", why)
	p.skipped[why]++
}

// playable reports whether the precondition of a step holds. In a hand-written scenario it waits for the precondition, because
// an election or a late report can hide it for a moment.
func (p *player) playable(verb string, holds func() bool) bool {
	if p.skips == SkipsPass || !p.plays(verb) {
		return holds()
	}
	return p.until(noticedWithin, holds)
}

func (p *player) plays(verb string) bool { return len(p.step) > 0 && p.step[0] == verb }
