package scripts

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/base/tier"
)

// compiler stands in for go. Its ftagent lists the guests in $DESTDIR/run/ftagent-relay, and it generates the manual page $PAGE.
// packaging/check does the same with the real one.
const compiler = `case $1 in
build) while [ "$1" != -o ]; do shift; done
	printf '#!/bin/sh\nls "$DESTDIR/run/ftagent-relay"\n' >"$2/ftagent"; printf '#!/bin/sh\n' >"$2/ftctl"; chmod +x "$2/ftagent" "$2/ftctl" ;;
run) mkdir -p "$4/man" "$4/completions"; cd "$4"; touch "man/$PAGE" completions/ftctl completions/_ftctl completions/ftctl.fish ;;
*) exec go "$@" ;;
esac`

// machine is a root directory to install into.
type machine struct {
	*testing.T
	root, compiler string
}

func newMachine(t *testing.T, files ...string) machine {
	t.Helper()
	tier.Check(t)
	m := machine{T: t, root: filepath.Join(t.TempDir(), "a root"), compiler: filepath.Join(t.TempDir(), "go")}
	program(t, m.compiler, compiler)
	m.has(files...)
	return m
}

// has makes files, and directories for the names that end in /.
func (m machine) has(paths ...string) {
	m.Helper()
	for _, path := range paths {
		dir, file := filepath.Split(m.root + "/" + path)
		err := os.MkdirAll(dir, 0o755)
		if file != "" {
			err = errors.Join(err, os.WriteFile(dir+file, nil, 0o600))
		}
		if err != nil {
			m.Fatal(err)
		}
	}
}

func (m machine) make(target, page string) (string, error) {
	cmd := exec.CommandContext(m.Context(), "make", "-s", "-C", "../..", target, "GO="+m.compiler, "VERSION=1", "PREFIX=/usr/local", "DESTDIR="+m.root)
	cmd.Env = append(os.Environ(), "PAGE="+page)
	said, err := cmd.CombinedOutput()
	return string(said), err
}

func (m machine) must(target, page string) {
	m.Helper()
	if said, err := m.make(target, page); err != nil {
		m.Fatalf("make %s: %v: %s", target, err, said)
	}
}

func (m machine) list() (all []string) {
	m.Helper()
	err := fs.WalkDir(os.DirFS(m.root), ".", func(path string, _ fs.DirEntry, err error) error { all = append(all, path); return err })
	if err != nil {
		m.Fatal(err)
	}
	return all
}

// What was there stays, also an empty directory. A file that only an earlier version has installed goes, too.
func TestUninstallUndoesInstall(t *testing.T) {
	m := newMachine(t, "usr/local/bin/other", "usr/local/sbin/", "usr/local/share/man/man1/other.1", "etc/ftagent/ftagent.toml")
	before := m.list()
	m.must("install", "ftctl-old.1")
	m.must("install", "ftctl-new.1")
	if info, err := os.Stat(m.root + "/usr/local/sbin/ftagent"); err != nil || info.Mode().Perm() != 0o755 {
		t.Fatalf("ftagent is not installed as a program: %v, %v", info, err)
	}
	m.must("uninstall", "")
	if diff := cmp.Diff(m.list(), before); diff != "" {
		t.Errorf("after make uninstall (-got +want):\n%s", diff)
	}
	if said, err := m.make("uninstall", ""); err == nil || !strings.Contains(said, "nothing is installed") {
		t.Errorf("a second time: %v: %s", err, said)
	}
}

func TestUninstallRefusesWhatIsInUse(t *testing.T) {
	const wanted = "etc/systemd/system/multi-user.target.wants/"
	m := newMachine(t, "run/ftagent-relay/web", wanted)
	m.must("install", "ftctl.1")
	link := m.root + "/" + wanted + "ftagent.service"
	if err := os.Symlink("/usr/local/lib/systemd/system/ftagent.service", link); err != nil {
		t.Fatal(err)
	}
	for _, use := range []struct{ by, says string }{
		{m.root + "/run/ftagent-relay/web", "would hang without the relay: web"},
		{link, "systemctl disable --now ftagent.service"},
	} {
		before := m.list()
		if said, err := m.make("uninstall", ""); err == nil || !strings.Contains(said, use.says) || !cmp.Equal(m.list(), before) {
			t.Errorf("%v: %s: want a refusal with %q that removes nothing", err, said, use.says)
		}
		if err := os.Remove(use.by); err != nil {
			t.Fatal(err)
		}
	}
	m.must("uninstall", "")
}
