package main

import (
	"encoding/json"
	"fmt"
	"slices"
)

// schemaFile is the JSON Schema of ftctl's output. Each type is under $defs, by its published name, and so is the
// output of each command.
const schemaFile = "formats.schema.json"

type object = map[string]any

// schemaDoc returns the JSON Schema of the types that formatsDoc describes.
func schemaDoc(root string) (string, error) {
	l, err := forms(root)
	if err != nil {
		return "", err
	}
	defs := object{}
	for _, name := range l.seen {
		if defs[formName(name)] != nil {
			return "", fmt.Errorf("two types are published as %s: add %s to publishedNames", formName(name), name)
		}
		defs[formName(name)] = l.schema(name)
	}
	for command, types := range commandOutputs {
		defs[commandSchemaName(command)] = commandSchema("One result of ftctl "+command+" -o json.", types)
	}
	for command, types := range removedCommandOutputs {
		removed := commandSchema("One result of the removed command "+command+".", types)
		removed["deprecated"] = true
		defs[commandSchemaName(command)] = removed
	}
	text, err := json.MarshalIndent(object{
		"$schema":     "https://json-schema.org/draft/2020-12/schema",
		"title":       "ftctl -o json",
		"description": "Generated from the code by make docs. docs/formats.md lists which command prints which type.",
		"$defs":       defs,
	}, "", " ")
	return string(text) + "\n", err
}

// schema returns the JSON Schema of a struct. It allows additional keys, because newer versions add some.
func (l *library) schema(name string) object {
	keys, required := object{}, []string{}
	for _, f := range l.fields(name) {
		property := f.of.schema()
		if f.text != "" {
			property["description"] = f.text
		}
		keys[f.key] = property
		if !f.optional {
			required = append(required, f.key)
		}
	}
	if _, has := keys["changed"]; !has && isOutput(name) {
		keys["changed"] = object{"type": "boolean", "description": "Whether the command changed anything. Omitted if the command is read-only or a dry run."}
	}
	schema := object{"type": "object", "properties": keys, "required": required}
	if name == "ft.Labels" { // Its MarshalJSON adds the custom labels.
		schema["additionalProperties"] = object{"type": []string{"string", "array"}, "items": object{"type": "string"}}
	}
	return schema
}

// isOutput reports whether a type is the top-level output of some command.
func isOutput(name string) bool {
	return slices.ContainsFunc(outputs, func(o output) bool { return o.root == name }) || slices.Contains(commandTypes(), name)
}
