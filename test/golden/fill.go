package golden

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Fill sets every serialised field of the value that v points to, so that all keys appear in its JSON. A slice or a map gets
// one element, and a string is set to the name of its JSON key.
func Fill(v any) { new(filler).fill(reflect.ValueOf(v).Elem(), "text") }

type filler struct {
	counter   int64          // the last number used, so that all numbers differ
	enclosing []reflect.Type // the enclosing struct types, to stop the recursion in a type that contains itself
}

// fill sets v to a non-zero value. key is the JSON key under which v is written.
func (f *filler) fill(v reflect.Value, key string) {
	f.counter++
	t := v.Type()
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2026, 1, 2, 3, 4, int(f.counter), 6, time.UTC)))
	case t == reflect.TypeFor[json.RawMessage]():
		v.SetBytes([]byte(`{"key":1}`))
	case k == reflect.Uint8 && t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		v.SetUint(1) // in an enumeration, 0 is omitted or has no name
	case k == reflect.Bool:
		v.SetBool(true)
	case k == reflect.String:
		v.SetString(key)
	case v.CanInt():
		v.SetInt(f.counter)
	case v.CanUint():
		v.SetUint(uint64(f.counter))
	case v.CanFloat():
		v.SetFloat(float64(f.counter) + 0.5)
	case k == reflect.Struct:
		f.fields(v)
	case k == reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i), key)
		}
	// leave an interface or a recursive type empty
	case k == reflect.Interface || slices.Contains(f.enclosing, t.Elem()):
	case k == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		f.fill(v.Elem(), key)
	case k == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 1, 1))
		f.fill(v.Index(0), key)
	case k == reflect.Map:
		index := reflect.New(t.Key()).Elem()
		element := reflect.New(t.Elem()).Elem()
		f.fill(index, "key")
		f.fill(element, key)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(index, element)
	}
}

func (f *filler) fields(v reflect.Value) {
	f.enclosing = append(f.enclosing, v.Type())
	for field, value := range v.Fields() {
		if isSerialised(field) {
			f.fill(value, cmp.Or(jsonName(field), field.Name))
		}
	}
	f.enclosing = f.enclosing[:len(f.enclosing)-1]
	if !v.CanInterface() { // an embedded struct whose type is not exported
		return
	}
	if l, ok := v.Addr().Interface().(*ft.Labels); ok { // Labels serialises its additional labels with custom code
		l.More, _ = l.More.With("power", "a", "b") // a valid label
	}
	switch v.Addr().Interface().(type) {
	case *ft.Pair, *overview.PairStatus: // They write the first secondary under one key, and the rest under another.
		list := v.FieldByName("Secondaries")
		list.Set(reflect.MakeSlice(list.Type(), 2, 2))
		f.fill(list.Index(0), "secondary")
		f.fill(list.Index(1), "others")
	}
}

// zeroLeaves sets all leaf values in v to zero, but keeps the structs that contain them.
func zeroLeaves(v reflect.Value) {
	t := v.Type()
	switch k := t.Kind(); {
	case k == reflect.Struct && t != reflect.TypeFor[time.Time]():
		for field, value := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				zeroLeaves(value)
			}
		}
	case k == reflect.Pointer && t.Elem().Kind() == reflect.Struct && !v.IsNil():
		zeroLeaves(v.Elem())
	case k == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			zeroLeaves(v.Index(i))
		}
	default:
		v.SetZero()
	}
}

// untaggedFields lists the serialised fields in a type that have no JSON name in their tag, and would therefore change the format if
// they were renamed.
func untaggedFields(t reflect.Type, seen map[reflect.Type]bool) (all []string) {
	if slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, t.Kind()) {
		return untaggedFields(t.Elem(), seen)
	}
	if t.Kind() != reflect.Struct || seen[t] {
		return nil
	}
	seen[t] = true
	for field := range t.Fields() {
		if !isSerialised(field) {
			continue
		}
		if jsonName(field) == "" && !field.Anonymous {
			all = append(all, t.String()+"."+field.Name)
		}
		all = append(all, untaggedFields(field.Type, seen)...)
	}
	return all
}

// isSerialised reports whether encoding/json serialises a struct field.
func isSerialised(f reflect.StructField) bool {
	return (f.IsExported() || f.Anonymous) && jsonName(f) != "-"
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}
