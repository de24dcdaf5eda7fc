package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// placeholder is where the template of a reason takes a value.
var placeholder = regexp.MustCompile(`\{\w+\}`)

// typedValues has a value for each parameter that cannot begin with a hyphen.
var typedValues = map[string]string{"count": "2", "duration": "1h", "host": "host-a"}

func TestFtctlAcceptsTheCommandsOfAllReasons(t *testing.T) {
	checked := map[string]bool{}
	for _, kind := range reasons.All() {
		for _, line := range slices.Concat(commandsFor(kind, "web"), commandsFor(kind, "-web")) {
			words, _ := split(line)
			if checked[line] || words[0] != "ftctl" {
				continue
			}
			checked[line] = true
			if err := parses(words); err != nil && !onlyNamesCommand(words) {
				t.Errorf("%s: %s: %v", kind.Code, line, err)
			}
		}
	}
	if len(checked) < 60 {
		t.Errorf("only %d commands were checked", len(checked))
	}
}

// commandsFor returns the commands of a kind for a guest with the given name.
func commandsFor(kind *ft.ReasonKind, name string) []string {
	var args []any
	for _, parameter := range kind.Parameters() {
		value, isTyped := typedValues[parameter]
		if !isTyped {
			value = name
		}
		args = append(args, value)
	}
	return kind.With(args...).Commands()
}

// onlyNamesCommand reports whether the words are an existing command with existing flags and no value at all, as in "correct it with
// ftctl pair set". Nobody would paste such a command.
func onlyNamesCommand(words []string) bool {
	_, rest, err := commandTree().Find(words[1:])
	hasValue := slices.ContainsFunc(rest, func(word string) bool { return !strings.HasPrefix(word, "--") })
	return err == nil && !hasValue && names(strings.Join(words, " ")) == nil
}
