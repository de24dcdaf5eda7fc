package ctl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"ftagent/internal/exit"
)

// confirm asks a yes/no question, unless Yes is set. nothing is the message after a no, and instead says what to do without a terminal.
func (c *console) confirm(ctx context.Context, question, nothing, instead string) error {
	if err := c.Err(); err != nil || c.Yes {
		return err
	}
	if !terminal(c.Stdin) {
		return exit.New(exit.Usage, nothing+": standard input is not a terminal", instead)
	}
	line, err := c.line(ctx, question+" [y/N] ")
	switch {
	case ctx.Err() != nil:
		return exit.New(exit.Interrupted, "interrupted: "+nothing, "")
	case err != nil:
		return err
	}
	switch strings.ToLower(line) {
	case "y", "yes":
		c.Yes = true
		return nil
	}
	return exit.New(exit.Failed, nothing+": the answer was not yes", "")
}

// question asks for a word. Without a terminal, or without an answer, it says what to do instead.
func (c *console) question(ctx context.Context, text, instead string) (string, error) {
	if !terminal(c.Stdin) {
		return "", exit.New(exit.Usage, strings.TrimRight(text, " ?")+": standard input is not a terminal", instead)
	}
	line, err := c.line(ctx, text)
	if err == nil && line == "" {
		err = exit.New(exit.Usage, strings.TrimRight(text, " ?")+": no answer", instead)
	}
	return line, err
}

// line asks a person, and returns the answer without surrounding space.
func (c *console) line(ctx context.Context, text string) (string, error) {
	// The question goes to stderr: stdout may be a file, and then nobody would see it.
	fmt.Fprint(c.Stderr, plain(text))
	type answer struct {
		line string
		err  error
	}
	// A read from a terminal cannot be cancelled. This goroutine ends with the answer, or with the process after an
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

// countingFrom is from how many things a progress line is shown: fewer are done in a moment.
const countingFrom = 20

// counting shows on a terminal how many things are done. Call the returned function once for each, from any goroutine,
// and at the end with end set, which removes the line.
func (c *console) counting(what string, of int) func(end bool) {
	if of < countingFrom || !c.redraws(c.Stderr) {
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
		fmt.Fprintf(c.Stderr, "\r%s: %d of %d", what, n, of)
	}
}
