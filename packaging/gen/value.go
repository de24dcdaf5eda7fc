package main

import (
	"fmt"
	"go/ast"
	"strings"
)

// value is the type of a JSON value. String describes it for formats.md, and schema for the JSON Schema.
type value struct {
	kind  string   // any, string, number, boolean, nanoseconds, time, list, object, null, form or words
	of    *value   // the element type of a list or object; for null, the type when it is not null
	form  string   // for the kind form (a struct), its published name
	words []string // for the kind words (an enum), its values
}

// value returns the JSON type of a Go type expression in the package pkg. It adds the structs that the expression refers to to
// l.seen.
func (l *library) value(pkg string, e ast.Expr) value {
	within := func(kind string, e ast.Expr) value {
		of := l.value(pkg, e)
		return value{kind: kind, of: &of}
	}
	switch e := e.(type) {
	case *ast.StarExpr:
		return within("null", e.X)
	case *ast.ArrayType:
		if source(e.Elt) == "byte" && e.Len == nil { // JSON has a []byte in base64.
			return within("null", ast.NewIdent("string"))
		}
		return within("list", e.Elt)
	case *ast.MapType:
		return within("object", e.Value)
	case *ast.Ident, *ast.SelectorExpr:
		return l.named(qualified(pkg, source(e)), source(e))
	}
	return value{kind: "any"}
}

// named returns the JSON type of a named Go type. name includes the package, and short is the name as written in the source.
func (l *library) named(name, short string) value {
	switch short {
	case "any":
		return value{kind: "any"}
	case "string":
		return value{kind: "string"}
	case "time.Duration":
		return value{kind: "nanoseconds"}
	case "bool":
		return value{kind: "boolean"}
	case "int", "int64", "uint64", "float64", "uint8", "uint16", "uint32":
		return value{kind: "number"}
	case "time.Time":
		return value{kind: "time"}
	}
	if _, ok := l.structs[name]; ok {
		l.see(name)
		return value{kind: "form", form: formName(name)}
	}
	if len(l.enumValues[name]) > 0 {
		return value{kind: "words", words: l.enumValues[name]}
	}
	if l.isText[name] {
		return value{kind: "string"}
	}
	if t, ok := l.others[name]; ok {
		pkg, _, _ := strings.Cut(name, ".")
		return l.value(pkg, t)
	}
	l.unknown = append(l.unknown, name)
	return value{kind: "any"}
}

// String returns the type for the document.
func (v value) String() string {
	switch v.kind {
	case "null":
		return v.of.String() + " or null"
	case "list", "object":
		return v.kind + " of " + v.of.String()
	case "form":
		return fmt.Sprintf("[%s](#%s)", v.form, strings.ToLower(v.form))
	case "words":
		return "one of `" + strings.Join(v.words, "`, `") + "`"
	}
	return v.kind
}

// schema returns the type as a JSON Schema.
func (v value) schema() object {
	switch v.kind {
	case "null":
		return object{"anyOf": []any{v.of.schema(), object{"type": "null"}}}
	case "list":
		return object{"type": []string{"array", "null"}, "items": v.of.schema()}
	case "object":
		return object{"type": []string{"object", "null"}, "additionalProperties": v.of.schema()}
	case "form":
		return object{"$ref": "#/$defs/" + v.form}
	case "any":
		return object{}
	case "nanoseconds":
		return object{"type": "integer"}
	case "time":
		return object{"type": "string", "format": "date-time"}
	case "words": // examples, not a full list: a newer version may have others
		return object{"type": "string", "examples": v.words}
	}
	return object{"type": v.kind}
}
