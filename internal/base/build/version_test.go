package build

import (
	"regexp"
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	if got := Version("1.2.3"); got != "1.2.3" {
		t.Errorf("got %q, want what was put in", got)
	}
	if got := Version(""); !regexp.MustCompile(`^\d+\.\d+\.\d+(~dev)?\+0\.\S+$`).MatchString(got) {
		t.Errorf("got %q, want the version of the tree", got)
	}
	noted := []debug.BuildSetting{{Key: "vcs.revision", Value: "abcdef123456"}, {Key: "vcs.modified", Value: "true"}}
	for n, want := range []string{"+0.unknown", "+0.gabcdef12", "+0.gabcdef12.dirty"} {
		if got := commitSuffix(noted[:n]); got != want {
			t.Errorf("go noted %v: got %q, want %q", noted[:n], got, want)
		}
	}
}
