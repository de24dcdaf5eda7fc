// Package desired converts between a cluster's configuration and the YAML file of "ftctl export" and "ftctl apply". It reads such
// a file, and works out which requests would make the cluster match it. It sends no requests itself.
package desired

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// Version is the version of the file format.
const Version = 1

// File is a valid file for "ftctl apply". It says nothing about anything that it does not list.
type File struct {
	Settings   []Setting
	Rules      []Rule
	Exemptions []Exemption
	Guests     []Guest
	Groups     []Group
	Pairs      []Pair
}

// Field is a value that a file may omit.
type Field[T any] struct {
	Value T
	Line  int // Line is 0 if the file omits the value.
}

// IsSet reports whether the file has the value.
func (f Field[T]) IsSet() bool { return f.Line > 0 }

// Or returns the file's value, or current if the file omits it.
func (f Field[T]) Or(current T) T {
	if f.IsSet() {
		return f.Value
	}
	return current
}

// orNil returns the file's value, or nil if the file omits it.
func (f Field[T]) orNil() *T {
	if f.IsSet() {
		return &f.Value
	}
	return nil
}

// Setting is the desired value of a cluster setting.
type Setting struct {
	Key   string
	Value string // Value is in TOML notation, as the cluster stores it. It is empty if the setting is to be removed.
	Line  int
}

// Rule is the desired state of a standing rule.
type Rule struct {
	Pattern  string
	Line     int
	Absent   bool
	Replicas Field[int] // The value 0 stands for the setting protect.replicas.
	Delay    Field[time.Duration]
	Options  Options
}

// Exemption names the guests that no standing rule may protect.
type Exemption struct {
	Name   string // Name is the name or the UUID of a guest, or a pattern.
	Line   int
	Absent bool // Absent is true if a pattern is to be removed.
}

// Separation says how far apart the instances of a guest or pair must be. At most one of its values differs from the default.
type Separation struct {
	Level Field[ft.Level] // The value ft.LevelUnset stands for the setting policy.separation.
	By    Field[ft.SeparateBy]
}

// Guest is the desired protection of a guest.
type Guest struct {
	Name       string // Name is the guest's name in libvirt, or its UUID.
	Line       int
	Absent     bool // Absent is true if the guest must not be protected.
	Kind       Field[ft.Mechanism]
	Replicas   Field[int]
	After      Field[[]string]
	Options    Options
	Autostart  Field[bool]
	Separation Separation
}

// Group is the desired state of a group.
type Group struct {
	Name       string
	Line       int
	Absent     bool
	Members    Field[[]string]
	Keep       Field[int]
	Pinned     Field[[]string]
	SeparateBy Field[ft.SeparateBy]
}

// Pair is the desired state of a replicated pair.
type Pair struct {
	Name               string
	Line               int
	Absent             bool
	Primary, Secondary Field[string]
	Separation         Separation
	Pinned             Field[bool]
	Migration          Field[*ft.MigrationOptions] // The value nil stands for no options.
}

// Problem is a reason why a line of a file cannot be applied.
type Problem struct {
	Line int    `json:"line"`           // the line in the file, from 1
	Text string `json:"error"`          // what is wrong
	Hint string `json:"hint,omitempty"` // what to do about it
	// IsRefusal is true if the line is valid, but the cluster's current state does not permit the change.
	IsRefusal bool `json:"-"`
}

// Problems collects the problems of a file.
type Problems []Problem

// ProblemsShownMax limits the problems that a command prints, because a file in another format can have one on every line.
const ProblemsShownMax = 20

// problemTextMax limits the characters of a problem, which may repeat a long name from the file.
const problemTextMax = 300

func (p *Problems) addf(line int, format string, args ...any) {
	*p = append(*p, Problem{Line: line, Text: text.Shorten(fmt.Sprintf(format, args...), problemTextMax)})
}

// Sorted returns the problems in the order of their lines, without repetitions.
func (p Problems) Sorted() Problems {
	byLine := func(a, b Problem) int { return cmp.Compare(a.Line, b.Line) }
	return slices.Compact(slices.SortedStableFunc(slices.Values(p), byLine))
}
