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

// defaultReplicas is the value of a rule's key "replicas" that stands for the setting protect.replicas.
const defaultReplicas = "default"

// Parse reads a file, and validates everything that does not depend on the cluster. The File is valid only if there are no
// problems.
func Parse(data []byte) (File, Problems) {
	var file File
	r := &reader{}
	root := parseYAML(data, &r.problems)
	if root == nil {
		return file, r.problems
	}
	r.fields(newEntry("the file", root.Line, root), map[string]func(entry){
		"version":    r.version,
		"settings":   func(e entry) { file.Settings = r.settings(e) },
		"rules":      func(e entry) { file.Rules = readSection(r, e, r.rule) },
		"exemptions": func(e entry) { file.Exemptions = readSection(r, e, r.exemption) },
		"guests":     func(e entry) { file.Guests = readSection(r, e, r.guest) },
	})
	refuseRepeated(r, file.Settings, func(s Setting) (string, int) { return s.Key, s.Line })
	refuseRepeated(r, file.Rules, func(rule Rule) (string, int) { return rule.Pattern, rule.Line })
	refuseRepeated(r, file.Guests, func(g Guest) (string, int) { return g.Name, g.Line })
	return file, r.problems.Sorted()
}

// readSection reads each item of a top-level list, which may have no value.
func readSection[T any](r *reader, e entry, read func(entry) T) (all []T) {
	if isNull(e.value) {
		return nil
	}
	for _, item := range r.list(e) {
		all = append(all, read(item))
	}
	return all
}

// refuseRepeated adds a problem for each item that has the name of an earlier one.
func refuseRepeated[T any](r *reader, items []T, identify func(T) (name string, line int)) {
	lineOf := map[string]int{}
	for _, item := range items {
		name, line := identify(item)
		if first, isRepeated := lineOf[name]; isRepeated && name != "" {
			r.problems.addf(line, "%q is already on line %d", name, first)
			continue
		}
		lineOf[name] = line
	}
}

func (r *reader) version(e entry) {
	if e.value.Value != strconv.Itoa(Version) {
		r.problems.addf(e.line, "version is %s, but this ftctl reads only version %d", describe(e.value), Version)
	}
}

func (r *reader) exemption(e entry) Field[string] {
	if e.value.Kind == yaml.MappingNode {
		r.problems = append(r.problems, Problem{Line: e.line, Text: "an exemption must be only the name of a guest", Hint: "to end an exemption, list the guest under guests, which protects it"})
		return Field[string]{}
	}
	e.key = "an exemption"
	return r.text(e)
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
	case e.value.ShortTag() == "!!bool":
		typed = strings.ToLower(typed)
	}
	value, err := config.ClusterValue(e.key, typed)
	if err != nil {
		r.problems.addf(e.line, "%v", err)
	}
	return value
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
	hasPattern := false
	r.fields(e, map[string]func(entry){
		"pattern":       func(e entry) { rule.Pattern, hasPattern = r.pattern(e), true },
		"state":         func(e entry) { rule.Absent = r.isAbsent(e) },
		"replicas":      func(e entry) { rule.Replicas = r.ruleReplicas(e) },
		"priority":      func(e entry) { rule.Priority = r.number(e, -ft.PriorityMax, ft.PriorityMax) },
		"delay":         func(e entry) { rule.Delay = r.delay(e) },
		"allowed_hosts": func(e entry) { rule.AllowedHosts = r.allowedHosts(e) },
		"no_clients":    func(e entry) { rule.NoClients = r.boolean(e) },
	})
	if !hasPattern && e.value.Kind == yaml.MappingNode {
		r.problems.addf(e.line, "the rule has no pattern")
	}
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
	if e.value.Value == defaultReplicas {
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

// allowedHosts reads a list of selectors. As with --allowed-hosts, commas separate them too.
func (r *reader) allowedHosts(e entry) Field[ft.AllowedHosts] {
	names := r.names(e)
	var allowed ft.AllowedHosts
	for _, name := range names.Value {
		for selector := range strings.SplitSeq(name, ",") {
			allowed = append(allowed, strings.TrimSpace(selector))
		}
	}
	if err := allowed.Check(); err != nil {
		r.problems.addf(e.line, "%v", err)
	}
	return Field[ft.AllowedHosts]{allowed.Sorted(), names.Line}
}

func (r *reader) guest(e entry) Guest {
	guest := Guest{Line: e.line}
	e.key = "a guest"
	hasName := false
	r.fields(e, map[string]func(entry){
		"name":           func(e entry) { guest.Name, hasName = r.text(e).Value, true },
		"state":          func(e entry) { guest.Absent = r.isAbsent(e) },
		"kind":           func(e entry) { guest.Kind = r.kind(e) },
		"replicas":       func(e entry) { guest.Replicas = r.number(e, 1, ft.MaxReplicas) },
		"priority":       func(e entry) { guest.Priority = r.number(e, -ft.PriorityMax, ft.PriorityMax) },
		"after":          func(e entry) { guest.After = r.names(e) },
		"allowed_hosts":  func(e entry) { guest.AllowedHosts = r.allowedHosts(e) },
		"preferred_host": func(e entry) { guest.PreferredHost = Field[ft.HostID]{ft.HostID(r.text(e).Value), e.line} },
		"no_clients":     func(e entry) { guest.NoClients = r.boolean(e) },
	})
	if !hasName && e.value.Kind == yaml.MappingNode {
		r.problems.addf(e.line, "the guest has no name")
	}
	return guest
}

func (r *reader) kind(e entry) Field[ft.Mechanism] {
	if r.word(e, "mirror", "colo") == "colo" {
		return Field[ft.Mechanism]{ft.MechanismCOLO, e.line}
	}
	return Field[ft.Mechanism]{ft.MechanismMirror, e.line}
}
