package cluster

import (
	"os"
	"path/filepath"
	"regexp"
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

// Every violation that the simulator excuses must be documented for operators. When a limit is fixed, its excuse must be
// removed too.
func TestExcusesAreDocumented(t *testing.T) {
	page := documentedLimits(t)
	limits := regexp.MustCompile(`(limit\w+) +limit = "(.*)"`).FindAllStringSubmatch(readText(t, "limits.go"), -1)
	files, err := filepath.Glob("*.go")
	if err != nil || len(limits) == 0 {
		t.Fatalf("%d limits: %v", len(limits), err)
	}
	var checks strings.Builder
	for _, f := range files {
		if f != "limits.go" && !strings.HasSuffix(f, "_test.go") {
			checks.WriteString(readText(t, f))
		}
	}
	for _, l := range limits {
		if !strings.Contains(page, l[2]) {
			t.Errorf("%s excuses %q, which neither docs/limits.md nor the sections to which it links say", l[1], l[2])
		}
		if !regexp.MustCompile(`\b` + l[1] + `\b`).MatchString(checks.String()) {
			t.Errorf("no check uses %s", l[1])
		}
	}
	for _, own := range regexp.MustCompile(`.*(excuse\("|\blimit\(|\blimit = "|\.unsafe = "[^"]|"\(excused|"\(writes lost).*`).FindAllString(checks.String(), -1) {
		t.Errorf("an excuse that is not in limits.go: %s", strings.TrimSpace(own))
	}
}
