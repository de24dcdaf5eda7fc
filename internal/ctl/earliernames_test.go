package ctl

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/exit"
	"ftagent/internal/ft"
)

func TestAnEarlierNameDoesAndSaysTheSame(t *testing.T) {
	const dump = "../../test/stored/testdata/0.1-plan/snapshot.json"
	mirrored := func() Cluster { return mirroredWeb(ft.MechanismMirror) }
	for _, test := range []struct {
		earlier, now string
		cluster      func() Cluster
	}{
		{"snapshot save", "cluster dump", func() Cluster { return withWindows() }},
		{"--snapshot " + dump + " hosts", "hosts --from-dump " + dump, mirrored},
		{"drill --all --snapshot=" + dump, "drill --all --from-dump " + dump, mirrored},
		{"backup web --begin --for 1h", "suspend-mirror web --begin --for 1h", mirrored},
		{"backup web --end", "suspend-mirror web --end", mirrored},
	} {
		synctest.Test(t, func(t *testing.T) {
			got, want := ftctl(t.Context(), test.cluster(), strings.Fields(test.earlier)...), ftctl(t.Context(), test.cluster(), strings.Fields(test.now)...)
			if got != want || got.code != exit.Done {
				t.Errorf("%s: got %+v, want success and %+v", test.earlier, got, want)
			}
		})
	}
}

func TestNoHelpTeachesAnEarlierName(t *testing.T) {
	earlier := regexp.MustCompile(`(?m)(^  |ftctl\s+)(backup|snapshot|drill\s+pair)\b|--snapshot|colo\.ports`)
	eachCommand(func(c *cobra.Command, words []string) {
		if earlier.MatchString(c.CommandPath()) {
			return
		}
		if found := earlier.FindString(ftctl(t.Context(), nil, append([]string{"help"}, words...)...).stdout); found != "" {
			t.Errorf("the help of %s has %q", c.CommandPath(), found)
		}
	})
}

func TestATestBootFailsNoCOLOPairOver(t *testing.T) {
	got := ftctl(t.Context(), mirroredWeb(ft.MechanismCOLO), "test-boot", "web", "--yes")
	if got.code != exit.Refused || !strings.Contains(got.stderr, "ftctl switch web") {
		t.Errorf("got %+v, want a refusal that names the switchover", got)
	}
}
