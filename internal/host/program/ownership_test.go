package program

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// checkAfter runs a shell script in a directory that has the program safe/program, and returns the result of Check for the link
// hook that the script has made. The directory middle is empty.
func checkAfter(t *testing.T, script string) error {
	t.Helper()
	dir := t.TempDir()
	setUp := exec.Command("sh", "-ec", "umask 022; chmod 755 .; mkdir safe middle; install /dev/null safe/program; "+script)
	setUp.Dir = dir
	if output, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return Check(filepath.Join(dir, "hook"))
}

func wantProblem(t *testing.T, script, want string) {
	t.Helper()
	err := checkAfter(t, script)
	unsafe, isUnsafe := errors.AsType[*UnsafeError](err)
	if want == "" && err != nil || want != "" && (!isUnsafe || !strings.Contains(unsafe.Problem, want)) {
		t.Errorf("%s: got %v, want the problem %q", script, err, want)
	}
}

const chain = `ln -s "$PWD/safe/program" middle/link; ln -s middle/link hook; `

func TestEveryDirectoryInAChainOfLinksIsChecked(t *testing.T) {
	const open = "/middle is writable by other users"
	for script, want := range map[string]string{
		chain:                       "",
		chain + "chmod 777 middle":  open,
		chain + "chmod 1777 middle": "",
		chain + "chmod 777 safe":    "/safe is writable by other users",
		"ln -s ../safe middle/dir; ln -s middle/dir/../safe/program hook":           "",
		"ln -s ../safe middle/dir; ln -s middle/dir/program hook; chmod 775 middle": open,
	} {
		wantProblem(t, script, want)
	}
}

func TestLinksOfOtherUsers(t *testing.T) {
	tier.Check(t)
	if os.Geteuid() != 0 {
		t.Fatal("only root can give a file to another user")
	}
	for script, want := range map[string]string{
		chain + "chown 65534 middle":                            "/middle belongs to another user",
		chain + "chown -h 65534 middle/link":                    "",
		chain + "chown -h 65534 middle/link; chmod 1777 middle": "run chown -h root",
	} {
		wantProblem(t, script, want)
	}
}
