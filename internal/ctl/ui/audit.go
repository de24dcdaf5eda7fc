package ui

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// AuditedRequest prints one record of the audit log as a line. nameOf returns the name of the guest with a UUID, or an empty string.
func (p *Page) AuditedRequest(r wire.AuditedRequest, nameOf func(uuid string) string) {
	if r.Skipped > 0 {
		p.Linef("%s  … %s before this were not recorded, because there were too many", r.At.Local().Format(time.DateTime), phrase.CountOf(r.Skipped, "refused request", "refused requests"))
	}
	who, outcomeStyle := r.Who, style("")
	if r.From != "" && r.From != "socket" {
		who += " from " + r.From
	}
	if r.Outcome != ft.OutcomeDone && r.Outcome != ft.OutcomeBegun {
		outcomeStyle = styleBad
	}
	what := r.What
	if !p.wide && r.Host != "" { // Records without a host come from the leader, and are already readable text.
		what = readableRequest(what, nameOf)
	}
	if r.Reason != "" {
		what += " (" + text.Verbatim(r.Reason) + ")"
	}
	if r.Detail != "" {
		what += ": " + r.Detail
	}
	p.Linef("%s  %-18s  %s  %s", r.At.Local().Format(time.DateTime), who, p.paint(outcomeStyle, fmt.Sprintf("%-9s", r.Outcome)), what)
}

// These patterns parse a request in the audit log. An agent records a request as its verb, followed by KEY=VALUE for each key
// of the body. A value is a bare word, a quoted string or JSON.
var (
	recordedWord   = regexp.MustCompile(`^ *(?:(\w+)=)?("(?:[^"\\]|\\.)*"|[^ ]*)`)
	recordedSwitch = regexp.MustCompile(`^failover (\w+=[^ "]+) switch=true`)
)

// requestMax is the maximum length of a printed request without -o wide, so that the result still fits on the line.
const requestMax = 100

// readableRequest shortens a recorded request for display. Guests appear by name without a key, JSON values become KEY=VALUE
// words, and the result is truncated to requestMax. A request that has only the UUID of its guest gets the name from nameOf.
func readableRequest(recorded string, nameOf func(uuid string) string) string {
	var words []string
	var uuid string
	hasName := false
	for rest := recordedSwitch.ReplaceAllString(recorded, "switch $1"); rest != ""; {
		m := recordedWord.FindStringSubmatch(rest)
		key := m[1]
		word := m[2]
		end := len(m[0])
		switch key {
		case "uuid":
			uuid = word
		case "pair", "guest":
			hasName = true
		}
		var value any
		d := json.NewDecoder(strings.NewReader(rest[end-len(word):]))
		d.UseNumber()
		if strings.IndexAny(word, "[{") == 0 && d.Decode(&value) == nil {
			words = append(words, jsonWords(key, value)...)
			end = end - len(word) + int(d.InputOffset())
		} else {
			words = append(words, keyValueWords(key, word)...)
		}
		rest = rest[end:]
	}
	if uuid != "" && !hasName {
		guest := "uuid=" + uuid
		if name := nameOf(uuid); name != "" {
			guest = text.Shell(name)
		}
		words = slices.Insert(words, min(1, len(words)), guest)
	}
	line := strings.Join(words, " ")
	if len(line) > requestMax {
		line = line[:strings.LastIndex(line[:requestMax], " ")+1] + "…"
	}
	return line
}

// keyValueWords returns the word to display for a key with a simple value. It returns nil for keys that are not displayed.
func keyValueWords(key, value string) []string {
	switch key {
	case "", "pair", "guest":
		return []string{value}
	case "uuid", "maintenance": // The guest's name makes the UUID redundant, and the result already describes the maintenance.
		return nil
	}
	return []string{key + "=" + value}
}

// jsonWords flattens a decoded JSON value into words for display. Lists of simple values are joined with commas, and objects
// become one word per key.
func jsonWords(key string, value any) (words []string) {
	items, ok := value.([]any)
	if !ok {
		items = []any{value}
	}
	var simple []string
	for _, item := range items {
		object, ok := item.(map[string]any)
		if !ok {
			simple = append(simple, text.Shell(fmt.Sprint(item)))
			continue
		}
		if guest, ok := object["pair"]; ok { // The guest is named before the other keys.
			words = append(words, jsonWords("", guest)...)
			delete(object, "pair")
		}
		for _, k := range slices.Sorted(maps.Keys(object)) {
			words = append(words, jsonWords(k, object[k])...)
		}
	}
	// The value has no objects, or its key is not displayed.
	if words == nil || keyValueWords(key, "") == nil {
		return keyValueWords(key, strings.Join(simple, ","))
	}
	// "wishes" is the JSON key of a request for replicas.
	return append([]string{strings.Replace(key, "wishes", "for", 1)}, words...)
}
