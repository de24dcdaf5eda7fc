package main

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/cluster/api"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/doctor"
	"ftagent/internal/planner"
)

// The committed references match the code.
func TestReferences(t *testing.T) {
	for file, want := range map[string]string{configFile: configDoc(), metricsFile: metricsDoc(), reasonsFile: reasonsDoc(), openAPIFile: string(api.OpenAPI())} {
		got, err := os.ReadFile(filepath.Join("..", "..", "docs", file))
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(want, string(got)); d != "" {
			t.Errorf("docs/%s is not what the code gives: run go run ./packaging/gen -docs docs (-code +file):\n%s", file, d)
		}
	}
}

// So does the reference of the formats, except for the meanings of the keys: after a change of wording in a comment,
// they may wait for the next make docs.
func TestFormatsReference(t *testing.T) {
	want, err := formatsDoc(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(filepath.Join("..", "..", "docs", formatsFile))
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(keysOf(want), keysOf(string(got))); d != "" {
		t.Errorf("docs/%s is not what the code gives: run go run ./packaging/gen -docs docs (-code +file):\n%s", formatsFile, d)
	}
}

// keysOf returns the rows of the keys without their meanings, the names of the forms, and the commands of the examples.
func keysOf(text string) (rows []string) {
	for line := range strings.Lines(text) {
		switch {
		case strings.HasPrefix(line, "### ") || strings.HasSuffix(line, " -o json`:\n"):
			rows = append(rows, line)
		case strings.HasPrefix(line, "| `"):
			rows = append(rows, strings.Join(strings.SplitN(line, " | ", 4)[:2], " | "))
		}
	}
	return rows
}

// The table of formats has every XML namespace that is written into the metadata of guests.
func TestEveryNamespaceIsListed(t *testing.T) {
	files, err := filepath.Glob(filepath.Join("..", "..", "internal", "machine", "virtxml", "*", "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(formatsHead, "\n| Data | ")
	space, found := regexp.MustCompile(`"https://ftagent\.org/xmlns(/[^" ]+)`), 0
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range space.FindAllStringSubmatch(string(code), -1) {
			found++
			if !strings.Contains(table, "`…"+name[1]+"`") {
				t.Errorf("%s: the namespace …%s is not in the table", file, name[1])
			}
		}
	}
	if found < 4 {
		t.Errorf("%d namespaces were found: where are the others?", found)
	}
}

// The comment on each field says what its key means, and no two forms have the same name.
func TestEveryKeyIsExplained(t *testing.T) {
	text, err := formatsDoc(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	_, forms, _ := strings.Cut(text, "\n## Types\n")
	form, seen, keys := "", map[string]bool{}, 0
	for line := range strings.Lines(forms) {
		if name, ok := strings.CutPrefix(line, "### "); ok {
			if form = strings.TrimSpace(name); seen[form] {
				t.Errorf("two forms are named %s: links to it lead to the first", form)
			}
			seen[form] = true
		}
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		keys++
		if strings.HasSuffix(line, "|  |\n") {
			key, _, _ := strings.Cut(line[2:], " ")
			t.Errorf("%s: %s has no meaning: say it in a comment on its field", form, key)
		}
	}
	if keys < 600 {
		t.Errorf("%d keys were looked at: where are the others?", keys)
	}
}

// A comment written for readers of the code is turned into one for readers of the JSON.
func TestMeaning(t *testing.T) {
	keys := map[string]string{"Held": "held", "Missing": "missing", "MissingOn": "missing_on", "Host": "host"}
	for _, x := range []struct {
		comment  string
		optional bool
		want     string
	}{
		{"Held says why nothing starts;\nempty: nothing holds it.\n", true, "Why nothing starts; omitted: nothing holds it"},
		{"Host is the target. It is empty if there is none.", true, "The target. Omitted if there is none."},
		{"Host is the target. It is empty if there is none.", false, "The target. It is empty if there is none."},
		{"Held describes the delay; left out: there is none.", true, "The delay; omitted: there is none"},
		{"Missing counts the lost guests.", false, "Counts the lost guests"},
		{"Held is a word; nil: none", false, "A word; null: none"},
		{"the sum of MissingOn", false, "The sum of `missing_on`"},
		{"Missing and MissingOn are amounts. Host names stay.", false, "`missing` and `missing_on` are amounts. Host names stay."},
		{"vCPUs", false, "vCPUs"},
		{"", false, ""},
	} {
		if got := meaning(x.comment, keys, x.optional); got != x.want {
			t.Errorf("meaning(%q) = %q, want %q", x.comment, got, x.want)
		}
	}
}

// The document is made from the source. It must name every key that encoding/json writes.
func TestEveryKeyIsNamed(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", formatsFile))
	if err != nil {
		t.Fatal(err)
	}
	seen := map[reflect.Type]bool{}
	keys := 0
	var walk func(of reflect.Type)
	walk = func(of reflect.Type) {
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Array:
			walk(of.Elem())
		case reflect.Struct:
			if seen[of] || of.PkgPath() == "time" {
				return
			}
			seen[of] = true
			for i := range of.NumField() {
				f := of.Field(i)
				key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				switch {
				case key == "-" || !f.IsExported():
					continue
				case key == "" && !f.Anonymous:
					t.Errorf("%v.%s has no key", of, f.Name)
				case key != "" && !strings.Contains(string(text), "| `"+key+"` |"):
					t.Errorf("%v: key %q is not named in docs/%s", of, key, formatsFile)
				}
				keys++
				walk(f.Type)
			}
		default: // a value
		}
	}
	for _, v := range []any{
		snapshot.Dump{},
		ft.Plan{},
		ft.StoredPlan{},
		overview.Status{},
		wire.RunView{},
		ft.Event{},
		ft.Sample{},
		ft.PairExposure{},
		wire.LeaderInfo{},
		ft.Preflight{},
		wire.Voters{},
		wire.FailoverView{},
		wire.Protecting{},
		wire.ProtectAll{},
		wire.PairSet{},
		wire.OperationResponse{},
		wire.VersionInfo{},
		planner.Explanation{},
		planner.DrillResult{},
		planner.Survey{},
		planner.Placement{},
		doctor.Finding{},
	} {
		walk(reflect.TypeOf(v))
	}
	if keys < 200 {
		t.Errorf("%d keys were looked at: where are the others?", keys)
	}
}

// Every type with which ftctl itself answers is listed in outputs.
func TestEveryAnswerIsAnOutput(t *testing.T) {
	l, err := read(filepath.Join("..", ".."), "ctl", "ctl/backup", "ctl/ui")
	if err != nil {
		t.Fatal(err)
	}
	for name := range l.structs {
		if strings.HasSuffix(name, "Answer") && !slices.ContainsFunc(outputs, func(o output) bool { return o.root == name }) {
			t.Errorf("%s is not described", name)
		}
	}
}

// The reference marks exactly the settings that ftctl config set accepts.
func TestClusterSettingsAreMarked(t *testing.T) {
	var marked []string
	table := ""
	for line := range strings.Lines(configDoc()) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			table = strings.Trim(heading, "[]\n")
		}
		if name, _, ok := strings.Cut(line, "` (cluster) |"); ok {
			marked = append(marked, table+"."+strings.TrimPrefix(name, "| `"))
		}
	}
	if d := cmp.Diff(config.ClusterKeys(), marked); d != "" {
		t.Errorf("wrong settings are marked (-accepted +marked):\n%s", d)
	}
}

// Every table of the configuration has an introduction.
func TestEveryTableIsExplained(t *testing.T) {
	known := map[string]bool{}
	for _, s := range config.Reference() {
		section := s.Key[:len(s.Key)-len(filepath.Ext(s.Key))]
		known[section] = true
		if tables[section] == "" {
			t.Errorf("[%s] is not explained", section)
		}
	}
	for section := range tables {
		if !known[section] {
			t.Errorf("[%s] is explained, but is not a table", section)
		}
	}
}
