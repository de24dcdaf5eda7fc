package setup

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
)

func TestOnlyWithdrawnHostsAreDisconnectedFromLibvirt(t *testing.T) {
	answers := map[string]string{
		"client-list libvirtd": ` Id   Transport   Connected since
--------------------------------------------
 1    unix        2026-01-05 10:00:00+0000
 7    tls         2026-01-05 10:01:00+0000
 12   tls         2026-01-05 10:02:00+0000
`,
		"client-info libvirtd 7":  "id             : 7\ntransport      : tls\ntls_x509_dname : CN=host-f2\n",
		"client-info libvirtd 12": "id             : 12\ntransport      : tls\ntls_x509_dname : CN=host-f\n",
	}
	for _, failure := range []error{nil, errors.New("it failed")} {
		var changes []string
		err := reloadDaemons(fstest.MapFS{"run/libvirtd.pid": {}}, []ft.HostID{"host-f"}, func(args ...string) (string, error) {
			command := strings.Join(args[2:], " ")
			if answers[command] == "" {
				changes = append(changes, command)
			}
			if args[2] == "client-disconnect" {
				return "", failure
			}
			return answers[command], nil
		})
		if want := []string{"server-update-tls libvirtd", "client-disconnect libvirtd 12"}; !slices.Equal(changes, want) || !errors.Is(err, failure) {
			t.Errorf("got %q and %v, want %q and %v", changes, err, want, failure)
		}
	}
}

func TestWithdrawnHostsAreDisconnectedWhenLibvirtLosesACA(t *testing.T) {
	var got []ft.HostID
	var failure error
	store := emptyStore(t)
	c := config.Default()
	c.Host.Name, c.Libvirt.MigrationURI = "host-a", "qemu+ssh://127.0.0.1/system"
	m := Machine{Root: t.TempDir(), Stdout: io.Discard, ReloadLibvirt: func(_ context.Context, hosts []ft.HostID) error { got = hosts; return failure }}
	issue := func(name string) credentials {
		ca, err := pki.CreateCA(filepath.Join(m.Root, name), name)
		if err != nil {
			t.Fatal(err)
		}
		creds, err := issueCredentials(ca, c.Host.Name, nil)
		if err != nil {
			t.Fatal(err)
		}
		return creds
	}
	own, other := issue("own"), issue("other")
	if err := m.writeLibvirt(own); err != nil {
		t.Fatal(err)
	}
	both, withdrawn := own.Credentials, []ft.HostID{"host-f"}
	both.CA = slices.Concat(other.CA, own.CA)
	if err := m.installLibvirt(t.Context(), c, store, both, withdrawn); err != nil || got != nil {
		t.Errorf("after adding a CA: disconnected %v, %v", got, err)
	}
	// The second attempt changes no file, but must still disconnect them.
	for _, failure = range []error{errors.New("it failed"), nil} {
		got = nil
		if err := m.installLibvirt(t.Context(), c, store, own.Credentials, withdrawn); !errors.Is(err, failure) || !slices.Equal(got, withdrawn) {
			t.Errorf("after removing a CA: disconnected %v, %v; want %v, %v", got, err, withdrawn, failure)
		}
		if got, want := store.AwaitsDisconnects(), failure != nil; got != want {
			t.Errorf("after the result %v, the agent reports open connections: got %t, want %t", failure, got, want)
		}
	}
}

func emptyStore(t *testing.T) *pki.Store {
	t.Helper()
	s, err := pki.OpenStore("host-a", pki.Files{}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return s
}
