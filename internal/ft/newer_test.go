package ft_test

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
)

// Messages between hosts, files and answers can be read even if a newer version wrote them. Each
// object here gets an unknown key, and each enum an unknown value. All the rest must arrive.
func TestNewerVersionsAreRead(t *testing.T) {
	for _, v := range []any{
		// Between hosts.
		ft.Report{},
		ft.Order{},
		ft.OrderStatus{},
		wire.OrderAbort{},
		wire.ReservationRequest{},
		wire.Reservation{},
		ft.Refusal{},
		[]ft.Check{},
		ft.Guest{},
		ft.PairMetadata{},
		wire.CreateSecondary{},
		wire.Endpoint{},
		wire.SecondaryRef{},
		wire.SwitchoverRequest{},
		wire.SwitchoverTarget{},
		ft.GuestSpec{},
		wire.LeaseRequest{},
		wire.LeaseAnswer{},
		wire.FenceOrder{},
		wire.FenceOutcome{},
		wire.ProbeRequest{},
		wire.ProbeAnswer{},
		wire.Checkup{},
		// On disk.
		ledger.Ledger{},
		// Answers to ftctl.
		ft.Fault{},
		overview.Status{},
		snapshot.Dump{},
		ft.Plan{},
		wire.PlanList{},
		ft.StoredPlan{},
		wire.RunView{},
		ft.Event{},
		wire.History{},
		wire.LeaderInfo{},
		ft.Preflight{},
		wire.OperationResponse{},
		wire.FailoverView{},
		wire.FenceView{},
		wire.StandaloneView{},
		wire.Protecting{},
		wire.ProtectAll{},
		wire.VersionInfo{},
		wire.Round{},
	} {
		t.Run(strings.TrimPrefix(reflect.TypeOf(v).String(), "ft."), func(t *testing.T) {
			full := reflect.New(reflect.TypeOf(v))
			fill(full.Elem(), 0)
			was := encoded(t, full.Interface())
			var tree any
			if err := json.Unmarshal([]byte(was), &tree); err != nil {
				t.Fatal(err)
			}
			got := reflect.New(reflect.TypeOf(v))
			if err := json.Unmarshal([]byte(encoded(t, newer(full.Type(), tree))), got.Interface()); err != nil {
				t.Fatal(err)
			}
			is := encoded(t, got.Interface())
			for _, rest := range []string{`"` + text + `"`, "77"} {
				if a, b := strings.Count(is, rest), strings.Count(was, rest); a != b || a == 0 && b > 0 {
					t.Errorf("%d of %d values %s have arrived:\n%s\nof\n%s", a, b, rest, is, was)
				}
			}
		})
	}
}

const text = "some-text"

func encoded(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// isEnum reports whether a type is one of our enums. EntryKind is left out, because unknown ledger
// entries must not be ignored.
func isEnum(t reflect.Type) bool {
	return t.Kind() == reflect.Uint8 && reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) && t != reflect.TypeFor[ledger.EntryKind]()
}

// fill sets every field in v, down to a depth that no type reaches without recursion.
func fill(v reflect.Value, depth int) {
	if depth > 12 {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
		if v.Type() == reflect.TypeFor[ft.MoreLabels]() {
			v.SetString("power=" + text)
		}
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8:
		v.SetUint(1)
	case reflect.Int, reflect.Int64:
		v.SetInt(77)
	case reflect.Uint64, reflect.Uint16, reflect.Uint32:
		v.SetUint(77)
	case reflect.Float64:
		v.SetFloat(77)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), depth+1)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), depth+1)
	case reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), depth+1)
		}
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, depth+1)
		fill(value, depth+1)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)))
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(v.Field(i), depth+1)
			}
		}
	default:
		panic("no value for a " + v.Type().String())
	}
}

// newer returns the JSON of a value of type t as a newer version might write it.
func newer(t reflect.Type, tree any) any {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if isEnum(t) {
		return "of-a-newer-version"
	}
	switch x := tree.(type) {
	case []any:
		for i := range x {
			x[i] = newer(t.Elem(), x[i])
		}
	case map[string]any:
		if t.Kind() == reflect.Map {
			for k := range x {
				x[k] = newer(t.Elem(), x[k])
			}
			return x
		}
		for _, f := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name == "" {
				name = f.Name
			}
			if value, ok := x[name]; ok && f.IsExported() {
				x[name] = newer(f.Type, value)
			}
		}
		x["of_a_newer_version"] = map[string]any{"a": []any{1, "b", nil}}
	}
	return tree
}
