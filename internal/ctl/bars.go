package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/wire"
	"ftagent/internal/workflow"
)

// Progress returns the display for a run.
func (c *console) Progress() workflow.Progress { return c.display(step.line, footOf) }

// SyncProgress returns the displays for the runs that protect this many guests. ctx ends when no more runs follow.
func (c *console) SyncProgress(ctx context.Context, guests int) func() workflow.Progress {
	done := 0
	say := func(s step) string {
		if s.phase == ft.MoveDone {
			done++
			return fmt.Sprintf("%s is protected on %s (%d of %d)", s.move.Domain, s.move.To, done, guests)
		}
		return fmt.Sprintf("%s to %s: %s", s.move.Domain, s.move.To, cmp.Or(s.copying, s.text))
	}
	foot := func(r ft.RunSummary) string {
		if ctx.Err() != nil {
			return "ending after these; press Ctrl-C again to leave them to the cluster"
		}
		return fmt.Sprintf("%d of %s protected, %d under way   (Ctrl-C starts no more)", done, phrase.Count(guests, "guest"), r.Running)
	}
	return func() workflow.Progress { return c.display(say, foot) }
}

// display returns bars for a terminal, and plain lines for everything else.
func (c *console) display(say func(step) string, foot func(ft.RunSummary) string) workflow.Progress {
	to := c.people()
	if !c.redraws(to) {
		return &lines{to: to, say: say}
	}
	return &bars{page: c.page(to), to: to, columns: func() int { return cmp.Or(columns(to), columnsMin) }, say: say, foot: foot} // the window may be resized
}

// lines is the display for logs and pipes.
type lines struct {
	to   io.Writer
	held string // the last printed reason why the run is held up
	say  func(step) string
	teller
}

func (l *lines) Show(v wire.RunView) error {
	for _, s := range l.news(v) {
		if _, err := fmt.Fprintln(l.to, plain(l.say(s))); err != nil {
			return err
		}
	}
	if v.Held == "" || v.Held == l.held || v.Run.Outcome != ft.RunRunning {
		return nil
	}
	l.held = v.Held
	_, err := fmt.Fprintf(l.to, "no move can start now: %s\n", plain(v.Held))
	return err
}

func (l *lines) Close() error { return nil }

// bars is the display for a terminal. Finished moves stay as lines; below them each running move has a bar that is
// redrawn with each update.
type bars struct {
	page    *page // for its colors; each show writes it out and empties it
	to      io.Writer
	columns func() int
	drawn   int // lines that the next show overwrites
	told    map[int]string
	say     func(step) string          // returns the line for a move that has ended
	foot    func(ft.RunSummary) string // returns the line below the bars
}

func footOf(r ft.RunSummary) string {
	return fmt.Sprintf("%d of %s done, %d under way, %d not made   (Ctrl-C stops watching, not the plan)", r.Done, phrase.Count(r.Moves, "move"), r.Running, r.Failed)
}

func (b *bars) Show(v wire.RunView) error {
	if b.told == nil {
		b.told = map[int]string{}
	}
	b.erase()
	all := steps(v)
	for _, s := range all {
		if !s.phase.Ended() || b.told[s.move.ID] == s.text {
			continue
		}
		b.told[s.move.ID] = s.text
		st := styleBad
		if s.phase == ft.MoveDone {
			st = styleGood
		}
		b.page.linef("%s", b.page.paint(st, b.say(s)))
	}
	if v.Run.Outcome == ft.RunRunning {
		b.draw(all, v)
	}
	return b.flush()
}

// barsMax limits the number of bars, so that they fit a small terminal. A cluster runs five moves at the same time by
// default.
const barsMax = 16

func (b *bars) draw(all []step, v wire.RunView) {
	columns := b.columns()
	put := func(line string) {
		b.page.linef("%s", clip(line, columns-1))
		b.drawn++
	}
	for _, s := range all {
		if s.phase == ft.MoveIntent && b.drawn < barsMax {
			put(bar(s))
		}
	}
	if v.Held != "" {
		put("no move can start now: " + v.Held)
	}
	put(b.foot(v.Run.Summary()))
}

// barCells is the length of a bar: each cell is 5 %.
const barCells = 20

// bar returns a running move as one line.
func bar(s step) string {
	if s.percent < 0 {
		text := s.text
		if text == "" {
			text = "ordered"
		}
		return fmt.Sprintf("%v  %s", s.move, text)
	}
	full := s.percent * barCells / 100
	line := fmt.Sprintf("%v  [%s%s] %3d %%", s.move, strings.Repeat("#", full), strings.Repeat(".", barCells-full), s.percent)
	if s.live.BytesPerSecond > 0 {
		line += fmt.Sprintf("  %d MiB/s", s.live.BytesPerSecond>>20)
	}
	return line + fmt.Sprintf("  %v", s.live.Elapsed.Round(time.Second))
}

// clip prevents a line from wrapping: exactly as many lines must be overwritten as were written.
func clip(line string, columns int) string {
	r := []rune(line)
	if columns < 1 || len(r) <= columns {
		return line
	}
	return string(r[:columns])
}

func (b *bars) erase() {
	if b.drawn > 0 {
		fmt.Fprintf(b.page, "\x1b[%dA\x1b[J", b.drawn)
		b.drawn = 0
	}
}

func (b *bars) flush() error {
	_, err := b.to.Write(b.page.Bytes())
	b.page.Reset()
	return err
}

// Close removes the bars. The result is printed after them.
func (b *bars) Close() error {
	b.erase()
	return b.flush()
}
