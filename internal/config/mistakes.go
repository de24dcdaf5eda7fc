package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
)

// mistakeMax limits the characters of an error that repeats a name or a value from the input.
const mistakeMax = 400

// Mistake is one error in a file.
type Mistake struct {
	File string
	Line int    // counted from 1; 0 if the mistake belongs to no line
	Key  string // dotted name; empty if the file is not valid TOML
	Text string // one line, saying what to do
}

func (m Mistake) Error() string {
	s := m.File
	if m.Line > 0 {
		s += fmt.Sprintf(":%d", m.Line)
	}
	if m.Key != "" {
		s += ": " + m.Key
	}
	return text.Shorten(s+": "+m.Text, mistakeMax)
}

// Errors is all the mistakes in a file, sorted by line.
type Errors []Mistake

func (e Errors) Error() string {
	all := make([]string, len(e))
	for i, m := range e {
		all[i] = m.Error()
	}
	return strings.Join(all, "\n")
}

// mistakes collects the mistakes in one file.
type mistakes struct {
	file string
	// the line of each key that the file sets
	lines    map[string]int
	list     Errors
	unknowns Errors // unknown keys and enumerated values
}

func (m *mistakes) add(key, format string, args ...any) {
	m.list = append(m.list, Mistake{File: m.file, Line: m.lines[key], Key: key, Text: fmt.Sprintf(format, args...)})
}

// addUnknown records an unknown key, which a newer agent may know. Unknown keys alone do not prevent an
// agent from starting.
func (m *mistakes) addUnknown(key, what, suggestion string) {
	m.unknowns = append(m.unknowns, Mistake{File: m.file, Line: m.lines[key], Key: key, Text: "unknown " + what + suggestion})
}

// addUnknownValue records an unknown enumerated value, which a newer agent may know. The setting keeps its default.
func (m *mistakes) addUnknownValue(key string, err error) {
	m.unknowns = append(m.unknowns, Mistake{File: m.file, Line: m.lines[key], Key: key, Text: err.Error()})
}

// hasMistakeAt reports whether a mistake was already found for any of the keys.
func (m *mistakes) hasMistakeAt(keys ...string) bool {
	return slices.ContainsFunc(m.list, func(x Mistake) bool { return slices.Contains(keys, x.Key) })
}

// err returns all mistakes, including the unknown keys and values. It returns nil if those are the only problems.
func (m *mistakes) err() error {
	if len(m.list) == 0 {
		return nil
	}
	return sorted(append(m.list, m.unknowns...))
}

func sorted(e Errors) Errors {
	slices.SortStableFunc(e, func(a, b Mistake) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Key, b.Key))
	})
	return e
}

// suggest returns "; did you mean …?" for an unknown key, or an empty string if no known key is similar.
func suggest(unknown string, known []string) string {
	if len(unknown) > text.SuggestionMax {
		return ""
	}
	_, last, _ := cutLast(unknown)
	best, bestDistance := "", max(3, len(unknown)/3+1)
	for _, k := range known {
		d := text.Distance(strings.ToLower(unknown), k)
		if _, l, _ := cutLast(k); l == strings.ToLower(last) {
			d = min(d, 2) // the right name in the wrong table
		}
		if d < bestDistance {
			best, bestDistance = k, d
		}
	}
	if best == "" {
		return ""
	}
	return "; did you mean " + best + "?"
}

func cutLast(key string) (before, last string, found bool) {
	if i := strings.LastIndexByte(key, '.'); i >= 0 {
		return key[:i], key[i+1:], true
	}
	return "", key, false
}
