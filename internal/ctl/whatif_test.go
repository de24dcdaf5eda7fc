package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestParseSize(t *testing.T) {
	for text, want := range map[string]ft.Resources{
		"4cpu,8GiB":                  {CPU: 4, MemoryMiB: 8192},
		"20x4cpu,8GiB,40GiB,200Mbit": {CPU: 4, MemoryMiB: 8192, DiskGiB: 40, NICMbps: 200},
	} {
		if n, got, err := parseSize(text); err != nil || got != want || n != map[bool]int{true: 20, false: 1}[text[0] == '2'] {
			t.Errorf("%s: %d x %+v, %v", text, n, got, err)
		}
	}
	for _, wrong := range []string{"", "4cpu", "0x4cpu,8GiB", "-1x4cpu,8GiB", "4,8GiB", "4cpu,8", "4cpu,8GiB,1GiB,1Gbit,1", "xcpu,8GiB"} {
		if n, got, err := parseSize(wrong); err == nil {
			t.Errorf("%q is taken as %d x %+v", wrong, n, got)
		}
	}
	if l, err := parseLabels("rack=r4,power=feed-B"); err != nil || l != (ft.Labels{Rack: "r4", More: "power=feed-B"}) {
		t.Errorf("%+v, %v", l, err)
	}
}

// --host is the address of an agent or, if it is a size, a new host.
func TestWhatIfTakesASizeAsANewHost(t *testing.T) {
	c := &fake{Layout: numbered(3, 3, 2)}
	if got := ftctl(t.Context(), c, "whatif", "--host", "2x64cpu,512GiB@rack=r9"); got.code != 0 || !strings.Contains(got.stdout, "THEN 5 hosts") {
		t.Errorf("exit %d\n%s%s", got.code, got.stdout, got.stderr)
	}
}
