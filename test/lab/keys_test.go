//go:build lab

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
)

// asQEMU runs a script on a host as the user of its guests.
func asQEMU(t *testing.T, at ft.HostID, script string, args ...string) (out string, ok bool) {
	t.Helper()
	out, errs, code := command(t, exec.Command("./lab", slices.Concat(
		[]string{"exec", string(at), "setpriv", "--reuid", "64055", "--regid", "64055", "--init-groups", "timeout", "60", "sh", "-c", script}, args)...))
	return out + errs, code == 0
}

// copyKeys has QEMU's user copy each private key of ours that it can read, with its certificate, to a directory below into. It returns
// the keys' files, and fails the test if it can read any other secret.
func copyKeys(t *testing.T, at ft.HostID, into string) []string {
	t.Helper()
	lab(t, "exec", string(at), "install", "-d", "-o", "64055", into)
	out, _ := asQEMU(t, at, `for key in $(grep -rls 'PRIVATE KEY' /etc/pki/CA /etc/pki/libvirt /etc/pki/qemu /etc/ftagent); do
			cert=$(echo "$key" | sed 's|private/||; s|key.pem|cert.pem|; s|[.]key$|.pem|')
			mkdir -p "$0$key" && cd "$0$key" && echo "$key"
			cp "$key" clientkey.pem; cp "$key" client-key.pem; cp "$cert" clientcert.pem; cp "$cert" client-cert.pem; cp /etc/pki/qemu/ca-cert.pem issuers
		done`, into)
	others, _ := asQEMU(t, at, `find /etc/ftagent/gossip.key /etc/ftagent/ca /var/lib/ftagent/credentials.json /var/lib/ftagent/raft /run/ftagent /run/ftagent-relay \
		-name libvirt -prune -o \( -type s -writable -o -type f -readable \) -print 2>/dev/null`)
	if others != "" {
		errorf(t, "QEMU's user on %s can use:\n%s", at, others)
	}
	return strings.Fields(out)
}

// opens returns what QEMU's user gets into with a key that it has copied to dir: host-a, and the replica of web. It trusts every CA, so
// only the other side can refuse.
func opens(t *testing.T, at ft.HostID, dir string, replica ft.HostID) (all []string) {
	t.Helper()
	hello := `printf '%s' | openssl s_client -quiet -CAfile cacert.pem -alpn %s -connect host-a:7947 -cert clientcert.pem -key clientkey.pem >out 2>&1; cat out; `
	for _, door := range []struct{ name, try, refusal string }{
		{"agent", fmt.Sprintf(hello, `GET /v1/version HTTP/1.0\r\n\r\n`, "http/1.1") + `grep -q '200 OK' out`, "alert"},
		{"raft", fmt.Sprintf(hello, `\377`, api.RaftProtocol) + `grep -q 'CN *= *host-a' out && ! grep -q alert out`, "alert"},
		{"libvirt", `virsh -c "qemu+tls://host-a/system?pkipath=$PWD" hostname`, "TLS"},
		{"replica", `qemu-nbd --list --bind "$1" --port "$2" --tls-creds own --object tls-creds-x509,id=own,dir=.,endpoint=client`, "Failed to read"},
	} {
		out, ok := asQEMU(t, at, `cd "$0" && export HOME=$PWD && cat issuers /etc/pki/qemu/ca-cert.pem | tee cacert.pem >ca-cert.pem && `+door.try, dir, string(replica), replicaPort(t, string(replica)))
		if ok {
			all = append(all, door.name)
		} else if t.Logf("%s, %s: %s", dir, door.name, out); !strings.Contains(out, door.refusal) {
			errorf(t, "%s has failed for another reason than the key", door.name)
		}
	}
	return all
}

