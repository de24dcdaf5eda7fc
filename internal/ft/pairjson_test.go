package ft_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
)

// checkJSON checks that value is written as exactly the text want, and that the text is read as value.
func checkJSON[T any](t *testing.T, value T, want string) {
	t.Helper()
	var got strings.Builder
	encoder := json.NewEncoder(&got)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil || got.String() != want+"\n" {
		t.Errorf("written as\n%s%v, want\n%s", &got, err, want)
	}
	for _, unmarshal := range []func([]byte, any) error{json.Unmarshal, snapshot.UnmarshalStrict} {
		var read T
		if err := unmarshal([]byte(want), &read); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(read, value); diff != "" {
			t.Errorf("reading %s (-got +want):\n%s", want, diff)
		}
	}
}

func TestSecondariesInJSON(t *testing.T) {
	on := func(h ft.HostID) ft.Instance { return ft.Instance{Domain: "web", Host: h} }
	const (
		head   = `{"name":"web","mechanism":"mirror","primary":{"domain":"web","host":"a"`
		demand = `"demand":{"cpu":0,"memory_mib":0,"disk_gib":0,"nic_mbps":0},"pinned":false}`
	)
	p := ft.Pair{Name: "web", Mechanism: ft.MechanismMirror, Primary: new(on("a"))}
	checkJSON(t, p, head+`},"secondary":null,`+demand)
	p.Secondaries = []ft.Instance{on("b")}
	checkJSON(t, p, head+`},"secondary":{"domain":"web","host":"b"},`+demand)
	p.Secondaries = []ft.Instance{on("b"), on("c"), on("d")}
	p.Off = p.Primary
	checkJSON(t, p, head+`},"secondary":{"domain":"web","host":"b"},"off":{"domain":"web","host":"a"},`+
		`"others":[{"domain":"web","host":"c"},{"domain":"web","host":"d"}],`+demand)

	status := overview.PairStatus{
		Name: "web", Mechanism: ft.MechanismMirror, Primary: &overview.InstanceStatus{Instance: on("a")}, Status: ft.PairCompliant, Reason: "<a> & b",
		Secondaries: []overview.InstanceStatus{{Instance: on("b")}, {Instance: on("c")}},
	}
	checkJSON(t, status, head+`,"fault_domain":""},"secondary":{"domain":"web","host":"b","fault_domain":""},`+
		`"others":[{"domain":"web","host":"c","fault_domain":""}],"status":"compliant","reason":"<a> & b"}`)
}

func TestAStrictDecoderRejectsAnUnknownKeyInAPair(t *testing.T) {
	text := []byte(`[{"name":"web","pined":true}]`)
	if got := snapshot.UnknownKey(text, new([]ft.Pair)); got != "pined" {
		t.Errorf("got the unknown key %q, want pined", got)
	}
}
