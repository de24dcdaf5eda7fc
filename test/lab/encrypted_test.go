//go:build lab

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A guest with encrypted disks goes through all that ftagent does. After each step no file of any host, and no packet of host-c, has
// its data or its passphrase.
//
//test:long
func TestEncryptedDisks(t *testing.T) {
	r := encryptedGuest(t, "qcow2")
	check := r.must(t)
	check("secrets", giveSecret(hosts...))
	check("the search finds a plain image", r.findsPlainImage())
	recordPackets(t, "host-c")
	raw := drive{target: "sda", bus: "scsi", device: "scsi0-0-0-0", format: "raw", secret: "usage='" + secretUsage + "'"}
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"protect", func() error { return errors.Join(r.protectOn("host-c"), r.write()) }},
		{"trim", r.trim},
		{"attach", func() error { return errors.Join(r.plug(raw), r.describe(), r.described(), r.write()) }},
		{"test boot", r.bootsWithoutLeaks},
		{"switch", func() error { return inTurn((*row).leaves, (*row).switchOver, (*row).arrived, (*row).write)(r) }},
		{"switch back", func() error { return inTurn((*row).leaves, (*row).switchOver, (*row).arrived)(r) }},
		{"restart", r.restartProtected},
		{"resync", r.killed},
		{"grow", func() error { return errors.Join(r.growBy(2), r.compare()) }},
		{"failover and failback", func() error { return r.outlivesItsHost(t) }},
		{"a second replica", func() error { return errors.Join(r.protectOn(r.replica, "host-a"), r.write()) }},
	} {
		began := time.Now()
		check(step.name, step.do())
		check("verify after "+step.name, errors.Join(r.inSync(0), typed("verify", r.name)))
		check("search after "+step.name, r.leaks())
		t.Logf("%s: %v", step.name, time.Since(began).Round(time.Second))
	}
	if packets, err := os.Stat(outside("host-c", packetsFile)); err != nil || packets.Size() < 16*mib {
		t.Errorf("the recorded packets cannot include both disks: %+v, %v", packets, err)
	}
}

// No host gets a replica that it could not open, or that would be plain. The guest is not called protected while the secret is of no use.
//
//test:long
func TestSecretsOfEncryptedDisks(t *testing.T) {
	r := encryptedGuest(t, "raw")
	check, command := r.must(t), "virsh secret-set-value "+secretUUID
	refused := func(want ...string) {
		t.Helper()
		settled(t, "host-a")
		out, errs, code := ftctl(t, "host-a", "protect", r.name, "--kind", "mirror", "--to", "host-c", "--yes")
		said := strings.Join(strings.Fields(out+errs), " ")
		if t.Log(out + errs); code == 0 || slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(said, w) }) {
			fatalf(t, "exit code %d, want a refusal with %q", code, want)
		}
		check("search", r.leaks())
	}
	refused("host-c", "virsh secret-define", command)
	check("define", defineSecret("host-c"))
	refused("host-c", command)
	check("set", setSecret("host-c", passphrase))
	check("protect", r.protectOn("host-c"))

	_, err := virshOn("host-c", "secret-undefine", secretUUID)
	check("the secret vanishes", errors.Join(err, r.degraded("virsh secret-define"), r.write()))
	t.Log(must(t, "status", r.name))
	check("it has no value", errors.Join(defineSecret("host-c"), r.degraded("does not unlock disk vda; run "+command)))
	check("it is back", errors.Join(setSecret("host-c", passphrase), r.inSync(0)))
	check("it has another value", errors.Join(setSecret("host-c", "another"), r.degraded(command)))
	_, err = virshOn("host-c", "destroy", r.name)
	check("a replica with that value", errors.Join(err, r.protectAgain(), typed("verify", r.name)))
	check("search", r.leaks())

	// The overlay that libvirt makes is plain, and only the definition has the secret of its backing file.
	check("snapshot", inTurn(func(r *row) error { return r.overlay("--no-metadata") }, (*row).describe, (*row).described)(r))
	check("a replica of the chain", errors.Join(giveSecret("host-a"), r.protectOn("host-c", "host-a"), r.leaks()))
	r.replica = "host-a"
	for range 2 {
		check("switch", inTurn((*row).leaves, (*row).switchOver, (*row).compare)(r))
	}
	check("cold start", inTurn((*row).restart, (*row).compare)(r))
}

