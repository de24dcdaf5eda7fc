// Package build reports the version of the running program.
package build

import (
	_ "embed"
	"runtime/debug"
	"strings"
)

// versionFile starts with the version of this tree. packaging/version reads the same file, and explains its format.
//
//go:embed VERSION
var versionFile string

// Version returns the version that a program reports. given is the version that make or a package build has set at link time.
// If given is empty, Version uses the VERSION file of the source tree and appends the commit.
// The result then always has a suffix, because only packaging/version can recognise the release commit.
func Version(given string) string {
	if given != "" {
		return given
	}
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return strings.Fields(versionFile)[0] + commitSuffix(settings)
}

// commitSuffix returns a version suffix such as "+0.g1a2b3c4d.dirty" for the commit that go build has recorded.
// packaging/version uses the same format when it cannot count commits.
func commitSuffix(settings []debug.BuildSetting) string {
	commit, dirty := "+0.unknown", ""
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision":
			commit = "+0.g" + s.Value[:min(len(s.Value), 8)]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = ".dirty"
		}
	}
	return commit + dirty
}
