package desired

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"ftagent/internal/base/text"
)

// Limits on the work that a file can cause. YAML aliases can repeat a node any number of times, and can refer to their own parent.
const (
	entriesMax = 1 << 20
	depthMax   = 4
)

// reader reads typed values from YAML nodes. It continues after a problem, so that all problems of a file are reported at once.
// Scalars are read as they were typed, so a guest named 007 or "no" keeps its name.
type reader struct {
	problems Problems
	visited  int // visited counts the entries that have been read.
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
	if r.visited > entriesMax {
		return false
	}
	r.visited += len(e.value.Content)
	if r.visited > entriesMax || depth > depthMax {
		r.visited = entriesMax + 1
		r.problems.addf(e.line, "the file has too many entries, or they are nested too deeply")
		return false
	}
	return true
}

// mapping returns the entries of a mapping, including those that the merge key << adds.
func (r *reader) mapping(e entry, depth int) (all []entry) {
	if e.value.Kind != yaml.MappingNode {
		r.problems.addf(e.line, "%s must have keys with values, but is %s", e.key, describe(e.value))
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
	for _, item := range r.list(e) {
		all = append(all, r.mapping(item, depth+1)...)
	}
	return all
}

// fields passes each entry of a mapping to the function for its key.
func (r *reader) fields(e entry, readers map[string]func(entry)) {
	for _, child := range r.mapping(e, 0) {
		if read, isKnown := readers[child.key]; isKnown {
			read(child)
			continue
		}
		keys := slices.Sorted(maps.Keys(readers))
		r.problems.addf(child.line, "%q is not a key of %s; %s", child.key, e.key, text.Suggest(child.key, keys, "the keys are "+strings.Join(keys, ", ")))
	}
}

// list returns the items of a list.
func (r *reader) list(e entry) (all []entry) {
	if e.value.Kind != yaml.SequenceNode {
		r.problems.addf(e.line, "%s must be a list, but is %s", e.key, describe(e.value))
		return nil
	}
	if !r.mayVisit(e, 0) {
		return nil
	}
	for _, item := range e.value.Content {
		all = append(all, newEntry(e.key, item.Line, item))
	}
	return all
}

// text returns a scalar that is not empty. The result is not set if there is a problem.
func (r *reader) text(e entry) Field[string] {
	isPlain := e.value.Kind == yaml.ScalarNode && strings.HasPrefix(e.value.ShortTag(), "!!")
	if !isPlain || isNull(e.value) || e.value.Value == "" {
		r.problems.addf(e.line, "%s must be a single value, but is %s", e.key, describe(e.value))
		return Field[string]{}
	}
	return Field[string]{e.value.Value, e.line}
}

// names returns a list of scalars. A single scalar counts as a list with one item.
func (r *reader) names(e entry) Field[[]string] {
	if isNull(e.value) { // A list whose items were lost must not remove a restriction.
		r.problems.addf(e.line, "%s has no value; write [] for an empty list", e.key)
		return Field[[]string]{}
	}
	items := []entry{e}
	if e.value.Kind != yaml.ScalarNode {
		items = r.list(e)
	}
	names := Field[[]string]{[]string{}, e.line}
	for _, item := range items {
		if name := r.text(item); name.IsSet() {
			names.Value = append(names.Value, name.Value)
		}
	}
	return names
}

// number returns a decimal number within a range. The number may be in quotes, as templates often write it.
func (r *reader) number(e entry, lowest, highest int) Field[int] {
	n, err := strconv.Atoi(e.value.Value)
	if err != nil || n < lowest || n > highest {
		r.problems.addf(e.line, "%s must be a whole number from %d to %d, but is %s", e.key, lowest, highest, describe(e.value))
		return Field[int]{}
	}
	return Field[int]{n, e.line}
}

// boolean returns true or false.
func (r *reader) boolean(e entry) Field[bool] {
	var value bool
	if e.value.ShortTag() != "!!bool" || e.value.Decode(&value) != nil {
		r.problems.addf(e.line, "%s must be true or false, but is %s", e.key, describe(e.value))
		return Field[bool]{}
	}
	return Field[bool]{value, e.line}
}

// word returns one of two words, or an empty string if there is a problem.
func (r *reader) word(e entry, one, other string) string {
	if word := e.value.Value; word == one || word == other {
		return word
	}
	r.problems.addf(e.line, "%s must be %s or %s, but is %s", e.key, one, other, describe(e.value))
	return ""
}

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
	const shownMax = 40
	if shown := []rune(n.Value); len(shown) > shownMax {
		return strconv.Quote(string(shown[:shownMax]) + "…")
	}
	return strconv.Quote(n.Value)
}
