package ctl

import (
	"regexp"
	"strings"
	"testing"
)

func isCommand(words ...string) bool {
	_, rest, err := Command().Find(words)
	return err == nil && len(rest) == 0
}

func TestTheOverviewFitsAScreen(t *testing.T) {
	got := ftctl(t.Context(), nil, "--help").stdout
	if lines := strings.Count(got, "\n"); lines > 22 {
		t.Errorf("%d lines leave no room for two prompts in 24:\n%s", lines, got)
	}
	listed := regexp.MustCompile(`(?m)^  ftctl (\S+)`).FindAllStringSubmatch(got, -1)
	if len(listed) == 0 {
		t.Fatalf("it lists no command:\n%s", got)
	}
	for _, line := range listed {
		for name := range strings.SplitSeq(line[1], "|") {
			if !isCommand(name) {
				t.Errorf("there is no command %q", name)
			}
		}
	}
}

func TestTheWordsOfOtherToolsSuggestOurs(t *testing.T) {
	for ours, others := range otherNames {
		if !isCommand(strings.Fields(ours)...) {
			t.Errorf("there is no command %q", ours)
		}
		for _, word := range others {
			if got := ftctl(t.Context(), nil, word, "web", "--live"); !strings.Contains(got.stderr, "did you mean ftctl "+ours+"?") {
				t.Errorf("ftctl %s: %+v", word, got)
			}
		}
	}
}
