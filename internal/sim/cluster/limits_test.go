package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// documentedLimits returns docs/limits.md and each section "Known races" to which limits.md links, as one line without emphasis.
func documentedLimits(t *testing.T) string {
	t.Helper()
	const docs = "../../../docs"
	page := readText(t, filepath.Join(docs, "limits.md"))
	words := strings.Fields(page)
	for _, link := range regexp.MustCompile(`\]\(([^)]+)#known-races\)`).FindAllStringSubmatch(page, -1) {
		_, rest, _ := strings.Cut(readText(t, filepath.Join(docs, link[1])), "\n## Known races\n")
		races, _, _ := strings.Cut(rest, "\n## ")
		words = append(words, strings.Fields(races)...)
	}
	return strings.ReplaceAll(strings.Join(words, " "), "**", "")
}

// Every violation that the simulator excuses must be documented for operators.
func TestExcusesAreDocumented(t *testing.T) {
	page := documentedLimits(t)
	for _, l := range limits {
		if l.quote == "" || !strings.Contains(page, l.quote) {
			t.Errorf("neither docs/limits.md nor the sections to which it links say %q", l.quote)
		}
	}
}

// shortcomings are the limits that are neither physical nor an override. This list may only shrink.
var shortcomings = []*limit{limitResumedInTrim, limitRedefined, limitSuspendUndone, limitDeleted, limitUnrecorded, limitLabels, limitNoCapacity}

func TestExcusesHaveReasons(t *testing.T) {
	for _, l := range limits {
		if l.reason == "" {
			t.Errorf("%q has no reason", l.quote)
		}
		isJustified := l.ground == physical || l.ground == override
		if isJustified == slices.Contains(shortcomings, l) {
			t.Errorf("%q has the ground %q: want a physical limit or an explicit override, except for the listed shortcomings", l.quote, l.ground)
		}
	}
}

// When a limit is fixed, its excuse must be removed too. No excuse may bypass limits.go.
func TestChecksUseExactlyTheListedExcuses(t *testing.T) {
	names := regexp.MustCompile(`(limit\w+) = newLimit\(`).FindAllStringSubmatch(readText(t, "limits.go"), -1)
	files, err := filepath.Glob("*.go")
	if err != nil || len(names) != len(limits) {
		t.Fatalf("limits.go names %d of %d limits: %v", len(names), len(limits), err)
	}
	var checks strings.Builder
	for _, f := range files {
		if f != "limits.go" && !strings.HasSuffix(f, "_test.go") {
			checks.WriteString(readText(t, f))
		}
	}
	for _, name := range names {
		if !regexp.MustCompile(`\b` + name[1] + `\b`).MatchString(checks.String()) {
			t.Errorf("no check uses %s", name[1])
		}
	}
	for _, own := range regexp.MustCompile(`.*(\blimit\{|new\(limit\)|"\(excused|"\(writes lost).*`).FindAllString(checks.String(), -1) {
		t.Errorf("an excuse that is not in limits.go: %s", strings.TrimSpace(own))
	}
}
