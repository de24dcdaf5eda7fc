package ctl

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// withdrawal is a cluster of four hosts, with the user ann and the archive far.
type withdrawal struct {
	*keyed
	t     *testing.T
	dir   string
	first *pki.CA
}

func inWithdrawal(t *testing.T, test func(w withdrawal)) {
	synctest.Test(t, func(t *testing.T) {
		w := withdrawal{t: t, dir: t.TempDir()}
		w.first, w.keyed = fourKeyed(t, w.dir)
		if _, err := w.first.IssueRole("ann", wire.AccessAdmin, must(pki.NewKey("ann"))); err != nil {
			t.Fatal(err)
		}
		if _, err := w.first.InviteArchive("far", ft.OpenedGuests{All: true}, nil); err != nil {
			t.Fatal(err)
		}
		test(w)
	})
}

// run runs a subcommand of ftctl ca, and requires an exit code and parts of the output.
func (w withdrawal) run(line string, wantCode int, wantText ...string) {
	w.t.Helper()
	<-time.After(time.Second) // Certificates count in seconds.
	var out bytes.Buffer
	args := slices.Concat([]string{"ca"}, strings.Fields(line), []string{"--config", filepath.Join(w.dir, "ftagent.toml")})
	code := Run(w.t.Context(), Options{Args: args, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Connect: func(Target) (Cluster, error) { return w.keyed, nil }})
	if code != wantCode || slices.ContainsFunc(wantText, func(text string) bool { return !strings.Contains(out.String(), text) }) {
		w.t.Fatalf("ca %s: exit %d, want %d and %q:\n%s", line, code, wantCode, wantText, &out)
	}
}

// wantAccepted checks whether the CAs that host-a gives to its libvirt have signed the current certificate of a host.
func (w withdrawal) wantAccepted(host *pki.Store, want bool) {
	w.t.Helper()
	authorities, err := w.hosts["host-a"].Authorities()
	if err != nil {
		w.t.Fatal(err)
	}
	keys, err := host.RenewalRequest()
	if got := pki.IsFor(keys.Certificate, keys.Host, authorities); err != nil || got != want {
		w.t.Errorf("libvirt accepts %s: got %v, %v; want %v", keys.Host, got, err, want)
	}
}

// steal takes a host offline, and returns its keys.
func (w withdrawal) steal(host ft.HostID) *pki.Store {
	stolen := w.hosts[host]
	w.hosts[host] = nil
	return stolen
}

func TestAWithdrawalClosesLibvirt(t *testing.T) {
	for name, isOnline := range map[string]bool{"the host is offline": false, "the host still answers": true} {
		t.Run(name, func(t *testing.T) {
			inWithdrawal(t, func(w withdrawal) {
				stolen := w.hosts["host-b"]
				if !isOnline {
					w.steal("host-b")
				}
				w.run("withdraw hostb", exit.Usage, "nothing was withdrawn", "did you mean host-b?")
				w.run("withdraw host-b --dry-run", 0, "the CA would be replaced")
				if w.trust.Trust != nil {
					w.t.Errorf("the hosts got the trust list %s", w.trust.Trust)
				}
				w.run("withdraw host-b", 0, "the existing certificates of host-b have been withdrawn\n", "now refuse", "archive invite: ann, archive.far\n")
				w.wantAccepted(stolen, false)
				w.wantAccepted(w.hosts["host-c"], true)
				w.run("withdraw host-b", 0)
				if want := []ft.HostID{"host-a", "host-c", "host-d"}; !slices.Equal(w.gave, want) {
					w.t.Errorf("%v got certificates, want %v", w.gave, want)
				}
			})
		})
	}
}

func TestWithdrawingAUserKeepsTheCA(t *testing.T) {
	inWithdrawal(t, func(w withdrawal) {
		w.run("withdraw ann", 0)
		w.run("withdraw archive.far", 0)
		trust, err := pki.ReadTrust(w.trust, w.first.PEM())
		if err != nil || len(trust.Since) != 2 || len(trust.Authorities) > 0 {
			w.t.Errorf("got %+v, %v; want two withdrawals and no new CA", trust, err)
		}
	})
}

func TestAWithdrawalThatWaitsForAHostFailsAndIsContinued(t *testing.T) {
	inWithdrawal(t, func(w withdrawal) {
		stolen, offline := w.steal("host-b"), w.steal("host-c")
		w.run("withdraw host-b", exit.Failed, "libvirt and QEMU still accept the certificates of host-b", "host-c: it is offline")
		w.hosts["host-c"] = offline
		if err := offline.TakeTrust(w.trust); err != nil {
			w.t.Fatal(err)
		}
		w.run("rotate --without ann,archive.far", 0)
		w.wantAccepted(stolen, false)
	})
}

func TestAWithdrawalDuringARotationAlsoReplacesTheNewCA(t *testing.T) {
	inWithdrawal(t, func(w withdrawal) {
		w.run("rotate", exit.Failed, "still have old ones: ann")
		stolen := w.steal("host-b")
		w.run("withdraw host-b", 0)
		w.wantAccepted(stolen, false)
		w.wantAccepted(w.hosts["host-c"], true)
	})
}

func TestAHostThatWithdrawsItselfCanStillGetACertificate(t *testing.T) {
	inWithdrawal(t, func(w withdrawal) {
		w.VersionInfo.Host = "host-a"
		w.run("withdraw host-a", exit.Failed, "libvirt and QEMU still accept")
		w.run("issue host-a --out "+w.t.TempDir(), 0)
	})
}

// Version 0.7 did not record which certificates belong to hosts, and the first release kept no list at all.
func TestAWithdrawalWithAnOlderList(t *testing.T) {
	inWithdrawal(t, func(w withdrawal) {
		file := filepath.Join(w.dir, "ca", "issued")
		list := regexp.MustCompile(`(?m) (host|client)$`).ReplaceAllString(read(w.t, file), "")
		if err := os.WriteFile(file, []byte(list), 0o600); err != nil {
			w.t.Fatal(err)
		}
		w.run("withdraw ann", exit.Usage, "have been withdrawn", "--yes")
		if err := os.Remove(file); err != nil {
			w.t.Fatal(err)
		}
		w.run("withdraw bob", exit.Usage, `no host is named "bob"`)
		stolen := w.steal("host-b")
		w.wantAccepted(stolen, true)
		w.run("withdraw host-b", 0)
		w.wantAccepted(stolen, false)
	})
}
