package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"ftagent/internal/ft"
)

// This file decodes [[rules]], the affinity and anti-affinity rules for the placement of guests. It also has the helpers for
// all lists of tables, such as [[fence]]. In messages, an entry of such a list has a name like rules[0], and its fields have
// names like rules[0].type.

// rulesTable is a list of tables, [[rules]], with the same fields as a rule in a snapshot.
const rulesTable = "rules"

// decodeRules decodes [[rules]].
func (d *decoder) decodeRules(p toml.Primitive) {
	names := map[string]bool{}
	for i, fields := range d.list(rulesTable, "rule", p) {
		entry := fmt.Sprintf("%s[%d]", rulesTable, i)
		d.mistakes.lines[entry] = d.lineOfEntry(entry, fields)
		rule := d.decodeRule(entry, fields)
		if rule.Name != "" && names[rule.Name] {
			d.mistakes.add(entry, "there is already a rule %q", rule.Name)
		}
		names[rule.Name] = true
		d.config.Rules = append(d.config.Rules, rule)
	}
}

// decodeRule decodes the fields of one rule. Name, type and members are required.
func (d *decoder) decodeRule(entry string, fields map[string]toml.Primitive) ft.Rule {
	r := ft.Rule{Level: ft.LevelHost}
	keys := []key{
		{"name", "", str(&r.Name, "name", ft.CheckName)},
		{"type", "", enum(&r.Type, "affinity, anti-affinity")},
		{"members", "", stringList(&r.Members, "list of names or patterns of guests or pairs", checkMember)},
		{"scope", "", enum(&r.Scope, "primary, secondary, both")},
		{"level", "", enum(&r.Level, "host, chassis, rack, pod, datacenter")},
	}
	d.decodeFields(entry, fields, keys)
	for _, name := range []string{"name", "type", "members"} {
		if _, ok := fields[name]; !ok {
			d.mistakes.add(entry, "%s missing: a rule has a name, a type and members", name)
		}
	}
	if _, ok := fields["members"]; ok && len(r.Members) == 0 && !d.mistakes.hasMistakeAt(entry+".members") {
		d.mistakes.add(entry+".members", "it has no members")
	}
	return r
}

// checkMember validates the name of a rule's member, or a pattern for such names.
func checkMember(member string) error {
	if ft.IsPattern(member) {
		return ft.CheckPattern(member)
	}
	return ft.CheckName(member)
}

// list returns the entries of a list of tables. what describes one entry, for errors.
func (d *decoder) list(table, what string, p toml.Primitive) (listEntries []map[string]toml.Primitive) {
	d.mistakes.lines[table] = d.line(p, depthMax)
	var v valueProbe
	d.readValue(p, &v)
	if _, ok := v.v.([]map[string]any); !ok {
		d.mistakes.add(table, "it is a list of tables: write [[%s]] above each %s", table, what)
		return nil
	}
	if err := d.meta.PrimitiveDecode(p, &listEntries); err != nil {
		d.mistakes.add(table, "%s", oneLine(err.Error()))
		return nil
	}
	return listEntries
}

// decodeFields decodes the fields of one entry in a list of tables.
func (d *decoder) decodeFields(entry string, fields map[string]toml.Primitive, keys []key) {
	var known []string
	for _, k := range keys {
		known = append(known, k.name)
		p, ok := fields[k.name]
		if !ok {
			continue
		}
		var v valueProbe
		full := entry + "." + k.name
		d.mistakes.lines[full] = cmp.Or(d.entryKeyLines[full], max(d.readValue(p, &v), d.mistakes.lines[entry]))
		if err := k.value.set(v.v); err != nil {
			d.mistakes.add(full, "%v", err)
		}
	}
	for name, p := range fields {
		if !slices.Contains(known, name) {
			d.mistakes.lines[entry+"."+name] = d.lineOfField(entry+"."+name, p)
			d.mistakes.addUnknown(entry+"."+name, "key", suggest(name, known))
		}
	}
}

// lineOfField returns the line of a key in an entry of a list of tables.
func (d *decoder) lineOfField(full string, p toml.Primitive) int {
	return cmp.Or(d.entryKeyLines[full], d.line(p, depthMax))
}

// lineOfEntry returns the line of the first key in an entry of a list of tables.
func (d *decoder) lineOfEntry(entry string, fields map[string]toml.Primitive) int {
	line := 0
	for name, p := range fields {
		if l := d.lineOfField(entry+"."+name, p); l > 0 && (line == 0 || l < line) {
			line = l
		}
	}
	return line
}

var (
	entryLine = regexp.MustCompile(`^\s*\[\[\s*([A-Za-z_]+)\s*\]\]`)
	keyLine   = regexp.MustCompile(`^\s*([A-Za-z_]+)\s*[.=]`)
)

// entryLines returns the line number of each key below a [[table]] header, by names such as notify[1].url. It is needed because
// the TOML decoder remembers only the last line of a key that occurs in several entries.
func entryLines(text string) map[string]int {
	lines := map[string]int{}
	n := map[string]int{}
	at := ""
	for i, line := range strings.Split(text, "\n") {
		if m := entryLine.FindStringSubmatch(line); m != nil {
			at = fmt.Sprintf("%s[%d].", m[1], n[m[1]])
			n[m[1]]++
		} else if tableLine.MatchString(line) {
			at = ""
		} else if m := keyLine.FindStringSubmatch(line); m != nil && at != "" && lines[at+m[1]] == 0 {
			lines[at+m[1]] = i + 1
		}
	}
	return lines
}
