package ctl

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

func TestSeparateByIsSent(t *testing.T) {
	f := &fake{}
	got := ftctl(t.Context(), f, "pair", "set", "db", "--primary", "host-a/db-p", "--secondary", "host-f/db-s", "--separate-by", "rack,power")
	if got.code != 0 || len(agenttest.Sent[wire.PairSet](f)) != 1 || !slices.Equal(agenttest.Sent[wire.PairSet](f)[0].SeparateBy, ft.SeparateBy{"rack", "power"}) {
		t.Errorf("exit %d, stderr %q, set %+v", got.code, got.stderr, agenttest.Sent[wire.PairSet](f))
	}
	pair := []string{"pair", "set", "db", "--primary", "host-a/db-p", "--secondary", "host-f/db-s"}
	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"--separate-by", "rack,pod"}, "rack and pod; one level contains the other, so choose only one"},
		{[]string{"--separate-by", "rak"}, "did you mean rack?"},
		{[]string{"--separate-by", ""}, "want labels, such as rack,power"},
		{[]string{"--separate-by", "host", "--separation", "pod"}, "--separation and --separate-by cannot be combined"},
	} {
		got := ftctl(t.Context(), f, append(slices.Clone(pair), tt.args...)...)
		if got.code != exit.Usage || !strings.Contains(got.stderr, tt.want) {
			t.Errorf("%q: exit %d, %q; want %q", tt.args, got.code, got.stderr, tt.want)
		}
	}
}
