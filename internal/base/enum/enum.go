// Package enum converts between the numeric values of an enum and their names.
package enum

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Names lists the names of an enum's values, indexed by value. An empty string marks a value that Parse never returns.
type Names []string

// Text returns the name of a value, or "invalid(N)" if the value is out of range.
func (n Names) Text(v int) string {
	if v < 0 || v >= len(n) {
		return fmt.Sprintf("invalid(%d)", v)
	}
	return n[v]
}

// List returns the valid names separated by commas, for use in a message.
func (n Names) List() string {
	return strings.Join(slices.DeleteFunc(slices.Clone(n), func(s string) bool { return s == "" }), ", ")
}

// Parse sets v to the value with the given name. It is meant for user input, so an unknown name is an error and sets v to zero.
// enumName names the enum in the error message.
func Parse[T ~uint8](n Names, enumName string, text []byte, v *T) error {
	i := slices.Index(n, string(text))
	if i < 0 || len(text) == 0 {
		*v = 0
		return fmt.Errorf("%q is not a valid %s: want %s", text, enumName, n.List())
	}
	*v = T(i)
	return nil
}

// Decode sets v from a JSON string that another program has written. That program may be newer, so an unrecognised name is not
// an error and sets v to unknown. A JSON null leaves v unchanged.
func Decode[T ~uint8](n Names, b []byte, v *T, unknown T) error {
	// A report has hundreds of names, and nearly all are known and need no decoder.
	if len(b) >= 2 && b[0] == '"' {
		if i := slices.Index(n, string(b[1:len(b)-1])); i >= 0 {
			*v = T(i)
			return nil
		}
	}
	var text *string
	if err := json.Unmarshal(b, &text); err != nil || text == nil {
		return err
	}
	*v = unknown
	if i := slices.Index(n, *text); i >= 0 {
		*v = T(i)
	}
	return nil
}
