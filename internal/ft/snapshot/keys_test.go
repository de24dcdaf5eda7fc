package snapshot

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func keysOf(v any) (keys []string) {
	for _, field := range reflect.VisibleFields(reflect.TypeOf(v)) {
		if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); key != "-" {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// pairKeys has the keys that ft.Pair writes.
type pairKeys struct {
	ft.Pair   `json:"-"`
	Secondary any `json:"secondary"`
	Others    any `json:"others"`
}

func TestEachKeyThatIsWrittenIsRead(t *testing.T) {
	for _, tt := range []struct{ written, read any }{
		{ft.Snapshot{}, snapshotWire{}},
		{ft.Policy{}, snapshotWire{}.Policy},
		{ft.Weights{}, snapshotWire{}.Policy.Weights},
		{ft.Limits{}, snapshotWire{}.Policy.Limits},
		{ft.Host{}, hostWire{}},
		{ft.Resources{}, resourcesWire{}},
		{pairKeys{}, pairWire{}},
		{ft.Instance{}, instanceWire{}},
		{ft.Rule{}, ruleWire{}},
	} {
		if written, read := keysOf(tt.written), keysOf(tt.read); !slices.Equal(written, read) {
			t.Errorf("%T is written with %v, and read with %v", tt.written, written, read)
		}
	}
}
