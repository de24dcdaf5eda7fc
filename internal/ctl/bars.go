package ctl

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// display shows the progress of a run.
type display interface {
	show(v wire.RunView) error
	// close leaves the output ready for the next line.
	close() error
}

// display returns bars for a terminal, and plain lines for everything else.
func (a *app) display(to io.Writer) display {
	if terminal(to) && a.o.Getenv("TERM") != "dumb" {
		return &bars{page: a.page(to), to: to, columns: func() int { return cmp.Or(columns(to), 80) }, say: step.line, foot: footOf} // the window may be resized
	}
	return &lines{to: to, say: step.line}
}

// lines is the display for logs and pipes.
type lines struct {
	to   io.Writer
	held string // the last printed reason why the run is held up
	say  func(step) string
	teller
}

func (l *lines) show(v wire.RunView) error {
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

func (l *lines) close() error { return nil }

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
	return fmt.Sprintf("%d of %s done, %d under way, %d not made   (Ctrl-C stops watching, not the plan)", r.Done, count(r.Moves, "move"), r.Running, r.Failed)
}

func (b *bars) show(v wire.RunView) error {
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

// close removes the bars. The result is printed after them.
func (b *bars) close() error {
	b.erase()
	return b.flush()
}
