package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/txtar"

	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/notify"
	"ftagent/internal/monitor/summary"
)

// example is the JSON output of one ftctl command, taken from ftctl's script tests.
type example struct {
	command string // the command line, without the test's --socket flag
	answer  []byte
}

// jsonCommand matches an ftctl command with -o json in a test script, together with the name of the file TYPE.json that its
// output is compared with. That name follows "prints", or is in a cmp command on the next line.
var jsonCommand = regexp.MustCompile(`(?m)^(?:exec|exits \d|prints (\w+)\.json) (ftctl .*) -o json(?:\ncmp stdout (\w+)\.json)?$`)

// examples returns the outputs in the scripts cmd/ftctl/testdata/script/formats*.txtar, by published type name.
func examples(root string) (map[string]example, error) {
	files, err := filepath.Glob(filepath.Join(root, "cmd", "ftctl", "testdata", "script", "formats*.txtar"))
	if err != nil {
		return nil, err
	}
	out := map[string]example{}
	for _, path := range files {
		script, err := txtar.ParseFile(path)
		if err != nil {
			return nil, err
		}
		for _, m := range jsonCommand.FindAllStringSubmatch(string(script.Comment), -1) {
			form := m[1] + m[3]
			for _, f := range script.Files {
				if f.Name == form+".json" {
					out[form] = example{strings.ReplaceAll(m[2], " --socket agent.sock", ""), f.Data}
				}
			}
		}
	}
	out["Message"], err = message(out["Status"])
	return out, err
}

// message builds the example of a notification, which is what a leader sends when it first sees the given example of Status.
func message(status example) (example, error) {
	var s overview.Status
	if err := json.Unmarshal(status.answer, &s); err != nil {
		return example{}, fmt.Errorf("the example of Status: %w", err)
	}
	m := notify.Message{Version: 1, By: *s.Leader, At: time.Date(2026, 1, 5, 14, 30, 0, 0, time.UTC), Began: summary.Conditions(&s, time.Time{}), Guests: s.GuestCount, Over: []string{}}
	for _, c := range m.Began {
		m.Severity = max(m.Severity, c.Severity)
	}
	m.Title = notify.Title(m.Began, nil)
	answer, err := json.Marshal(m)
	return example{answer: answer}, err
}

// short parses the example, and keeps only the first entry of each list of objects. If the output has one JSON value per line,
// only the first is used.
func (e example) short() (tree, error) { return parse(json.NewDecoder(bytes.NewReader(e.answer))) }

// tree is a JSON value whose keys stay in their order.
type tree struct {
	scalar   string // the value as JSON; empty for a list or an object
	open     string // [ or {
	children []tree
	keys     []string // an object's keys, formatted as `"key": `
}

// parse reads one JSON value, and truncates each list of objects to its first entry.
func parse(d *json.Decoder) (tree, error) {
	token, err := d.Token()
	if err != nil {
		return tree{}, err
	}
	open, ok := token.(json.Delim)
	if !ok {
		text, err := json.Marshal(token)
		return tree{scalar: string(text)}, err
	}
	v := tree{open: open.String()}
	for d.More() {
		if open == '{' {
			key, err := d.Token()
			if err != nil {
				return tree{}, err
			}
			v.keys = append(v.keys, fmt.Sprintf("%q: ", key))
		}
		x, err := parse(d)
		if err != nil {
			return tree{}, err
		}
		v.children = append(v.children, x)
	}
	if open == '[' && len(v.children) > 1 && v.children[0].open == "{" {
		v.children = v.children[:1]
	}
	_, err = d.Token()
	return v, err
}

// shorten abbreviates the example v of the given Go type. Each nested object that spans several lines and has its own example
// is replaced by an ellipsis.
func (l *library) shorten(v *tree, typeName string, shown map[string]example) {
	if v.open == "[" {
		for i := range v.children {
			l.shorten(&v.children[i], typeName, shown)
		}
		return
	}
	for _, f := range l.fields(typeName) {
		i := slices.Index(v.keys, fmt.Sprintf("%q: ", f.key))
		element := f.of
		for element.of != nil {
			element = *element.of
		}
		switch {
		case i < 0 || element.form == "":
		case shown[element.form].answer == nil:
			l.shorten(&v.children[i], l.typeOf(element.form), shown)
		case strings.Contains(v.children[i].text(""), "\n"):
			v.children[i] = tree{scalar: map[string]string{"[": "[…]", "{": "{…}"}[v.children[i].open]}
		}
	}
}

// typeOf returns the Go type with the given published name. The type must be in l.seen.
func (l *library) typeOf(form string) string {
	return l.seen[slices.IndexFunc(l.seen, func(name string) bool { return formName(name) == form })]
}

// text formats the value on one line if it fits, and otherwise with one entry per line.
func (v tree) text(indent string) string {
	if v.open == "" {
		return v.scalar
	}
	parts := make([]string, len(v.children))
	for i, x := range v.children {
		parts[i] = x.text(indent + "  ")
		if v.keys != nil {
			parts[i] = v.keys[i] + parts[i]
		}
	}
	end := map[string]string{"[": "]", "{": "}"}[v.open]
	line := v.open + strings.Join(parts, ", ") + end
	if len(indent)+utf8.RuneCountInString(line) <= 110 && !strings.Contains(line, "\n") {
		return line
	}
	return v.open + "\n" + indent + "  " + strings.Join(parts, ",\n"+indent+"  ") + "\n" + indent + end
}
