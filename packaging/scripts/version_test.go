package scripts

import (
	"fmt"
	"regexp"
	"testing"
)

func TestLaterBuildsHaveHigherVersions(t *testing.T) {
	w := newWorkshop(t)
	w.must(`git init -q; mkdir -p packaging internal/base/build; cp $PACKAGING/version packaging; cp $PACKAGING/../.gitattributes .
		printf '# comment\n$%s$\n' 'Format:%H %P' >packaging/archived`)
	const (
		file   = " internal/base/build/VERSION"
		commit = `\.g[0-9a-f]{8}`
	)
	before := "0.6.0+464.gc300364d"
	for _, step := range []struct {
		script, want string
		wantOfCopy   string // the version of a shallow clone and of a source archive
	}{
		{"echo 0.7.0~dev >" + file + "; commit", `0\.7\.0~dev\+0` + commit, `0\.7\.0~dev\+0` + commit},
		{"commit", `0\.7\.0~dev\+1` + commit, `0\.7\.0~dev\+0` + commit},
		{`echo "0.7.0 $(git rev-parse HEAD)" >` + file + "; commit", `0\.7\.0`, `0\.7\.0`},
		{"echo '#' >>packaging/archived", `0\.7\.0\+0` + commit + `\.dirty`, `0\.7\.0`},
		{"commit", `0\.7\.0\+1` + commit, `0\.7\.0\+0` + commit},
		{"commit", `0\.7\.0\+2` + commit, `0\.7\.0\+0` + commit},
		{"echo 0.7.1~dev >" + file + "; commit", `0\.7\.1~dev\+0` + commit, `0\.7\.1~dev\+0` + commit},
	} {
		w.must(step.script)
		got := w.version("packaging/version", step.want)
		w.sortsAfter(got, before)
		before = got
		w.version(`rm -rf ~/copy; git clone -q --depth 1 file://$PWD ~/copy; ~/copy/packaging/version`, step.wantOfCopy)
		w.version(`rm -rf ~/copy; git archive --prefix copy/ HEAD | tar -x -C ~; ~/copy/packaging/version`, step.wantOfCopy)
	}

	// No later commit has the release's version, whatever it writes to the file.
	w.version("git checkout -q HEAD~"+file+"; commit; packaging/version", `0\.7\.0\+0`+commit)
	w.version("echo 0.7.0 >"+file+"; commit; packaging/version", `0\.7\.0\+0`+commit)
	w.version("rm -rf .git; packaging/version", `0\.7\.0\+0\.unknown`)
}

// version runs a script, and requires that the version which it prints matches a regular expression.
func (w workshop) version(script, want string) string {
	w.Helper()
	got := w.must(script)
	if !regexp.MustCompile("^" + want + "$").MatchString(got) {
		w.Fatalf("%s: got %q, want %s", script, got, want)
	}
	return got
}

func (w workshop) sortsAfter(later, earlier string) {
	w.Helper()
	w.must(fmt.Sprintf("dpkg --compare-versions %s-1 gt %s-1", later, earlier))
	if got := w.must(fmt.Sprintf(`rpm --eval '%%{lua: print(rpm.vercmp("%s", "%s"))}'`, later, earlier)); got != "1" {
		w.Errorf("rpm does not sort %s after %s: %s", later, earlier, got)
	}
}
