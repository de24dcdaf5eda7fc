package snapshot

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"ftagent/internal/ft"
)

// explainJSON turns a JSON decoder error into a SnapshotError with a path, or with a line number if
// the text is not JSON.
func explainJSON(data []byte, err error) error {
	if syntaxErr, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		if errors.Is(err, jsontext.ErrDuplicateName) {
			return ft.SnapshotErrorf(pathOf(syntaxErr.JSONPointer), "duplicate field")
		}
		line := 1 + bytes.Count(data[:min(int(syntaxErr.ByteOffset), len(data))], []byte("\n"))
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return ft.SnapshotErrorf("", "line %d: not JSON, because it ends too early", line)
		}
		return ft.SnapshotErrorf("", "line %d: not JSON (%v)", line, syntaxErr.Err)
	}
	semanticErr, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return ft.SnapshotErrorf("", "not JSON: %v", err)
	}
	path := pathOf(semanticErr.JSONPointer)
	switch {
	case errors.Is(err, json.ErrUnknownName):
		return ft.SnapshotErrorf(path, "unknown field %q", semanticErr.JSONPointer.LastToken())
	case errors.Is(err, strconv.ErrRange):
		return ft.SnapshotErrorf(path, "%s is too large", semanticErr.JSONValue)
	}
	if inner, ok := errors.AsType[*ft.SnapshotError](err); ok {
		return ft.SnapshotErrorf(path+"."+inner.Path, "%s", inner.Text)
	}
	if labelErr, ok := errors.AsType[*ft.LabelError](err); ok {
		return ft.SnapshotErrorf(path+"."+labelErr.Key, "%v", labelErr.Err)
	}
	want, isEnum := "", false
	if semanticErr.GoType != nil {
		want, isEnum = kindText(semanticErr.GoType)
	}
	switch {
	case isEnum && semanticErr.JSONKind == '"' && semanticErr.Err != nil: // Use the error message of the enum, which lists the valid values.
		return ft.SnapshotErrorf(path, "%v", semanticErr.Err)
	// The kind '0' stands for any JSON number.
	case semanticErr.JSONKind == '0' && want == "an integer":
		return ft.SnapshotErrorf(path, "%s is not an integer", semanticErr.JSONValue)
	case want != "":
		return ft.SnapshotErrorf(path, "not %s", want)
	}
	return ft.SnapshotErrorf(path, "%v", semanticErr.Err)
}

// kindText describes the JSON form of a Go type, and reports whether it is one of our enums.
func kindText(t reflect.Type) (text string, isEnum bool) {
	switch t.Kind() {
	// All enums of package ft are based on uint8.
	case reflect.Uint8:
		return "a string", true
	case reflect.String:
		return "a string", false
	case reflect.Bool:
		return "true or false", false
	case reflect.Int, reflect.Int64:
		return "an integer", false
	case reflect.Float64:
		return "a number", false
	case reflect.Slice:
		return "a list", false
	case reflect.Struct:
		return "an object", false
	case reflect.Pointer:
		return kindText(t.Elem())
	default: // A snapshot has no other kinds that a user would write.
		return "", false
	}
}

// pathOf formats a JSON pointer as hosts[3].free.cpu.
func pathOf(p jsontext.Pointer) string {
	var b strings.Builder
	for token := range p.Tokens() {
		if _, err := strconv.ParseUint(token, 10, 32); err == nil {
			b.WriteString("[" + token + "]")
			continue
		}
		if b.Len() > 0 {
			b.WriteByte('.')
		}
		if ft.CheckName(token) != nil {
			token = strconv.Quote(token)
		}
		b.WriteString(token)
	}
	return b.String()
}
