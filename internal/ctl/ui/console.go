// Package ui formats the output of ftctl: JSON and YAML for scripts, and tables, progress displays and prompts for operators.
//
// A Console holds the streams and the output format of one command. Human-readable text is written to a Page, which has a
// method for each kind of result. All output is escaped, so that a name or an error message cannot control the terminal.
package ui

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// Console holds the input and output streams of one run of ftctl, and its output options.
type Console struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	DisplayName    func(pair string) string // DisplayName returns the display name of a pair. If it is nil, the pair's own name is shown.
	HostWithDomain func(ft.HostID) string   // HostWithDomain returns a host's name with its fault domain. If it is nil, only the name is shown.
	// DataGiB returns how much data a new replica of a guest receives. If it is nil or returns 0, the plan's figure in whole
	// GiB is used.
	DataGiB func(pair string) float64
	Format  Format
	NoColor bool
	// Yes skips all confirmation prompts. It is set by --yes, or once the user has confirmed a prompt of this command.
	Yes bool
	// Changed reports whether the command has changed anything so far. Print adds it to the JSON and YAML output. It is nil for
	// read-only commands.
	Changed *atomic.Bool
	// SurvivesHangUp makes the command continue when its terminal hangs up or the reader of its output exits.
	SurvivesHangUp bool
	// OnResult, if not nil, is called with the JSON of each result, in every output format.
	OnResult func(result []byte)

	writeErr         atomic.Pointer[error] // writeErr is the error of the first failed write.
	noReaderErr      atomic.Pointer[error] // noReaderErr is the error of the first write that had no reader. It is set only if SurvivesHangUp is true.
	asked, confirmed bool                  // asked is true once Confirm has been called, and confirmed once a call has succeeded.
}

// Err returns the error of the first failed write, or nil. Confirm returns this error too, so that a command never changes
// something after failing to show what it would do.
func (c *Console) Err() error {
	if err := c.writeErr.Load(); err != nil {
		return *err
	}
	return nil
}

// writeTo writes to a stream and returns the first write error of the whole command.
func (c *Console) writeTo(to io.Writer, out []byte) error {
	if _, err := (hangUpWriter{c, to}).Write(out); err != nil {
		c.writeErr.CompareAndSwap(nil, new(fmt.Errorf("write to standard output: %w", err)))
	}
	return c.Err()
}

// Write writes data to stdout.
func (c *Console) Write(out []byte) error { return c.writeTo(c.Stdout, out) }

// Print writes v to stdout in the format that -o selects. For the human-readable formats, it calls text instead.
func (c *Console) Print(v any, text func(*Page)) error {
	hasResult := v != nil // Some messages exist only in the human-readable formats.
	if c.Changed != nil {
		v = withChanged{v, c.Changed.Load()}
	}
	if hasResult {
		c.notify(v)
	}
	switch c.Format {
	case formatJSON:
		out, err := EncodeJSON(v)
		if err != nil {
			return fmt.Errorf("encode as JSON: %w", err)
		}
		return c.Write(out)
	case FormatYAML:
		return writeYAML(stdout{c}, v)
	case formatTable, FormatWide, FormatDiscovery, FormatHTML:
	}
	c.Show(text)
	return c.Err()
}

// notify passes a result to OnResult.
func (c *Console) notify(v any) {
	if c.OnResult != nil {
		out, _ := EncodeJSON(v) // If this fails, OnResult gets no valid JSON, and can report that.
		c.OnResult(out)
	}
}

// stdout adapts Console.Write to io.Writer.
type stdout struct{ *Console }

func (w stdout) Write(b []byte) (int, error) { return len(b), w.Console.Write(b) }

// Result is like Print for a result whose human-readable form is one line. An empty line prints nothing.
func (c *Console) Result(v any, line string) error {
	return c.Print(v, func(p *Page) {
		if line != "" {
			p.Linef("%s", line)
		}
	})
}

// Stream is like Print for one value in a sequence. JSON and YAML are written as one value per line.
func (c *Console) Stream(v any, text func(*Page)) error {
	if c.Format.ForPeople() {
		return c.Print(v, text)
	}
	c.notify(v)
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode as %v: %w", c.Format, err)
	}
	if c.Format == FormatYAML {
		b = append([]byte("--- "), b...) // JSON is also YAML
	}
	return c.Write([]byte(finalText(string(b)) + "\n"))
}

// TextStream returns the stream for human-readable text. It is stdout, or stderr if stdout carries JSON or YAML.
func (c *Console) TextStream() io.Writer {
	if c.Format.ForPeople() {
		return c.Stdout
	}
	return c.Stderr
}

// Show writes human-readable text in every output format.
func (c *Console) Show(text func(*Page)) {
	p := c.page(c.TextStream())
	text(p)
	if p.Len() > 0 {
		_ = c.writeTo(c.TextStream(), p.Bytes()) // Err reports the failure later.
	}
}

// Say writes one line of human-readable text in every output format.
func (c *Console) Say(format string, args ...any) { c.Show(func(p *Page) { p.Linef(format, args...) }) }

// Warn writes a line to stderr.
func (c *Console) Warn(format string, args ...any) { Tellf(c.Stderr, "ftctl: "+format+"\n", args...) }

// messageMax is the maximum length of a line that holds several sentences. With the prefix "ftctl: hint: ", such a line has 160
// characters.
const messageMax = 147

