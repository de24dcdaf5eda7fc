package desired

import (
	"strings"

	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// This file reads groups and replicated pairs, and the keys for the separation, which guests have too.

// keepMax only bounds the number. ft.CheckKeep compares it with the number of members.
const keepMax = 100

func (r *reader) group(e entry) Group {
	group := Group{Line: e.line}
	e.key = "a group"
	r.fields(e, "name", map[string]func(entry){
		"name":        func(e entry) { group.Name = r.checkedName(e) },
		"state":       func(e entry) { group.Absent = r.isAbsent(e) },
		"members":     func(e entry) { group.Members = r.names(e) },
		"keep":        func(e entry) { group.Keep = r.number(e, 1, keepMax) },
		"pinned":      func(e entry) { group.Pinned = r.names(e) },
		"separate_by": func(e entry) { group.SeparateBy = r.separateBy(e) },
	})
	return group
}

func (r *reader) pair(e entry) Pair {
	pair := Pair{Line: e.line}
	e.key = "a pair"
	r.fields(e, "name", map[string]func(entry){
		"name":        func(e entry) { pair.Name = r.checkedName(e) },
		"state":       func(e entry) { pair.Absent = r.isAbsent(e) },
		"primary":     func(e entry) { pair.Primary = r.text(e) },
		"secondary":   func(e entry) { pair.Secondary = r.text(e) },
		"separation":  func(e entry) { r.separationLevel(e, &pair.Separation) },
		"separate_by": func(e entry) { r.separationLabels(e, &pair.Separation) },
		"pinned":      func(e entry) { pair.Pinned = r.boolean(e) },
		"migration":   func(e entry) { pair.Migration = r.migration(e) },
	})
	return pair
}

// checkedName returns the name of a group or pair.
func (r *reader) checkedName(e entry) string {
	name := r.text(e)
	if err := ft.CheckName(name.Value); err != nil && name.IsSet() {
		r.problems.addf(e.line, "%v", err)
	}
	return name.Value
}

// separationLevel reads the key "separation" into s.
func (r *reader) separationLevel(e entry, s *Separation) {
	level, err := ft.ParseLevel(e.value.Value)
	switch {
	case level == ft.LevelHost:
		r.problems.addf(e.line, "separation can only be wider than policy.separation; write (separate_by: [host])")
	case e.value.Value != bySetting && (err != nil || level == ft.LevelUnset):
		r.problems.addf(e.line, "separation must be default, chassis, rack, pod or datacenter, but is %s; use separate_by for other labels", describe(e.value))
	}
	s.Level = Field[ft.Level]{level, e.line}
	r.checkOneSeparation(e, s)
}

// separationLabels reads the key "separate_by" into s.
func (r *reader) separationLabels(e entry, s *Separation) {
	s.By = r.separateBy(e)
	r.checkOneSeparation(e, s)
}

func (r *reader) checkOneSeparation(e entry, s *Separation) {
	if s.Level.Value != ft.LevelUnset && len(s.By.Value) > 0 {
		r.problems.addf(e.line, "separation and separate_by exclude each other; write (separation: default) or (separate_by: [])")
	}
}

func (r *reader) separateBy(e entry) Field[ft.SeparateBy] {
	names := r.names(e)
	if err := ft.SeparateBy(names.Value).Check(); err != nil {
		r.problems.addf(e.line, "separate_by: %v", err)
	}
	return Field[ft.SeparateBy]{names.Value, names.Line}
}

// migrationKey returns the key for one of ft.MigrationOptionNames.
func migrationKey(option string) string { return strings.ReplaceAll(option, "-", "_") }

// migration reads all migration options of a pair.
func (r *reader) migration(e entry) Field[*ft.MigrationOptions] {
	var options ft.MigrationOptions
	readers := map[string]func(entry){}
	for _, name := range ft.MigrationOptionNames {
		readers[migrationKey(name)] = func(e entry) {
			if err := config.SetMigrationOption(&options, name, e.value.Value); err != nil {
				r.problems.addf(e.line, "%s: %v", e.key, err)
			}
		}
	}
	r.fields(e, "", readers)
	if options == (ft.MigrationOptions{}) {
		return Field[*ft.MigrationOptions]{nil, e.line}
	}
	return Field[*ft.MigrationOptions]{&options, e.line}
}
