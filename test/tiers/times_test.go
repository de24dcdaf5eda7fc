package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTheSummaryOfATier(t *testing.T) {
	dir := t.TempDir()
	for name, events := range map[string]string{
		"quick.json": `
{"Action":"run","Package":"ftagent/a","Test":"TestQuick"}
{"Action":"pass","Package":"ftagent/a","Test":"TestQuick","Elapsed":0.2}
{"Action":"skip","Package":"ftagent/a","Test":"TestQuick/never"}
{"Action":"skip","Package":"ftagent/a","Test":"TestLater"}
{"Action":"skip","Package":"ftagent/a","Test":"TestNeedsRoot"}
{"Action":"pass","Package":"ftagent/a","Elapsed":0.3}`,
		"unit.json": `
{"Action":"fail","Package":"ftagent/a","Test":"TestLater","Elapsed":12}
{"Action":"fail","Package":"ftagent/a","Elapsed":12.5}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(events), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	all := []test{
		{dir: "a", name: "TestQuick"},
		{dir: "a", name: "TestLater"},
		{dir: "a", name: "TestNeedsRoot"},
		{dir: "a", name: "TestLong", marks: []string{"long"}},
		{dir: "b", name: "TestQuick", constraint: "lab"},
	}
	want := `
The slowest packages:
   12.5 s  a
    0.3 s  a
The slowest tests:
   12.0 s  a TestLater
    0.2 s  a TestQuick
2 of 5 tests ran. Left out: tests of make check (1), tests of the long tiers (2), subtests (1).
`
	var got strings.Builder
	if err := printTimes(&got, all, dir); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
