package archive

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestAnArchivesCertificateOpensOnlyItsProtocol(t *testing.T) {
	ca, err := pki.CreateCA(t.TempDir(), "test")
	if err != nil {
		t.Fatal(err)
	}
	key, request, _ := pki.NewKey("host-a")
	issued, _ := ca.Issue("host-a", request, nil)
	server, host, err := api.NewTLS(api.TLSOptions{Host: "host-a", Read: func() (api.Credentials, error) {
		return api.Credentials{CA: issued.CA, Cert: issued.Cert, Key: key}, nil
	}})
	invitation, _ := ca.InviteArchive("far", ft.OpenedGuests{UUIDs: []string{"db"}}, nil)
	cluster, err2 := NewCluster(invitation, "", nil)
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	server.NextProtos = []string{"http/1.1", api.RaftProtocol, api.ArchiveProtocol}
	for _, protocol := range append([]string{""}, server.NextProtos...) {
		for isArchive, client := range map[bool]*tls.Config{true: cluster.tls.Clone(), false: host.Clone()} {
			client.ServerName, client.NextProtos = "host-a", strings.Fields(protocol)
			near, far := net.Pipe()
			go tls.Client(near, client).Read(make([]byte, 1))
			if err := tls.Server(far, server).Handshake(); (err == nil) != (isArchive == (protocol == api.ArchiveProtocol)) {
				t.Errorf("archive %v, protocol %q: %v", isArchive, protocol, err)
			}
			far.Close()
		}
	}
	certificate, _ := pki.ParseCertificate([]byte(invitation.Cert))
	name, opened, _ := wire.ArchiveIn(certificate)
	if name != "far" || !opened.MayRead("db", "db") || opened.MayRead("web", "web") || len(certificate.UnhandledCriticalExtensions) != 1 {
		t.Errorf("%s may read %+v; critical extensions, for which other programs refuse it: %v", name, opened, certificate.UnhandledCriticalExtensions)
	}
}

func TestSettings(t *testing.T) {
	for content, want := range map[string]string{
		"bandwidth = '50Mbit/s'\nkeep_daily = '60d'\nmax_guest_size = '16TiB'": "",
		"keep_dayly = '60d'": "unknown key", "every = '1m'": "", "every = '0s'": "every in", "directory = 'here'": "directory in",
	} {
		file := filepath.Join(t.TempDir(), "archive.toml")
		os.WriteFile(file, []byte(content), 0o600)
		if _, err := Load(file); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", content, err, want)
		}
	}
}

func TestJoiningAgainKeepsThePassphrase(t *testing.T) {
	site := Site{File: filepath.Join(t.TempDir(), "archive.toml")}
	site.Directory = t.TempDir()
	seen := map[string]bool{}
	for range 2 {
		if err := site.Join(wire.ArchiveInvitation{}); err != nil {
			t.Fatal(err)
		}
		if _, err := site.EnsurePassphrase(t.Context()); err != nil {
			t.Fatal(err)
		}
		passphrase, _ := os.ReadFile(site.Store().Passphrase)
		seen[string(passphrase)] = true
	}
	if len(seen) != 1 || seen[""] {
		t.Errorf("%d passphrases", len(seen))
	}
}
