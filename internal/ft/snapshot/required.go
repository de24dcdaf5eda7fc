package snapshot

import (
	"bytes"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"ftagent/internal/ft"
)

// A decoded snapshot does not show whether a key was missing or zero. A host without `capacity`, for example, would pass as a
// host that has none. This file therefore looks for the required keys in the JSON text.

var (
	resourceKeys = ft.ResourceNames[:]
	instanceKeys = []string{"domain", "host"}
)

// requiredKeys lists the keys that an object must have, by the key under which the object or its list appears. The empty key stands
// for the whole snapshot. Objects under other keys are not searched.
var requiredKeys = map[string][]string{
	"":          {"version", "hosts", "pairs"},
	"hosts":     {"name", "capacity", "free"},
	"capacity":  resourceKeys,
	"free":      resourceKeys,
	"pairs":     {"name", "primary", "demand"},
	"primary":   instanceKeys,
	"secondary": instanceKeys,
	"others":    instanceKeys,
	"off":       instanceKeys,
	"demand":    resourceKeys,
	"rules":     {"name", "type", "members"},
}

// checkRequiredKeys returns an error for the first required key that is missing in the JSON of a snapshot. A null counts as missing,
// except for a pair's primary, where it means that the primary was not seen on any host.
func checkRequiredKeys(data []byte) error {
	return checkValue(jsontext.NewDecoder(bytes.NewBuffer(data)), requiredKeys[""])
}

// checkValue reads the next value. If that is an object or a list of objects, each must have the required keys.
func checkValue(d *jsontext.Decoder, required []string) error {
	kind := d.PeekKind()
	if required == nil || kind != '{' && kind != '[' {
		return d.SkipValue()
	}
	if _, err := d.ReadToken(); err != nil {
		return err
	}
	if kind == '{' {
		return checkObject(d, required)
	}
	for d.PeekKind() != ']' {
		if err := checkValue(d, required); err != nil {
			return err
		}
	}
	_, err := d.ReadToken()
	return err
}

// checkObject reads the rest of an object after its opening brace.
func checkObject(d *jsontext.Decoder, required []string) error {
	missing := slices.Clone(required)
	for {
		token, err := d.ReadToken()
		if err != nil {
			return err
		}
		if token.Kind() == '}' {
			break
		}
		key := token.String()
		if d.PeekKind() != 'n' || key == "primary" {
			missing = slices.DeleteFunc(missing, func(k string) bool { return k == key })
		}
		if err := checkValue(d, requiredKeys[key]); err != nil {
			return err
		}
	}
	if len(missing) > 0 {
		return ft.SnapshotErrorf(pathOf(d.StackPointer().AppendToken(missing[0])), "missing")
	}
	return nil
}
