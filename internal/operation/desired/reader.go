package desired

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"ftagent/internal/base/text"
)

// Limits on the work that a file can cause. YAML aliases can repeat a node any number of times, and can refer to their own parent.
const (
	// expandedMax limits the size of a file in bytes once its aliases are expanded. Each key and value counts nodeSize more.
	expandedMax = 4 * fileMax
	nodeSize    = 16
	depthMax    = 4
	// problemsMax is the number of problems after which the rest of a file is not read.
	problemsMax = 5 * ProblemsShownMax
)

// reader reads typed values from YAML nodes. It continues after a problem, so that all problems of a file are reported at once.
// Scalars are read as they were typed, so a guest named 007 or "no" keeps its name.
type reader struct {
	problems Problems
	expanded int // expanded is the size of the entries that have been read. See expandedMax.
}

// entry is a key with its value, or an item of a list together with the list's key.
type entry struct {
	key   string
	line  int
	value *yaml.Node // value is never an alias.
}

func newEntry(key string, line int, value *yaml.Node) entry {
	if value.Kind == yaml.AliasNode {
		value = value.Alias
	}
	return entry{key, line, value}
}

// mayVisit reports whether the children of an entry are within the limits. It adds a problem the first time that they are not.
func (r *reader) mayVisit(e entry, depth int) bool {
	if r.hasGivenUp() {
		return false
	}
	for _, child := range e.value.Content {
		r.expanded += nodeSize + len(cmp.Or(child.Alias, child).Value)
	}
	if r.expanded > expandedMax || depth > depthMax {
		r.expanded = expandedMax + 1
		r.problems.addf(e.line, "the file has too many entries, or they are nested too deeply")
		return false
	}
	return true
}

// hasGivenUp reports whether the rest of the file is to be left unread. The file then has a problem.
func (r *reader) hasGivenUp() bool { return r.expanded > expandedMax || len(r.problems) >= problemsMax }

// mapping returns the entries of a mapping, including those that the merge key << adds.
func (r *reader) mapping(e entry, depth int) (all []entry) {
	if e.value.Kind != yaml.MappingNode {
		r.problems.addf(e.line, "%s must have keys with values, but is %s; %s", e.key, describe(e.value), mappingAdvice(e.value))
		return nil
	}
	if !r.mayVisit(e, depth) {
		return nil
	}
	var merged []entry
	lineOf := map[string]int{}
	for pair := range slices.Chunk(e.value.Content, 2) {
		child := newEntry(pair[0].Value, pair[0].Line, pair[1])
		switch first, isRepeated := lineOf[child.key]; {
		case r.hasGivenUp():
			return nil
		case isRepeated:
			r.problems.addf(child.line, "%q is already on line %d", child.key, first)
		case pair[0].ShortTag() == "!!merge":
			merged = r.merged(child, depth)
		default:
			all = append(all, child)
		}
		lineOf[child.key] = child.line
	}
	for _, child := range merged {
		if _, isOverridden := lineOf[child.key]; !isOverridden {
			lineOf[child.key] = child.line
			all = append(all, child)
		}
	}
	return all
}

// merged returns the entries of the mappings that a merge key refers to.
func (r *reader) merged(e entry, depth int) (all []entry) {
	if e.value.Kind != yaml.SequenceNode {
		return r.mapping(e, depth+1)
	}
	for item := range r.list(e) {
		all = append(all, r.mapping(item, depth+1)...)
	}
	return all
}

// fields passes each entry of a mapping to the function for its key. It ignores the keys that begin with x-, which hold anchors.
// The mapping must have the key required, unless that is empty.
func (r *reader) fields(e entry, required string, readers map[string]func(entry)) {
	if e.value.Kind == yaml.ScalarNode && required != "" && !keyWithValue.MatchString(e.value.Value) {
		r.problems.addf(e.line, "%s must have keys with values, but is %s; write (- %s: %[2]s)", e.key, describe(e.value), required)
		return
	}
	problemsBefore, hasRequired := len(r.problems), required == ""
	for _, child := range r.mapping(e, 0) {
		hasRequired = hasRequired || child.key == required
		switch read, isKnown := readers[child.key]; {
		case r.hasGivenUp(), strings.HasPrefix(child.key, "x-"):
		case isKnown:
			read(child)
		default:
			r.problems.addf(child.line, "%q is not a key of %s; %s", text.Shorten(child.key, shownMax), e.key, keyAdvice(child, slices.Sorted(maps.Keys(readers))))
		}
	}
	if !hasRequired && len(r.problems) == problemsBefore && !r.hasGivenUp() {
		r.problems.addf(e.line, "%s needs the key %s", e.key, required)
	}
}

// keyWithValue matches a key and its value that YAML has read as one word, such as priority:5 or priority = 5.
var keyWithValue = regexp.MustCompile(`^-?([\w.]+) *[:=] *(\S+)`)

// keyAdvice returns the correction of an unknown key.
func keyAdvice(e entry, known []string) string {
	if found := keyWithValue.FindStringSubmatch(e.key); found != nil {
		return fmt.Sprintf("write (%s: %s)", found[1], found[2])
	}
	hasAnchor := func(n *yaml.Node) bool { return n.Anchor != "" }
	if hasAnchor(e.value) || slices.ContainsFunc(e.value.Content, hasAnchor) {
		return text.Suggest(e.key, known, "begin the key with x- if it only holds anchors")
	}
	return text.Suggest(e.key, known, "the keys are "+strings.Join(known, ", "))
}

