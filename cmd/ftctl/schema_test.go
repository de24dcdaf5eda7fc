package main

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ftagent/test/schematest"
)

// Every result that ftctl prints in a script is validated against the published JSON Schema, even if the script shows it as text.

// resultsVariable names the environment variable with the directory in which ftctl saves its results.
const resultsVariable = "FTCTL_TEST_RESULTS"

// saveResult runs in the process of ftctl. It saves a result in a file whose name begins with the command's.
func saveResult(command string, result []byte) {
	dir := os.Getenv(resultsVariable)
	if dir == "" {
		return
	}
	f, err := os.CreateTemp(dir, command+".*")
	if err != nil {
		panic(err)
	}
	defer f.Close()
	if _, err := f.Write(result); err != nil {
		panic(err)
	}
}

// validatedElsewhere lists the commands that the scripts' agent cannot serve, or whose results bypass ctl.Options.OnResult.
// TestResultsFitTheSchema in test/demo validates them.
var validatedElsewhere = []string{
	"cluster-dump", "discard", "failback", "keyring-rotate", "maintain", "maintain-abort", "maintain-pause", "maintain-resume", "reboot",
	"start", "suspend-mirror", "voters-add",
}

// validateResults validates the results in a directory. If all scripts have passed, every command must have at least one.
func validateResults(t *testing.T, dir string) {
	schema := schematest.Load(t, "../..")
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	seen, reported := map[string]bool{}, map[string]bool{}
	for _, file := range files {
		command, _, _ := strings.Cut(file.Name(), ".")
		seen[strings.ReplaceAll(command, " ", "-")] = true
		result, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err == nil {
			err = schema.CheckResult(command, result)
		}
		if err != nil && !reported[err.Error()] {
			reported[err.Error()] = true
			t.Error(err)
		}
	}
	if t.Failed() || strings.Contains(flag.Lookup("test.run").Value.String(), "/") {
		return
	}
	for _, command := range schema.Commands {
		if !seen[command] && !slices.Contains(validatedElsewhere, command) {
			t.Errorf("no script shows a result of ftctl %s", command)
		}
	}
}
