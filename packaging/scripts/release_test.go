package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// shellFunctions are available in the scripts that a workshop runs.
const shellFunctions = `
commit() { git add -A && git -c user.name=ann -c user.email=ann@localhost -c commit.gpgsign=false commit -q --allow-empty -m step; }
key() { gpg --batch --quiet --passphrase '' "${@:4}" --quick-generate-key "$1" "$2" sign "$3"; }
tiny() { # VERSION DESCRIPTION: builds a deb and an rpm without files in the directory DESCRIPTION
  mkdir -p "$2/tree/DEBIAN"
  printf 'Package: ftagent\nVersion: %s-1\nArchitecture: all\nMaintainer: ann\nDescription: %s\n' "$1" "$2" >"$2/tree/DEBIAN/control"
  dpkg-deb --build "$2/tree" "$2"
  printf 'Name: ftagent\nVersion: %s\nRelease: 1\nSummary: %s\nLicense: -\nBuildArch: noarch\n%%description\n%%files\n' "$1" "$2" >"$2/spec"
  rpmbuild --define "_topdir $PWD/rpmbuild" --define "_rpmdir $PWD/$2" -bb "$2/spec"
}
`

// workshop is a temporary directory with its own GnuPG keyring, in which a test runs the scripts in $PACKAGING.
type workshop struct {
	*testing.T
	dir string
	env []string
}

func newWorkshop(t *testing.T) workshop {
	t.Helper()
	tier.Check(t)
	packaging, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	env := append(os.Environ(), "PACKAGING="+packaging, "HOME="+home, "GNUPGHOME="+home, "SIGNING_KEY=", "REPOSITORY=")
	w := workshop{T: t, dir: t.TempDir(), env: env}
	t.Cleanup(func() { w.must("gpgconf --kill gpg-agent || true") })
	return w
}

