// Package reasons is the catalogue of the leader's reasons: it gives each code its text, its severity and its remedy.
//
// A decision returns a kind with its arguments, such as reasons.RunsElsewhere.With(host). The manual's list is generated from this
// package. Each file has the kinds of one subject.
package reasons

import (
	"slices"

	"ftagent/internal/ft"
)

// all is filled while the package's variables are initialised, and does not change afterwards.
var all []*ft.ReasonKind

// All returns every kind.
func All() []*ft.ReasonKind { return slices.Clone(all) }

// define adds a kind to the catalogue. It takes at most one remedy.
func define(level ft.ReasonLevel, code, text string, remedy []string) *ft.ReasonKind {
	kind := &ft.ReasonKind{Code: code, Level: level, Text: text}
	if len(remedy) > 0 {
		kind.Remedy = remedy[0]
	}
	all = append(all, kind)
	return kind
}

func note(code, text string, remedy ...string) *ft.ReasonKind {
	return define(ft.LevelNote, code, text, remedy)
}

func refusal(code, text string, remedy ...string) *ft.ReasonKind {
	return define(ft.LevelRefusal, code, text, remedy)
}

func warning(code, text string, remedy ...string) *ft.ReasonKind {
	return define(ft.LevelWarning, code, text, remedy)
}

func critical(code, text string, remedy ...string) *ft.ReasonKind {
	return define(ft.LevelCritical, code, text, remedy)
}

// aboutReplica defines a kind whose subject is the guest's replica on {host}.
func aboutReplica(code string, level ft.ReasonLevel, predicate string) *ft.ReasonKind {
	kind := define(level, code, "its replica on {host} "+predicate, nil)
	kind.OfReplica = "it " + predicate
	return kind
}
