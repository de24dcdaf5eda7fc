package reported

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestACopyWithATPMIsNotSetAside(t *testing.T) {
	g := ft.Guest{ImageCheck: &ft.ImageCheck{Finding: ft.ImageOwn, OnlyImages: true}, Pair: &ft.PairMetadata{Replication: &ft.Replication{TPM: "2.0"}}}
	if got := (Instance{Host: &ft.HostView{}, Guest: &g}).whyNotSetAside(&ft.Host{}).String(); !strings.Contains(got, "TPM") {
		t.Errorf("got the obstacle %q, want the TPM", got)
	}
}