// mappingAdvice returns the correction of a node that should be a mapping.
func mappingAdvice(n *yaml.Node) string {
	if found := keyWithValue.FindStringSubmatch(n.Value); found != nil {
		return fmt.Sprintf("write (%s: %s)", found[1], found[2])
	}
	if n.Kind == yaml.SequenceNode {
		return "write each key on a line of its own, without a dash"
	}
	return "ftctl export shows a valid file"
}

// list returns the items of a list, until the reader gives up.
func (r *reader) list(e entry) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		if e.value.Kind != yaml.SequenceNode {
			r.problems.addf(e.line, "%s must be a list, but is %s; begin each entry with a dash and a space", e.key, describe(e.value))
			return
		}
		if !r.mayVisit(e, 0) {
			return
		}
		for _, item := range e.value.Content {
			if r.hasGivenUp() || !yield(newEntry(e.key, item.Line, item)) {
				return
			}
		}
	}
}

// typographicQuotes are what a word processor makes of quotes. YAML treats them as part of the value.
const typographicQuotes = "“”„‘’‚«»"

// text returns a scalar that is not empty. The result is not set if there is a problem.
func (r *reader) text(e entry) Field[string] {
	value := e.value.Value
	bare := strings.TrimSpace(strings.Trim(value, typographicQuotes))
	switch {
	case e.value.Kind != yaml.ScalarNode, value == "" && strings.HasPrefix(e.value.ShortTag(), "!!"):
		r.problems.addf(e.line, "%s must be a single value, but is %s", e.key, describe(e.value))
	case isNull(e.value), !strings.HasPrefix(e.value.ShortTag(), "!!"):
		r.problems.addf(e.line, "%s must be a single value, but is %s; write a name, in quotes if necessary", e.key, describe(e.value))
	case e.value.Style == 0 && bare != value:
		r.problems.addf(e.line, "%s has typographic quotes or spaces around it; write %q", e.key, bare)
	default:
		return Field[string]{value, e.line}
	}
	return Field[string]{}
}

// items returns the items of a list of names. A single scalar counts as a list too. Commas separate its items, unless it is in quotes.
func (r *reader) items(e entry) iter.Seq[entry] {
	if e.value.Kind != yaml.ScalarNode {
		return r.list(e)
	}
	if e.value.Style != 0 || !strings.Contains(e.value.Value, ",") {
		return slices.Values([]entry{e})
	}
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for name := range strings.SplitSeq(e.value.Value, ",") {
		list.Content = append(list.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: strings.TrimSpace(name), Line: e.line})
	}
	return r.list(entry{e.key, e.line, list})
}

// names returns a list of scalars.
func (r *reader) names(e entry) Field[[]string] {
	if isNull(e.value) { // A list whose items were lost must not remove a restriction.
		r.problems.addf(e.line, "%s has no value; write [] for an empty list", e.key)
		return Field[[]string]{}
	}
	names := Field[[]string]{[]string{}, e.line}
	for item := range r.items(e) {
		if name := r.text(item); name.IsSet() {
			names.Value = append(names.Value, name.Value)
		}
	}
	return names
}

// number returns a decimal number within a range. The number may be in quotes or end in .0, as templates often write it.
func (r *reader) number(e entry, lowest, highest int) Field[int] {
	n, err := strconv.Atoi(strings.TrimSuffix(e.value.Value, ".0"))
	if err != nil || n < lowest || n > highest {
		r.problems.addf(e.line, "%s must be a whole number from %d to %d, but is %s", e.key, lowest, highest, describe(e.value))
		return Field[int]{}
	}
	return Field[int]{n, e.line}
}

// boolean returns true or false. It also accepts the words of YAML 1.1, such as yes and off.
func (r *reader) boolean(e entry) Field[bool] {
	value, isBoolean := booleanOf(e.value)
	if !isBoolean {
		r.problems.addf(e.line, "%s must be true or false, but is %s", e.key, describe(e.value))
		return Field[bool]{}
	}
	return Field[bool]{value, e.line}
}

// booleanOf returns the value of a scalar as a boolean. The scalar may be in quotes, as templates often write it.
func booleanOf(n *yaml.Node) (value, isBoolean bool) {
	plain := yaml.Node{Kind: yaml.ScalarNode, Value: strings.ToLower(n.Value)}
	isBoolean = !isNull(&plain) && plain.Decode(&value) == nil
	return value, isBoolean
}

// word returns one of two words, or an empty string if there is a problem.
func (r *reader) word(e entry, one, other string) string {
	if word := e.value.Value; word == one || word == other {
		return word
	}
	r.problems.addf(e.line, "%s must be %s or %s, but is %s", e.key, one, other, describe(e.value))
	return ""
}

// shownMax is the number of characters of a key or value that a message repeats.
const shownMax = 40

// describe returns what a node is, for a message about a wrong value.
func describe(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a set of keys"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case isNull(n), n.Value == "":
		return "empty"
	case !strings.HasPrefix(n.ShortTag(), "!!"):
		return "tagged " + strconv.Quote(n.Tag)
	}
	return strconv.Quote(text.Shorten(n.Value, shownMax))
}