// A released version has given QEMU the host's key, with which its user gets into everything. After ftctl ca rotate neither that key nor
// QEMU's new one opens anything. A mirrored guest is protected all the time by the same replica, and is then verified and switched.
//
//test:long
func TestQEMUsUserOpensNothing(t *testing.T) {
	const from, replica = ft.HostID("host-c"), ft.HostID("host-b")
	all := hosts
	t.Cleanup(func() { // runs last, without the settings below
		hosts = all
		lab(t, "down")
		lab(t, "up")
	})
	hosts = all[:3]
	t.Setenv("FTLAB_KEYS", "released")
	t.Setenv("FTLAB_VOTERS", "host-a,host-b,host-c")
	t.Setenv("FTLAB_PER_RACK", "1")
	lab(t, "down")
	lab(t, "up", "3")
	giveAuthority(t, "host-a")
	p := newProtectedGuest(t, from, false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", string(replica), "--yes")
	p.mirrored(t, replica)
	process, w := lab(t, "exec", string(replica), "cat", "/run/libvirt/qemu/web.pid"), probe(t)

	old := copyKeys(t, from, "/run/old")
	if len(old) != 4 {
		fatalf(t, "QEMU's user can read %q, want QEMU's keys and libvirt's", old)
	}
	for _, key := range old {
		if got := opens(t, from, "/run/old"+key, replica); len(got) != 4 {
			fatalf(t, "%s opens only %q", key, got)
		}
	}
	if got := doctorSays(t, socket("host-a"), "error"); !slices.Contains(got, "qemu-key") {
		errorf(t, "doctor finds only %q", got)
	}

	began := time.Now()
	p.rotates(t, "rotate")
	t.Logf("the CA is replaced after %v; longest silence %d ms", time.Since(began).Round(time.Second), silence(w, began))

	now := copyKeys(t, from, "/run/new")
	if want := []string{"/etc/pki/qemu/client-key.pem", "/etc/pki/qemu/server-key.pem"}; !slices.Equal(slices.Sorted(slices.Values(now)), want) {
		errorf(t, "QEMU's user can read %q, want %q", now, want)
	}
	for dir, keys := range map[string][]string{"/run/old": old, "/run/new": now} {
		for _, key := range keys {
			if got := opens(t, from, dir+key, replica); len(got) > 0 {
				errorf(t, "%s%s opens %q", dir, key, got)
			}
		}
	}
	if got := slices.Concat(doctorSays(t, socket("host-a"), "error"), doctorSays(t, socket("host-a"), "warning")); slices.Contains(got, "qemu-key") || slices.Contains(got, "old-keys") {
		errorf(t, "doctor still finds %q", got)
	}
	if is := lab(t, "exec", string(replica), "cat", "/run/libvirt/qemu/web.pid"); is != process {
		errorf(t, "the process of the replica has changed from %s to %s", process, is)
	}
	lab(t, "exec", string(from), "virsh", "-c", "qemu+tls://host-a/system", "hostname")
	p.onlyForItsHost(t, string(from), string(replica), "host-a")
	p.ftctl(t, "verify", "web")
	p.switches(t, w, replica)
	p.switches(t, w, from)
}

// After ftctl ca withdraw, libvirt refuses the key of a stolen host. A mirrored guest keeps its replica meanwhile.
//
//test:long
func TestAWithdrawnHostCannotOpenLibvirt(t *testing.T) {
	const from, replica, stolen = ft.HostID("host-c"), ft.HostID("host-b"), "host-d"
	all := hosts
	t.Cleanup(func() { // runs last, without the settings below
		hosts = all
		lab(t, "down")
		lab(t, "up")
	})
	hosts = all[:4]
	t.Setenv("FTLAB_VOTERS", "host-a,host-b,host-c")
	t.Setenv("FTLAB_PER_RACK", "1")
	lab(t, "down")
	lab(t, "up", "4")
	giveAuthority(t, "host-a")
	p := newProtectedGuest(t, from, false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", string(replica), "--yes")
	p.mirrored(t, replica)
	// libvirt sends the byte 1 to a client that it admits. virsh would not even present a certificate from another CA.
	open := func() error {
		return labErr("exec", stolen, "sh", "-c", `cd /etc/pki/libvirt
			timeout 5 openssl s_client -quiet -connect host-b:16514 -cert clientcert.pem -key private/clientkey.pem </dev/null | od -An -tu1 | grep -w 1`)
	}
	if err := open(); err != nil {
		fatalf(t, "before the withdrawal: %v", err)
	}
	lab(t, "agent", stolen, "kill")
	p.rotates(t, "withdraw", stolen)
	if open() == nil {
		errorf(t, "the withdrawn certificate opens libvirt")
	}
	lab(t, "exec", string(from), "virsh", "-c", "qemu+tls://host-b/system", "hostname")
	p.mirrored(t, replica)
}

// giveAuthority puts the lab's CA where ftctl cluster init would have.
func giveAuthority(t *testing.T, at ft.HostID) {
	t.Helper()
	for _, name := range []string{"ca.pem", "ca.key"} {
		b, err := os.ReadFile(filepath.Join(dir, "pki", name))
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("./lab", "exec", string(at), "sh", "-c", "umask 077; mkdir -p /etc/ftagent/ca; cat >/etc/ftagent/ca/"+name)
		cmd.Stdin = bytes.NewReader(b)
		if _, errs, code := command(t, cmd); code != 0 {
			t.Fatal(errs)
		}
	}
}

// rotates runs a subcommand of ftctl ca that replaces the CA, on host-a. Meanwhile it does what ftagent-install.path would, and checks that the guest keeps its replica.
func (p *protectedGuest) rotates(t *testing.T, args ...string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "./lab", append([]string{"exec", "host-a", bin("ftctl"), "ca"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	eventually(t, 6*time.Minute, "the end of ftctl ca rotate", func() error {
		for _, h := range hosts {
			lab(t, "exec", string(h), "sh", "-c", `[ ! -e /var/lib/ftagent/install ] || "$0" ca install`, bin("ftctl"))
		}
		// It is degraded while its writes wait for the replica to be reopened, if that is slow.
		if is := p.line(t, "web").Protection; is == nil || !is.Required || is.Generation != 1 || is.State != ft.ProtectionProtected && is.State != ft.ProtectionDegraded {
			fatalf(t, "the guest has lost its replica: %+v", is)
		}
		if len(ended) == 0 {
			return errors.New("it still runs")
		}
		return nil
	})
	if err := <-ended; err != nil {
		fatalf(t, "ftctl ca rotate: %v\n%s", err, &out)
	}
}