// SplitMessage splits a long text into lines of at most messageMax bytes. It splits between sentences, or else at a semicolon, and
// leaves a line longer if neither is possible. It returns nil for an empty text.
func SplitMessage(s string) (all []string) {
	for s = text.Unchained(s); len(s) > messageMax; {
		end := strings.LastIndex(s[:messageMax], ". ")
		if end < 0 {
			end = strings.LastIndex(s[:messageMax], "; ")
		}
		if end < 0 {
			break
		}
		all = append(all, s[:end+1])
		s = s[end+2:]
	}
	if s != "" {
		all = append(all, s)
	}
	return all
}

// defaultColumns is the layout width for a stream that is not a terminal.
const defaultColumns = 80

// page returns an empty Page with the width and colors that suit a stream. The environment variables COLUMNS and NO_COLOR
// override them.
func (c *Console) page(to io.Writer) *Page {
	p := &Page{wide: c.Format == FormatWide, columns: cmp.Or(terminalWidth(to), defaultColumns), wraps: Terminal(to), names: c.DisplayName}
	p.color = c.supportsEscapes(to) && !c.NoColor && c.Getenv("NO_COLOR") == ""
	if n, err := strconv.Atoi(c.Getenv("COLUMNS")); err == nil && n > 0 {
		p.columns, p.wraps = n, true
	}
	return p
}

// supportsEscapes reports whether a stream is a terminal that understands escape sequences.
func (c *Console) supportsEscapes(to io.Writer) bool {
	return Terminal(to) && c.Getenv("TERM") != "dumb"
}

// Confirm asks a yes/no question unless Yes is set, and returns nil if the command may proceed. declinedMessage is the error
// message if the user declines. hint says what to do if there is no terminal.
func (c *Console) Confirm(ctx context.Context, question, declinedMessage, hint string) error {
	// Nobody has seen what the command would do, so it must not begin.
	if gone := c.noReaderErr.Load(); gone != nil && !c.confirmed {
		return fmt.Errorf("write to standard output: %w", *gone)
	}
	err := c.confirm(ctx, question, declinedMessage, hint)
	c.asked = true
	if err == nil {
		c.confirmed = true
	}
	return err
}

// Unanswered reports whether the command has asked for confirmation and never received it.
func (c *Console) Unanswered() bool { return c.asked && !c.confirmed }

func (c *Console) confirm(ctx context.Context, question, declinedMessage, hint string) error {
	if err := c.Err(); err != nil || c.Yes {
		return err
	}
	if !Terminal(c.Stdin) {
		return exit.New(exit.Usage, declinedMessage+": standard input is not a terminal", hint)
	}
	line, err := c.prompt(ctx, question+" [y/N] ")
	switch {
	case ctx.Err() != nil:
		return exit.New(exit.Interrupted, "interrupted: "+declinedMessage, "")
	case err != nil:
		return err
	}
	if isYes(line) {
		c.Yes = true
		return nil
	}
	return exit.New(exit.Failed, declinedMessage+": the answer was not yes", "")
}

// Affirm asks whether a statement is true, and reports whether the user has answered yes. Unlike Confirm, it does not take --yes
// for an answer. It asks nothing and returns false with --yes, or if there is no terminal.
func (c *Console) Affirm(ctx context.Context, question string) (bool, error) {
	if c.Yes || !Terminal(c.Stdin) {
		return false, nil
	}
	line, err := c.prompt(ctx, question+" [y/N] ")
	return isYes(line), err
}

func isYes(answer string) bool {
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes")
}

// Question prompts for a one-line answer. If there is no terminal or the answer is empty, it returns a usage error with the
// given hint.
func (c *Console) Question(ctx context.Context, text, hint string) (string, error) {
	if !Terminal(c.Stdin) {
		return "", exit.New(exit.Usage, strings.TrimRight(text, " ?")+": standard input is not a terminal", hint)
	}
	line, err := c.prompt(ctx, text)
	if err == nil && line == "" {
		err = exit.New(exit.Usage, strings.TrimRight(text, " ?")+": no answer", hint)
	}
	return line, err
}

// prompt prints a question and returns the user's answer without surrounding white space.
func (c *Console) prompt(ctx context.Context, text string) (string, error) {
	// The question goes to stderr, because stdout may be redirected to a file where the user would not see it.
	Tellf(c.Stderr, "%s", text)
	type answer struct {
		line string
		err  error
	}
	// A read from a terminal cannot be cancelled. This goroutine exits when the answer arrives, or with the process after an
	// interrupt.
	got := make(chan answer, 1)
	go func() {
		line, err := bufio.NewReader(c.Stdin).ReadString('\n')
		got <- answer{line, err}
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(c.Stderr)
		return "", ctx.Err()
	case g := <-got:
		if g.err != nil && !errors.Is(g.err, io.EOF) {
			return "", fmt.Errorf("read the answer: %w", g.err)
		}
		if g.err != nil {
			fmt.Fprintln(c.Stderr) // after Ctrl-D the cursor is still on the question's line
		}
		return strings.TrimSpace(g.line), nil
	}
}

// countingMinItems is the smallest number of items for which StartCounter shows progress. Fewer items finish too quickly to need it.
const countingMinItems = 20

// StartCounter shows a progress counter on a terminal. Call the returned function with false after each item, from any goroutine.
// Call it with true at the end to erase the counter.
func (c *Console) StartCounter(what string, total int) func(end bool) {
	if total < countingMinItems || !c.supportsEscapes(c.Stderr) {
		return func(bool) {}
	}
	var mu sync.Mutex
	n := 0
	return func(end bool) {
		mu.Lock()
		defer mu.Unlock()
		if end {
			fmt.Fprint(c.Stderr, "\r\x1b[K")
			return
		}
		n++
		fmt.Fprintf(c.Stderr, "\r%s: %d of %d", what, n, total)
	}
}
