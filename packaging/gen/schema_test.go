package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Every form has an example. It matches the committed schema and has no key that is missing there.
func TestAnswersFitTheSchema(t *testing.T) {
	root := filepath.Join("..", "..")
	text, err := os.ReadFile(filepath.Join(root, "docs", schemaFile))
	if err != nil {
		t.Fatal(err)
	}
	if want, err := schemaDoc(root); err != nil || withoutMeaning(t, want) != withoutMeaning(t, string(text)) {
		t.Errorf("docs/%s is not what the code gives: run make docs (%v)", schemaFile, err)
	}
	var schema struct {
		Defs map[string]object `json:"$defs"`
	}
	if err := json.Unmarshal(text, &schema); err != nil {
		t.Fatal(err)
	}
	shown, err := examples(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range outputs {
		form := formName(o.root)
		if shown[form].answer == nil {
			t.Errorf("%s has no example: add its command to cmd/ftctl/testdata/script/formats.txtar", form)
			continue
		}
		for d := json.NewDecoder(bytes.NewReader(shown[form].answer)); d.More(); {
			var v any
			if err := d.Decode(&v); err != nil {
				t.Fatalf("%s: %v", form, err)
			}
			all, list := v.([]any)
			if !list {
				all = []any{v}
			}
			for _, v := range all {
				for _, m := range misfits(schema.Defs, schema.Defs[form], v, form) {
					t.Error(m)
				}
			}
		}
	}
}

// A program may refer to any definition in the schema of the last release.
func TestTheSchemaKeepsItsNames(t *testing.T) {
	names, err := os.ReadFile(filepath.Join("testdata", "schema-names.txt"))
	if err != nil {
		t.Fatal(err)
	}
	text, err := schemaDoc(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	var schema struct {
		Defs map[string]object `json:"$defs"`
	}
	if err := json.Unmarshal([]byte(text), &schema); err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		if schema.Defs[name] == nil {
			t.Errorf("#/$defs/%s is gone", name)
		}
	}
}

// withoutMeaning removes the descriptions: a change of wording in a comment may wait for the next make docs.
func withoutMeaning(t *testing.T, text string) string {
	t.Helper()
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	var strip func(v any)
	strip = func(v any) {
		if l, ok := v.([]any); ok {
			for _, x := range l {
				strip(x)
			}
		}
		if o, ok := v.(object); ok {
			if _, is := o["description"].(string); is {
				delete(o, "description")
			}
			for _, x := range o {
				strip(x)
			}
		}
	}
	strip(v)
	out, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// misfits checks a value against the part of JSON Schema that schemaOf uses.
func misfits(defs map[string]object, is object, v any, at string) (all []string) {
	if ref, ok := is["$ref"].(string); ok {
		return misfits(defs, defs[strings.TrimPrefix(ref, "#/$defs/")], v, at)
	}
	if choice, ok := is["anyOf"].([]any); ok {
		for _, c := range choice {
			if all = misfits(defs, c.(object), v, at); len(all) == 0 {
				return nil
			}
		}
		return misfits(defs, choice[0].(object), v, at)
	}
	kind := map[bool]string{true: "null"}[v == nil]
	switch v := v.(type) {
	case object:
		kind = "object"
		known, _ := is["properties"].(object)
		each, _ := is["additionalProperties"].(object)
		for key, x := range v {
			switch k, ok := known[key].(object); {
			case ok:
				all = append(all, misfits(defs, k, x, at+"."+key)...)
			case each != nil:
				all = append(all, misfits(defs, each, x, at+"."+key)...)
			case len(is) > 0:
				all = append(all, at+": the schema does not know "+key)
			}
		}
		required, _ := is["required"].([]any)
		for _, key := range required {
			if _, ok := v[key.(string)]; !ok {
				all = append(all, fmt.Sprintf("%s: %s is missing", at, key))
			}
		}
	case []any:
		kind = "array"
		items, _ := is["items"].(object)
		for i, x := range v {
			all = append(all, misfits(defs, items, x, fmt.Sprintf("%s[%d]", at, i))...)
		}
	case string:
		kind = "string"
	case float64:
		kind = "number"
	case bool:
		kind = "boolean"
	}
	switch want := is["type"].(type) {
	case string:
		if want != kind && (want != "integer" || kind != "number") {
			all = append(all, fmt.Sprintf("%s is %s, want %s", at, kind, want))
		}
	case []any:
		if !slices.Contains(want, any(kind)) {
			all = append(all, fmt.Sprintf("%s is %s, want %v", at, kind, want))
		}
	}
	return all
}
