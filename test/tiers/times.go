package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// slowestShown is how many packages, and how many tests, a tier's summary lists.
const slowestShown = 8

// ending is the event of go test -json with which a package, a test or a subtest ends.
type ending struct {
	Action  string // pass, fail or skip
	Package string
	Test    string  // empty for a package
	Elapsed float64 // in seconds
}

// name returns the directory of the package, followed by the name of the test.
func (e ending) name() string {
	return strings.TrimSpace(strings.TrimPrefix(e.Package, "ftagent/") + " " + e.Test)
}

// printTimes summarises the output of go test -json that is stored in some directories. all is the result of findTests.
func printTimes(out io.Writer, all []test, dirs ...string) error {
	var endings []ending
	for _, dir := range dirs {
		files, _ := filepath.Glob(filepath.Join(dir, "*.json")) // A tier that could not be built has no files.
		for _, file := range files {
			more, err := readEndings(file)
			if err != nil {
				return fmt.Errorf("%s: %w", file, err)
			}
			endings = append(endings, more...)
		}
	}
	slices.SortStableFunc(endings, func(a, b ending) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	packages := slowest(endings, func(e ending) bool { return e.Test == "" })
	tests := slowest(endings, func(e ending) bool { return e.Test != "" })
	_, err := fmt.Fprintf(out, "\nThe slowest packages:\n%sThe slowest tests:\n%s%s", packages, tests, countTests(all, endings))
	return err
}

func readEndings(file string) (all []ending, err error) {
	content, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = content.Close() }() // only read from
	for events := json.NewDecoder(content); ; {
		var e ending
		switch err := events.Decode(&e); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, err
		case slices.Contains([]string{"pass", "fail", "skip"}, e.Action):
			all = append(all, e)
		}
	}
}

// slowest returns a line for each of the first endings that match.
func slowest(endings []ending, matches func(ending) bool) string {
	var lines []string
	for _, e := range endings {
		if matches(e) && e.Action != "skip" && len(lines) < slowestShown {
			lines = append(lines, fmt.Sprintf("%7.1f s  %s\n", e.Elapsed, e.name()))
		}
	}
	return strings.Join(lines, "")
}

// countTests says how many tests have run, and where the others run.
func countTests(all []test, endings []ending) string {
	hasRun := map[string]bool{}
	for _, e := range endings {
		hasRun[e.name()] = hasRun[e.name()] || e.Action != "skip"
	}
	var ran, leftInGate, leftInLongTiers, leftSubtests int
	for _, t := range all {
		switch {
		case hasRun[t.dir+" "+t.name], isNested(t) && hasRun[labDir+" TestVirtOnRealLibvirt"]:
			ran++
		case inGate(t):
			leftInGate++
		default:
			leftInLongTiers++
		}
	}
	for name, isRun := range hasRun {
		if _, test, _ := strings.Cut(name, " "); !isRun && strings.Contains(test, "/") {
			leftSubtests++
		}
	}
	return fmt.Sprintf("%d of %d tests ran. Left out: tests of make check (%d), tests of the long tiers (%d), subtests (%d).\n",
		ran, len(all), leftInGate, leftInLongTiers, leftSubtests)
}
