package api_test

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft/wire"
)

// curl and an agent accept each other's certificates from the cluster's real CA, with the options that the manual shows.
func TestCurlWithAClientCertificate(t *testing.T) {
	tier.Check(t)
	dir := t.TempDir()
	ca, err := pki.CreateCA(filepath.Join(dir, "ca"), "test")
	if err != nil {
		t.Fatal(err)
	}
	hostKey, hostRequest, hostKeyErr := pki.NewKey("host-a")
	hostCert, hostErr := ca.Issue("host-a", hostRequest, []net.IP{net.IPv4(127, 0, 0, 1)})
	annKey, annRequest, annKeyErr := pki.NewKey("ann")
	annCert, annErr := ca.IssueRole("ann", wire.AccessViewer, annRequest)
	err = errors.Join(hostKeyErr, hostErr, annKeyErr, annErr)
	for name, content := range map[string][]byte{"ca.pem": ca.PEM(), "host.pem": hostCert.Cert, "host.key": hostKey, "ann.pem": annCert.Cert, "ann.key": annKey} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	server, client, loadErr := api.LoadTLS(filepath.Join(dir, "ca.pem"), filepath.Join(dir, "host.pem"), filepath.Join(dir, "host.key"), "host-a")
	if err := errors.Join(err, loadErr); err != nil {
		t.Fatal(err)
	}
	a := startAs(t, identity{server, client}, "host-a")
	curl := exec.CommandContext(t.Context(), "curl", "-sS", "--fail-with-body", "--noproxy", "127.0.0.1", "--cacert", "ca.pem", "--cert", "ann.pem", "--key", "ann.key", "https://"+a.addr+"/v1/openapi.json")
	curl.Dir = dir
	if out, err := curl.CombinedOutput(); err != nil || string(out) != string(api.OpenAPI()) {
		t.Errorf("got %v and %.300s, want the OpenAPI document", err, out)
	}
}