func (w workshop) run(script string) (string, error) {
	cmd := exec.Command("bash", "-ec", shellFunctions+script)
	cmd.Dir = w.dir
	cmd.Env = w.env
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (w workshop) must(script string) string {
	w.Helper()
	out, err := w.run(script)
	if err != nil {
		w.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func (w workshop) refuses(script, reason string) {
	w.Helper()
	out, err := w.run(script)
	if err == nil || !strings.Contains(out, reason) {
		w.Errorf("%s: got %q (%v), want a refusal with %q", script, out, err, reason)
	}
}

// packaging/check repeats this test with the real packages.
func TestAptAndDnfUseTheSignedRepository(t *testing.T) {
	w := newWorkshop(t)
	if os.Getuid() != 0 {
		t.Skip("dnf needs root")
	}
	w.must(`key owner rsa2048 never; tiny 0.6.0+92.g7afa955b old; tiny 0.7.0~dev+1.gabcdef12 new; tiny 0.7.0~dev+1.gabcdef12 changed`)
	w.must(`umask 077; $PACKAGING/repository www owner old/*.deb old/*/*.rpm`)
	w.must(`$PACKAGING/repository www owner new/*.deb new/*/*.rpm; cp -R www first`)
	if private := w.must(`find www ! -perm -o=r`); private != "" {
		t.Errorf("a web server cannot read %s", private)
	}

	// A published package can be added again, but it never changes. rpm 6 would change a package that it signs again.
	w.must(`mkdir unused; ln -s /bin/false unused/rpmsign; PATH=$PWD/unused:$PATH $PACKAGING/repository www owner new/*.deb new/*/*.rpm`)
	w.refuses(`$PACKAGING/repository www owner changed/*.deb`, "already has a different")
	w.refuses(`$PACKAGING/repository www owner changed/*/*.rpm`, "already has a different")
	w.refuses(`$PACKAGING/repository www owner old/spec`, "is not a deb or rpm package")
	w.must(`diff -r -x InRelease -x repodata first www`)

	// The repositories must work with a replacement key alone, so the old packages have to be signed again.
	w.must(`key successor rsa2048 never; $PACKAGING/repository www successor`)
	w.must(`$PACKAGING/check-repository www 0.6.0+92.g7afa955b 0.7.0~dev+1.gabcdef12`)
}

func TestAFailureLeavesTheRepositoryUnchanged(t *testing.T) {
	w := newWorkshop(t)
	w.must(`key owner ed25519 never; key successor ed25519 never; tiny 0.6.0 old; tiny 0.6.0 changed; tiny 0.7.0 new`)
	w.must(`$PACKAGING/repository www owner old/*.deb old/*/*.rpm; cp -R www before`)
	w.must(`head -c -20 new/*.deb >short.deb; head -c -20 new/*/*.rpm >short.rpm; cp changed/*.deb renamed.deb`)
	// This gpg fails at the last signature, as it does if the owner cancels the prompt for the passphrase.
	w.must(`mkdir bin; printf '#!/bin/sh\ncase "$*" in *repomd.xml) echo cancelled; exit 2;; esac\nexec %s "$@"\n' $(type -P gpg) >bin/gpg; chmod +x bin/gpg`)
	for script, reason := range map[string]string{
		`$PACKAGING/repository www owner short.deb`:                       "is damaged",
		`$PACKAGING/repository www owner new/*.deb short.rpm`:             "is damaged",
		`$PACKAGING/repository www owner renamed.deb`:                     "already has a different",
		`$PACKAGING/repository typo owner`:                                "has no repository",
		`PATH=$PWD/bin:$PATH $PACKAGING/repository www successor`:         "cancelled",
		`PATH=$PWD/bin:$PATH $PACKAGING/repository www owner new/*/*.rpm`: "cancelled",
	} {
		w.refuses(script, reason)
		w.must(`diff -r before www; test ! -e typo`)
	}

	// Of two simultaneous runs, the second waits for the first.
	w.must(`$PACKAGING/repository www owner new/*.deb & $PACKAGING/repository www owner new/*/*.rpm; wait $!`)
	w.must(`grep -q '^Version: 0.7.0' www/apt/Packages; zgrep -q 'ver="0.7.0"' www/rpm/repodata/*primary.xml.gz`)
}

func TestThePassphraseIsRequestedOnTheTerminal(t *testing.T) {
	w := newWorkshop(t)
	w.must(`key owner ed25519 never --passphrase secret; tiny 0.7.0 new`)
	// Like a real pinentry, this one gets a passphrase only if it is told which terminal to use.
	w.must(`cat >pinentry <<'END'
#!/bin/sh
echo OK
while read -r line; do
  case $line in
    'OPTION ttyname=/dev/pts/'*) answer='D secret' ;;
    GETPIN) echo "${answer:-D none}" ;;
  esac
  echo OK
done
END
chmod +x pinentry; echo "pinentry-program $PWD/pinentry" >$GNUPGHOME/gpg-agent.conf; gpgconf --kill gpg-agent`)
	w.must(`unset GPG_TTY; script -qec "$PACKAGING/repository www owner $(echo new/*.deb new/*/*.rpm)" /dev/null`)
}

// The tree of this test has no packaging/build, so each refusal comes before the build.
func TestReleaseRefusesEarly(t *testing.T) {
	w := newWorkshop(t)
	w.must(`mkdir -p packaging internal/base/build; cp $PACKAGING/{release,signing.sh,version} packaging; touch CHANGELOG.md`)
	w.refuses(`packaging/release dist`, "needs a git clone")
	w.must(`git init -q; commit; echo "0.7.0 $(git rev-parse HEAD)" >internal/base/build/VERSION; commit`)
	w.must(`key 'owner one' ed25519 never; key 'owner two' ed25519 never; key expired ed25519 1d --faked-system-time 20200101T000000`)
	for script, reason := range map[string]string{
		`packaging/release dist`:                                                              "CHANGELOG.md has no heading for 0.7.0",
		`packaging/release dist x86_64`:                                                       "must be amd64 or arm64",
		`touch new.go; packaging/release dist`:                                                "untracked files",
		`echo 1 >CHANGELOG.md; packaging/release dist`:                                        "uncommitted changes",
		`REPOSITORY=www packaging/release dist`:                                               "REPOSITORY needs SIGNING_KEY",
		`SIGNING_KEY=nobody packaging/release dist`:                                           "no secret key 'nobody'",
		`SIGNING_KEY=owner packaging/release dist`:                                            "matches 2 secret keys",
		`SIGNING_KEY=expired packaging/release dist`:                                          "cannot sign",
		`ln -s $(type -P dirname readlink realpath) $HOME; PATH=$HOME packaging/release dist`: "git go gzip jq dpkg-deb not found",
	} {
		w.refuses(script, reason)
		w.must(`test ! -e dist; git checkout -q .; git clean -qf`)
	}
}

func TestLicensesOfTheDependencies(t *testing.T) {
	tier.Check(t)
	out, err := exec.CommandContext(t.Context(), "../licenses").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, want := range []string{"standard library of go1.", "The Go Authors", "github.com/hashicorp/raft v", "Mozilla Public License", ": NOTICE =", "internal/go-xdr: LICENSE"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the licence texts do not contain %q", want)
		}
	}
	if strings.Contains(string(out), "chromedp") {
		t.Error("the licence texts include a module that only tests use")
	}
}
