package ui

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"ftagent/internal/base/text"
)

// Format is the value of -o. The zero value is formatTable.
type Format uint8

// These are the output formats.
const (
	formatTable Format = iota
	FormatWide
	formatJSON
	FormatYAML
	FormatDiscovery // only for ftctl hosts
	FormatHTML      // only for ftctl report
)

// FormatNames are the values of -o for every command.
var FormatNames = []string{"table", "wide", "json", "yaml"}

func (f Format) String() string {
	return slices.Concat(FormatNames, []string{DiscoveryName, "html"})[f]
}

// Type returns the placeholder for the flag's value in the help.
func (f Format) Type() string { return "FORMAT" }

// Set parses the flag's value.
func (f *Format) Set(s string) error {
	i := slices.Index(FormatNames, s)
	if i < 0 {
		return fmt.Errorf("want %s", strings.Join(FormatNames, ", "))
	}
	*f = Format(i)
	return nil
}

// ForPeople reports whether the format is human-readable, which means table or wide.
func (f Format) ForPeople() bool { return f == formatTable || f == FormatWide }

// IsJSON reports whether the format is json.
func (f Format) IsJSON() bool { return f == formatJSON }

// EncodeJSON encodes a value the way ftctl prints all JSON. The output is indented by two spaces and ends with a newline.
// Terminal control characters are escaped, but HTML characters are not.
func EncodeJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(v)
	return []byte(text.Visible(b.String())), err
}

// Page is a buffer for human-readable output. It knows the width and color support of the stream that it will be written to.
type Page struct {
	bytes.Buffer
	color bool // The stream supports colors.
	// The format is -o wide, so nothing is omitted.
	wide    bool
	columns int  // columns is the layout width, or 0 for unlimited.
	wraps   bool // Long lines are wrapped. This is false for a pipe, so that grep sees complete lines.
	drained drainStatus
	names   func(pair string) string // see Console.DisplayName
}

// displayName returns the display name of a pair.
func (p *Page) displayName(pair string) string {
	if p.names == nil {
		return pair
	}
	return p.names(pair)
}

// Bytes returns the escaped text, like String.
func (p *Page) Bytes() []byte { return []byte(p.String()) }

// String returns the text. Control characters in names and reasons are escaped.
func (p *Page) String() string { return finalText(p.Buffer.String()) }

// Linef prints a line that is never wrapped. Line breaks in the format are kept, and those in the arguments are escaped.
func (p *Page) Linef(format string, args ...any) { p.WriteString(sprintfProse(format+"\n", args...)) }

// items prints items on one line, separated by three spaces. Items that do not fit the terminal continue on the next line.
func (p *Page) items(all []string) {
	column := 0
	for i, part := range all {
		part = oneLine(part)
		n := width(part)
		switch {
		case i == 0:
		case p.wraps && column+3+n > p.columns:
			p.WriteByte('\n')
			column = 0
		default:
			p.WriteString("   ")
			column += 3
		}
		p.WriteString(part)
		column += n
	}
	p.WriteByte('\n')
}

// Parf prints a paragraph. Words that do not fit the terminal continue on the next line, indented by indent spaces.
func (p *Page) Parf(indent int, format string, args ...any) {
	column := 0
	for i, word := range strings.Split(sprintfProse(format, args...), " ") {
		n := width(word)
		switch {
		case i == 0:
		case p.wraps && column+1+n > p.columns && column > indent:
			p.WriteString("\n" + strings.Repeat(" ", indent))
			column = indent
		default:
			p.WriteByte(' ')
			column++
		}
		p.WriteString(word)
		column += n
	}
	p.WriteByte('\n')
}

// style is a text color or weight, as the parameter of an ANSI SGR escape sequence. The empty style is plain text.
type style string

const (
	styleGood style = "32"   // green
	styleWarn style = "33"   // yellow
	styleBad  style = "31"   // red
	styleHead style = "1"    // bold
	styleLoud style = "1;31" // bold red
)

// paint applies a style to a text if the stream supports colors.
func (p *Page) paint(s style, text string) string {
	if !p.color || s == "" || text == "" {
		return text
	}
	return ownEscape + string(s) + "m" + text + ownEscape + "0m"
}

// Terminal reports whether a stream is a terminal.
func Terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// terminalWidth returns the width of a terminal. It returns 0 if the stream is not a terminal or its width is unknown.
func terminalWidth(stream any) int {
	if !Terminal(stream) {
		return 0
	}
	n, _, err := term.GetSize(int(stream.(*os.File).Fd()))
	if err != nil {
		return 0
	}
	return n
}

// DiscoveryName is the name of FormatDiscovery.
const DiscoveryName = "prometheus-sd"

// DryRun is the last line of a dry run.
const DryRun = "dry run: nothing was changed"
