package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"
)

// format is the value of -o. The zero value is formatTable.
type format uint8

const (
	formatTable format = iota
	formatWide
	formatJSON
	formatYAML
	formatDiscovery // only for ftctl hosts
)

var formatNames = []string{"table", "wide", "json", "yaml"}

func (f format) String() string {
	if f == formatDiscovery {
		return discoveryName
	}
	return formatNames[f]
}

// Type returns the placeholder for the flag's value in the help.
func (f format) Type() string { return "FORMAT" }

// Set parses the flag's value.
func (f *format) Set(s string) error {
	i := slices.Index(formatNames, s)
	if i < 0 {
		return fmt.Errorf("want %s", strings.Join(formatNames, ", "))
	}
	*f = format(i)
	return nil
}

// text reports whether the output is for people.
func (f format) text() bool { return f == formatTable || f == formatWide }

// encodeJSON formats all JSON output: indented by two spaces, no HTML escapes, a newline at the end.
func encodeJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(v)
	return b.Bytes(), err
}

// page collects text for people before it is written to a stream.
type page struct {
	bytes.Buffer
	color   bool // the stream shows colors
	wide    bool
	columns int  // width for the layout; 0: unlimited
	wraps   bool // longer lines are wrapped; in a pipe they stay whole, for grep
	drained drained
}

// Bytes and String return the text. Control characters in names and reasons are escaped.
func (p *page) Bytes() []byte { return []byte(p.String()) }

func (p *page) String() string { return plain(p.Buffer.String()) }

func (p *page) linef(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

// parts prints a line of figures. What does not fit the terminal continues on the next line.
func (p *page) parts(all []string) {
	at := 0
	for i, part := range all {
		n := width(part)
		switch {
		case i == 0:
		case p.wraps && at+3+n > p.columns:
			p.WriteByte('\n')
			at = 0
		default:
			p.WriteString("   ")
			at += 3
		}
		p.WriteString(part)
		at += n
	}
	p.WriteByte('\n')
}

// parf prints a line of words. What does not fit the terminal continues on the next line, indented by this much.
func (p *page) parf(indent int, format string, args ...any) {
	at := 0
	for i, word := range strings.Split(fmt.Sprintf(format, args...), " ") {
		n := width(word)
		switch {
		case i == 0:
		case p.wraps && at+1+n > p.columns && at > indent:
			p.WriteString("\n" + strings.Repeat(" ", indent))
			at = indent
		default:
			p.WriteByte(' ')
			at++
		}
		p.WriteString(word)
		at += n
	}
	p.WriteByte('\n')
}

// style is a color by its meaning, as an SGR parameter; empty is plain.
type style string

const (
	styleGood style = "32"   // green
	styleWarn style = "33"   // yellow
	styleBad  style = "31"   // red
	styleHead style = "1"    // bold
	styleLoud style = "1;31" // bold red
)

func (p *page) paint(s style, text string) string {
	if !p.color || s == "" || text == "" {
		return text
	}
	return "\x1b[" + string(s) + "m" + text + "\x1b[0m"
}

// terminal reports whether a stream is a terminal.
func terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// columns returns the width of a terminal; 0 if the stream is none, or its width is unknown.
func columns(stream any) int {
	if !terminal(stream) {
		return 0
	}
	n, _, err := term.GetSize(int(stream.(*os.File).Fd()))
	if err != nil {
		return 0
	}
	return n
}
