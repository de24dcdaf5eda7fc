package ui

import (
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
)

func TestAGroupedRefusalSaysWhoseFiguresItGives(t *testing.T) {
	const common = "no host has enough capacity left"
	p := &Page{}
	p.Protectable([]wire.Protectable{
		{Guest: "e1", Host: "e", State: wire.Ineligible, Common: common, Own: "nearest is a (736 MiB short)", Why: common + "; nearest is a (736 MiB short)"},
		{Guest: "e4", Host: "e", State: wire.Ineligible, Common: common, Own: "nearest is a (192 MiB short)", Why: common + "; nearest is a (192 MiB short)"},
	})
	got := p.String()
	const want = "e1 on e, e4 on e: " + common + "; for e1, nearest is a (736 MiB short)"
	if !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
		t.Errorf("got:\n%s\nwant %q", got, want)
	}
}
