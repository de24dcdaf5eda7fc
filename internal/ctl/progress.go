package ctl

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// step is the progress of a move: as text, and in percent while it migrates, else -1.
type step struct {
	move    ft.Move
	phase   ft.MovePhase
	attempt int
	text    string // empty: nothing has happened yet
	percent int
	live    ft.Progress // of the running migration
	copying string      // replaces text if the move makes a replica; empty: text fits
}

// steps combines the phases in the ledger with what the source hosts report.
func steps(v wire.RunView) []step {
	orders := make(map[string]ft.OrderStatus, len(v.Orders))
	for _, o := range v.Orders {
		orders[o.ID] = o
	}
	moves := make(map[int]ft.Move, len(v.Run.Plan.Moves))
	for _, m := range v.Run.Plan.Moves {
		moves[m.ID] = m
	}
	out := make([]step, 0, len(v.Run.Moves))
	for _, r := range v.Run.Moves {
		s := step{move: moves[r.Move], phase: r.Phase, attempt: r.Attempt, percent: -1}
		o, known := orders[ft.OrderID(&v.Run, r.Move, r.Attempt)]
		switch r.Phase {
		case ft.MoveWaiting:
			if r.Attempt > 0 {
				s.text = because("is tried again", r.Code, r.Detail)
			}
		case ft.MoveIntent:
			if known {
				s.order(o)
			}
		case ft.MoveDone:
			s.text = "done"
		case ft.MoveFailed:
			s.text = because("failed", r.Code, r.Detail)
		case ft.MoveSkipped:
			s.text = because("skipped", r.Code, r.Detail)
		}
		out = append(out, s)
	}
	return out
}

func (s *step) order(o ft.OrderStatus) {
	switch o.Phase {
	case ft.OrderUnknown:
		s.text = because("no word from the source host; looking where the guest runs", "", o.Detail)
	case ft.OrderChecking:
		s.text = "checking"
	case ft.OrderMigrating:
		s.percent, s.live = int(100*o.Progress.Fraction()), o.Progress
		s.text = because(fmt.Sprintf("migrating %d %%", s.percent), "", o.Detail)
		s.copying = because(fmt.Sprintf("copying %d %%", s.percent), "", o.Detail)
	case ft.OrderDone:
		s.text, s.copying = "migrated, waiting until both hosts confirm it", "copied, waiting until both hosts confirm it"
	case ft.OrderFailed:
		s.text = because("broke off, looking where the guest runs", o.Code, o.Detail)
	}
}

// because appends a code and a reason, if there are any.
func because(what, code, detail string) string {
	if code != "" {
		what += " (" + code + ")"
	}
	if detail != "" {
		what += ": " + detail
	}
	return what
}

// line returns a step as plain output: "move 1 vm-1s host-b -> host-c: migrating 42 %".
func (s step) line() string { return fmt.Sprintf("move %d %v: %s", s.move.ID, s.move, s.text) }

// percentStep is by how many percent a migration must advance for another plain line. Logs do not need every second.
const percentStep = 10

// teller returns what is new in each state of a run.
type teller struct{ told map[int]step }

// news returns the steps that deserve a line since the last call.
func (t *teller) news(v wire.RunView) []step {
	if t.told == nil {
		t.told = map[int]step{}
	}
	var out []step
	for _, s := range steps(v) {
		last, ok := t.told[s.move.ID]
		if s.text == "" || s.text == last.text {
			continue
		}
		if ok && s.percent >= 0 && last.percent >= 0 && s.percent < last.percent+percentStep {
			continue
		}
		t.told[s.move.ID] = s
		out = append(out, s)
	}
	return out
}
