package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

func TestARemovedNameSuggestsTheNewOne(t *testing.T) {
	for line, want := range map[string]string{
		"backup web --begin":        "did you mean ftctl suspend-mirror?",
		"backup --help":             "did you mean ftctl suspend-mirror?",
		"rule unset --help":         "did you mean ftctl rule remove?",
		"snapshot save now.json":    "did you mean ftctl cluster dump?",
		"hosts --snapshot now.json": "did you mean --from-dump?",
		"--snapshot now.json hosts": "did you mean --from-dump?",
		"drill pair web":            "did you mean ftctl test-boot",
		"drill pair web --yes":      "did you mean ftctl test-boot",
		"rule unset db":             "did you mean ftctl rule remove?",
	} {
		if got := ftctl(t.Context(), nil, strings.Fields(line)...); got.code != exit.Usage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got %+v, want a usage error with %q", line, got, want)
		}
	}
}

func TestATestBootFailsNoCOLOPairOver(t *testing.T) {
	got := ftctl(t.Context(), mirroredWeb(ft.MechanismCOLO), "test-boot", "web", "--yes")
	if got.code != exit.Refused || !strings.Contains(got.stderr, "ftctl switch web") {
		t.Errorf("got %+v, want a refusal that names the switchover", got)
	}
}
