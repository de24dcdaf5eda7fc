package lvm

import (
	"context"
	"strings"
	"testing"
)

func TestOnlyThinVolumesAreChanged(t *testing.T) {
	const listed = `  linear|-1|vg|root||4194304|
  thin-pool|1|vg|pool||67108864|12.50
  thin|1|vg|web|pool|1073741824|0.78
  thin-pool|0|vg|dirty||8388608|0.00
`
	for request, want := range map[string]string{
		`{}`:                        "",
		`{"remove":`:                "",
		`{"remove":"/dev/vg/web"}`:  "lvremove",
		`{"remove":"/dev/vg/root"}`: "",
		`{"remove":"/dev/vg/pool"}`: "",
		`{"remove":"/dev/vg"}`:      "",
		`{"create":{"group":"vg","pool":"pool","name":"db","bytes":512}}`:  "lvcreate",
		`{"create":{"group":"vg","pool":"pool","name":"-s","bytes":512}}`:  "",
		`{"create":{"group":"vg","pool":"root","name":"db","bytes":512}}`:  "",
		`{"create":{"group":"vg","pool":"dirty","name":"db","bytes":512}}`: "",
	} {
		got := ""
		lvm := func(_ context.Context, args ...string) (string, error) {
			if args[0] != "lvs" {
				got += args[0]
			}
			return listed, nil
		}
		if err := Serve(t.Context(), lvm, strings.NewReader(request), new(strings.Builder)); err != nil || got != want {
			t.Errorf("%s: ran %q, %v: want %q", request, got, err, want)
		}
	}
}
