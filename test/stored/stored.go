// Package stored gives tests the data that each release has stored. README.md describes the recordings.
package stored

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Unpack extracts a recording, such as "0.2", into a temporary directory, and returns that directory.
func Unpack(t testing.TB, name string) string {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(testdata(t), name+".tar.gz")
	if out, err := exec.CommandContext(t.Context(), "tar", "--no-same-owner", "-xzf", file, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", file, err, out)
	}
	return dir
}

// Clusters returns the names of the recordings that the script record has made.
func Clusters(t testing.TB) (names []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(testdata(t), "*.tar.gz"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%d recordings: %v", len(files), err)
	}
	for _, file := range files {
		names = append(names, strings.TrimSuffix(filepath.Base(file), ".tar.gz"))
	}
	return names
}

// testdata returns the directory of the recordings. Tests run in the directory of their own package, which is below the module's root.
func testdata(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	for err == nil && dir != "/" {
		if _, statErr := os.Stat(filepath.Join(dir, "go.mod")); statErr == nil {
			return filepath.Join(dir, "test/stored/testdata")
		}
		dir = filepath.Dir(dir)
	}
	t.Fatalf("the module's root was not found: %v", err)
	return ""
}