// encryptedGuest starts a lab of three hosts, and a guest on host-b. Only that host has the secret.
func encryptedGuest(t *testing.T, format string) *row {
	t.Helper()
	onlyHosts(t, 3, "")
	spaceForAll(t)
	lab(t, "agent", "all", "start")
	r := &row{name: "vault", host: "host-b", number: 8, shape: &shape{
		drives: []drive{vda(format).encrypted()}, devices: "<controller type='scsi' model='virtio-scsi'/>",
	}}
	r.must(t)("create", errors.Join(giveSecret(r.host), r.create()))
	settled(t, "host-a")
	return r
}

func (r *row) findsPlainImage() error {
	plain, d := &row{name: "plain", host: r.host}, vda("qcow2")
	if err := plain.createImage(d); err != nil || r.leaks() == nil {
		return errors.Join(errors.New("it has not"), err)
	}
	return os.Remove(outside(r.host, plain.image(d, d.format)))
}

const packetsFile = "/var/log/packets"

// recordPackets writes all that a host sends to other hosts, and gets from them, to a file there.
func recordPackets(t *testing.T, h ft.HostID) {
	t.Helper()
	const script = `
import socket, sys
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
s.setsockopt(socket.SOL_SOCKET, 33, 64 << 20)  # SO_RCVBUFFORCE
s.bind(("eth0", 3))  # ETH_P_ALL
while True:
    sys.stdout.buffer.write(s.recv(1 << 17))`
	lab(t, "exec", string(h), "sh", "-c", `python3 -c "$0" >`+packetsFile+" 2>&1 &", script)
}

// bootsWithoutLeaks searches during a test boot, after both guests have written. The test guest still reads the disks as they were.
func (r *row) bootsWithoutLeaks() error {
	test := &row{name: "ftagent-test-" + r.name, host: r.replica, number: r.number, rounds: r.rounds, shape: r.shape}
	for _, m := range r.disks {
		test.disks = append(test.disks, &model{m.drive, bytes.Clone(m.sectors)})
	}
	done := make(chan error, 1)
	go func() { done <- typed("test-boot", r.name, "--wait", "20s", "--dir", dir) }()
	err := soon(func() error {
		if state, err := test.virsh("domstate", test.name); state != "running" && len(done) == 0 {
			return errors.Join(errors.New("the test guest is "+state), err)
		}
		return nil
	})
	for _, m := range r.disks { // no zeroes, which QEMU 7.2 lets show through its view
		err = errors.Join(err, r.put(m, extent{7 * mib, 4 * cluster, r.value(0)}))
	}
	err = errors.Join(err, test.compare(), test.write(), test.flush(), r.leaks())
	for _, kind := range []string{"scratch-*", "overlay*"} {
		if files, _ := filepath.Glob(outside(r.replica, "/var/lib/libvirt/qemu/domain-*/"+kind)); len(files) != len(r.disks) {
			err = errors.Join(err, fmt.Errorf("want a file %s for each disk in the search: %v", kind, files))
		}
	}
	return errors.Join(err, <-done)
}

// outlivesItsHost cuts the power of the guest's host until the guest runs elsewhere, and waits until it is protected again.
func (r *row) outlivesItsHost(t *testing.T) error {
	t.Helper()
	lost := r.host
	lab(t, "crash", string(lost))
	if err := r.follow(); err != nil {
		return err
	}
	powerOn(t, lost)
	return inTurn((*row).protectAgain, (*row).compare)(r)
}

// growBy adds some MiB to each disk. In raw LUKS they read as noise, so they are written.
func (r *row) growBy(more int) (err error) {
	for _, m := range r.disks {
		gain := extent{m.size(), more * mib, oldData}
		m.sectors = append(m.sectors, make([]byte, gain.length/sector)...)
		err = errors.Join(err, typed("resize", r.name, m.target, fmt.Sprintf("+%dMiB", more), "--yes"))
		if m.secret != "" && m.format == "raw" {
			err = errors.Join(err, r.put(m, gain))
		}
	}
	return err
}
