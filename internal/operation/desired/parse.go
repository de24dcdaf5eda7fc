package desired

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// bySetting is the value of the keys "replicas" and "separation" that stands for the corresponding cluster setting.
const bySetting = "default"

// Parse reads a file, and validates everything that does not depend on the cluster. The File is valid only if there are no
// problems.
func Parse(data []byte) (File, Problems) {
	var file File
	r := &reader{}
	root := parseYAML(data, &r.problems)
	if root == nil {
		return file, r.problems
	}
	r.fields(newEntry("the file", root.Line, root), "", map[string]func(entry){
		"version":    r.version,
		"settings":   func(e entry) { file.Settings = r.settings(e) },
		"rules":      func(e entry) { file.Rules = readSection(r, e, r.rule) },
		"exemptions": func(e entry) { file.Exemptions = r.exemptions(e) },
		"guests":     func(e entry) { file.Guests = readSection(r, e, r.guest) },
		"groups":     func(e entry) { file.Groups = readSection(r, e, r.group) },
		"pairs":      func(e entry) { file.Pairs = readSection(r, e, r.pair) },
	})
	refuseRepeated(r, file.Settings, func(s Setting) (string, int) { return s.Key, s.Line })
	refuseRepeated(r, file.Rules, func(rule Rule) (string, int) { return rule.Pattern, rule.Line })
	refuseRepeated(r, file.Guests, func(g Guest) (string, int) { return g.Name, g.Line })
	refuseRepeated(r, file.Groups, func(g Group) (string, int) { return g.Name, g.Line })
	refuseRepeated(r, file.Pairs, func(p Pair) (string, int) { return p.Name, p.Line })
	return file, r.problems.Sorted()
}

// readSection reads each item of a top-level list, which may have no value.
func readSection[T any](r *reader, e entry, read func(entry) T) (all []T) {
	if isNull(e.value) {
		return nil
	}
	for item := range r.list(e) {
		all = append(all, read(item))
	}
	return all
}

// refuseRepeated adds a problem for each item that has the name of an earlier one.
func refuseRepeated[T any](r *reader, items []T, identify func(T) (name string, line int)) {
	lineOf := map[string]int{}
	for _, item := range items {
		name, line := identify(item)
		if first, isRepeated := lineOf[name]; isRepeated && name != "" && !r.hasGivenUp() {
			r.problems.addf(line, "%q is already on line %d", name, first)
			continue
		}
		lineOf[name] = line
	}
}

func (r *reader) version(e entry) {
	if version, _ := strconv.ParseFloat(e.value.Value, 64); version != Version {
		r.problems.addf(e.line, "version is %s, but this ftctl reads only version %d", describe(e.value), Version)
	}
}

func (r *reader) exemptions(e entry) (all []Exemption) {
	if isNull(e.value) {
		return nil
	}
	for item := range r.items(e) {
		all = append(all, r.exemption(item))
	}
	return all
}

func (r *reader) exemption(e entry) Exemption {
	exemption := Exemption{Line: e.line}
	e.key = "an exemption"
	switch {
	case e.value.Kind != yaml.MappingNode:
		exemption.Name = r.text(e).Value
	case slices.ContainsFunc(e.value.Content, func(n *yaml.Node) bool { return n.Value == "name" }):
		r.problems = append(r.problems, Problem{Line: e.line, Text: "an exemption must be only the name of a guest", Hint: "to end an exemption, list the guest under guests, which protects it"})
	default:
		r.fields(e, "pattern", map[string]func(entry){
			"pattern": func(e entry) { exemption.Name = r.pattern(e) },
			"state":   func(e entry) { exemption.Absent = r.isAbsent(e) },
		})
	}
	return exemption
}

// isAbsent reads the key "state".
func (r *reader) isAbsent(e entry) bool { return r.word(e, "present", "absent") == "absent" }

func (r *reader) settings(e entry) []Setting {
	if isNull(e.value) {
		return nil
	}
	return r.settingsBelow("", e, 0)
}

// settingsBelow reads a mapping of settings. Their names may be dotted, or nested like the tables of ftagent.toml.
func (r *reader) settingsBelow(prefix string, e entry, depth int) (all []Setting) {
	for _, child := range r.mapping(e, depth) {
		child.key = prefix + child.key
		if r.hasGivenUp() {
			break
		}
		isTable := slices.ContainsFunc(config.ClusterKeys(), func(key string) bool { return strings.HasPrefix(key, child.key+".") })
		if isTable {
			all = append(all, r.settingsBelow(child.key+".", child, depth+1)...)
		} else if err := config.CheckClusterKey(child.key); err != nil {
			r.problems.addf(child.line, "%v", err)
		} else {
			all = append(all, Setting{Key: child.key, Value: r.settingValue(child), Line: child.line})
		}
	}
	return all
}

