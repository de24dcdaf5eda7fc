package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
)

// However many problems a thousand hosts have, the output can be read in a minute. -o wide omits nothing.
func TestMuchTroubleIsToldInShort(t *testing.T) {
	tier.Long(t)
	const most = 130 // lines: 50 moves, the matrix or the causes, and the worst of each kind
	for name, do := range map[string]func(i int, h *ft.Host){
		"no room": func(_ int, h *ft.Host) { h.Free = ft.Resources{} },
		"labels missing": func(i int, h *ft.Host) {
			if i%3 == 0 {
				h.Labels = ft.Labels{}
			}
		},
		"dead and drained": func(i int, h *ft.Host) {
			if i < 300 {
				h.State = ft.StateDead
			}
			h.Draining = i > 900
		},
	} {
		s := numbered(1000, 40, 4000)
		for i := range s.Hosts {
			do(i, &s.Hosts[i])
		}
		file := filepath.Join(t.TempDir(), "cluster.json")
		if err := os.WriteFile(file, s.Canonical(), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"status", "rebalance --dry-run", "check"} {
			out := ftctl(t.Context(), nil, append(strings.Fields(command), "--from-dump", file)...).stdout
			if n := strings.Count(out, "\n"); n > most || n == 0 {
				t.Errorf("%s, %s: %d lines, want at most %d:\n%.3000s", name, command, n, most, out)
			}
			if strings.Contains(out, "more cause") {
				t.Errorf("%s, %s: a cause for each host:\n%.3000s", name, command, out)
			}
		}
	}
}
