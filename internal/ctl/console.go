package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"sigs.k8s.io/yaml"
)

// console is the streams of one run of ftctl.
type console struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Format         format
	NoColor        bool
	// Yes means that every question is confirmed: by --yes, or because a person has confirmed one of this command.
	Yes bool

	failed atomic.Pointer[error] // the first write that has failed
}

// Err returns the error of the first write that has failed. Confirm does, too, so nothing is changed unseen.
func (c *console) Err() error {
	if err := c.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (c *console) writeTo(to io.Writer, out []byte) error {
	if _, err := to.Write(out); err != nil {
		c.failed.CompareAndSwap(nil, new(fmt.Errorf("write to standard output: %w", err)))
	}
	return c.Err()
}

// write writes data to stdout.
func (c *console) write(out []byte) error { return c.writeTo(c.Stdout, out) }

// print writes v to stdout in the format of -o. text writes it for people.
func (c *console) print(v any, text func(*page)) error {
	var out []byte
	var err error
	switch c.Format {
	case formatJSON:
		out, err = encodeJSON(v)
	case formatYAML:
		out, err = yaml.Marshal(v)
	case formatTable, formatWide, formatDiscovery:
		c.Show(text)
		return c.Err()
	}
	if err != nil {
		return fmt.Errorf("encode as %v: %w", c.Format, err)
	}
	return c.write(out)
}

// Result is Print for a text of one line, or of none if it is empty.
func (c *console) Result(v any, line string) error {
	return c.print(v, func(p *page) {
		if line != "" {
			p.linef("%s", line)
		}
	})
}

// Stream is Print for one value of many: programs get one per line.
func (c *console) Stream(v any, text func(*page)) error {
	if c.Format.text() {
		return c.print(v, text)
	}
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode as %v: %w", c.Format, err)
	}
	if c.Format == formatYAML {
		b = append([]byte("--- "), b...) // JSON is also YAML
	}
	return c.write(append(b, '\n'))
}

// people returns where text for people is written: stdout, unless -o puts data there.
func (c *console) people() io.Writer {
	if c.Format.text() {
		return c.Stdout
	}
	return c.Stderr
}

// Show writes text for people, whatever -o says.
func (c *console) Show(text func(*page)) {
	p := c.page(c.people())
	if text(p); p.Len() > 0 {
		_ = c.writeTo(c.people(), p.Bytes()) // see Err
	}
}

// Say is Show for one line.
func (c *console) Say(format string, args ...any) { c.Show(func(p *page) { p.linef(format, args...) }) }

// Warn writes a line to stderr.
func (c *console) Warn(format string, args ...any) { tellf(c.Stderr, "ftctl: "+format+"\n", args...) }

// columnsMin is the width of the layout if the output has none.
const columnsMin = 80

// page returns an empty page for a stream.
func (c *console) page(to io.Writer) *page {
	p := &page{wide: c.Format == formatWide, columns: cmp.Or(columns(to), columnsMin), wraps: terminal(to)}
	p.color = c.redraws(to) && !c.NoColor && c.Getenv("NO_COLOR") == ""
	if n, err := strconv.Atoi(c.Getenv("COLUMNS")); err == nil && n > 0 {
		p.columns, p.wraps = n, true
	}
	return p
}

// redraws reports whether a stream is a terminal that understands escape sequences.
func (c *console) redraws(to io.Writer) bool { return terminal(to) && c.Getenv("TERM") != "dumb" }