// settingValue returns a setting's value in TOML notation, or an empty string if the setting is to be removed.
func (r *reader) settingValue(e entry) string {
	typed := e.value.Value
	switch {
	case isNull(e.value): // A value that was forgotten must not remove the setting.
		r.problems = append(r.problems, Problem{Line: e.line, Text: e.key + " has no value", Hint: "to remove a setting, write {state: absent} as its value"})
		return ""
	case e.value.Kind == yaml.MappingNode:
		r.checkRemoval(e)
		return ""
	case e.value.Kind == yaml.SequenceNode:
		typed = config.List(r.names(e).Value)
	}
	value, err := config.ClusterValue(e.key, typed)
	if err == nil {
		return value
	}
	for _, other := range tomlSpellings(e.value) {
		if value, err := config.ClusterValue(e.key, other); err == nil {
			return value
		}
	}
	r.problems.addf(e.line, "%v", err)
	return ""
}

// tomlSpellings returns what a scalar such as yes, 010 or .25 can mean in the notation of ftagent.toml. Tools such as Ansible turn
// the word off into false.
func tomlSpellings(n *yaml.Node) []string {
	if value, isBoolean := booleanOf(n); isBoolean && value {
		return []string{"true"}
	} else if isBoolean {
		return []string{"false", "off"}
	}
	if number, err := strconv.ParseFloat(n.Value, 64); err == nil {
		return []string{strconv.FormatFloat(number, 'f', -1, 64)}
	}
	return nil
}

// checkRemoval adds a problem unless a mapping is {state: absent}.
func (r *reader) checkRemoval(e entry) {
	entries := r.mapping(e, 0)
	if len(entries) != 1 || entries[0].key != "state" || entries[0].value.Value != "absent" {
		r.problems = append(r.problems, Problem{Line: e.line, Text: e.key + " must be a value or a list", Hint: "to remove a setting, write {state: absent} as its value"})
	}
}

func (r *reader) rule(e entry) Rule {
	rule := Rule{Line: e.line}
	e.key = "a rule"
	r.fieldsWithOptions(e, "pattern", &rule.Options, map[string]func(entry){
		"pattern":  func(e entry) { rule.Pattern = r.pattern(e) },
		"state":    func(e entry) { rule.Absent = r.isAbsent(e) },
		"replicas": func(e entry) { rule.Replicas = r.ruleReplicas(e) },
		"delay":    func(e entry) { rule.Delay = r.delay(e) },
	})
	return rule
}

func (r *reader) pattern(e entry) string {
	pattern := r.text(e)
	if err := ft.CheckPattern(pattern.Value); err != nil && pattern.IsSet() {
		r.problems.addf(e.line, "%v", err)
	}
	return pattern.Value
}

func (r *reader) ruleReplicas(e entry) Field[int] {
	if e.value.Value == bySetting {
		return Field[int]{0, e.line}
	}
	return r.number(e, 1, ft.MaxReplicas)
}

func (r *reader) delay(e entry) Field[time.Duration] {
	delay, err := config.ParseDuration(e.value.Value)
	if err != nil || delay < ft.RuleWaitMin || delay > ft.RuleWaitMax {
		r.problems.addf(e.line, "delay must be a time from %s to %s, such as 5m, but is %s", delayText(ft.RuleWaitMin), delayText(ft.RuleWaitMax), describe(e.value))
		return Field[time.Duration]{}
	}
	return Field[time.Duration]{delay, e.line}
}

func (r *reader) guest(e entry) Guest {
	guest := Guest{Line: e.line}
	e.key = "a guest"
	r.fieldsWithOptions(e, "name", &guest.Options, map[string]func(entry){
		"name":           func(e entry) { guest.Name = r.text(e).Value },
		"state":          func(e entry) { guest.Absent = r.isAbsent(e) },
		"kind":           func(e entry) { guest.Kind = r.kind(e) },
		"replicas":       func(e entry) { guest.Replicas = r.number(e, 1, ft.MaxReplicas) },
		"after":          func(e entry) { guest.After = r.names(e) },
		"preferred_host": func(e entry) { r.preferredHost(e, &guest.Options) },
		"autostart":      func(e entry) { guest.Autostart = r.boolean(e) },
		"separation":     func(e entry) { r.separationLevel(e, &guest.Separation) },
		"separate_by":    func(e entry) { r.separationLabels(e, &guest.Separation) },
	})
	return guest
}

func (r *reader) kind(e entry) Field[ft.Mechanism] {
	if r.word(e, "mirror", "colo") == "colo" {
		return Field[ft.Mechanism]{ft.MechanismCOLO, e.line}
	}
	return Field[ft.Mechanism]{ft.MechanismMirror, e.line}
}
