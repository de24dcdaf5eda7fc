//go:build lab

package lab

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// With the default ports, a host has more replicas than fit into the first 100. Its own guest switches over and back, and so does the guest
// of its last replica. doctor names a firewall that opens only the ports of the released versions. FTLAB_GUESTS sets the number of replicas.
//
//test:long
func TestAHostWithManyReplicas(t *testing.T) {
	const full = ft.HostID("host-c")
	replicas := number(t, "FTLAB_GUESTS", 52)
	onlyHosts(t, 3, "")
	emptyLab(t)
	t.Cleanup(func() { tell(t) })
	t.Setenv("FTLAB_FAILOVER", "confirm")
	spaceForAll(t)
	if err := os.WriteFile(filepath.Join(dir, "capacity", string(full)), []byte("256 65536 1000 100000\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	lab(t, "configure")
	settled(t, "host-a")
	p, guests := &protectedGuest{at: "host-a"}, []string{"own", "last"}
	protect := func(name string, at, replica ft.HostID) {
		if _, err := newSoakGuest(name, at, idleSector(t)); err != nil {
			t.Fatal(err)
		}
		eventually(t, time.Minute, "protect "+name, func() error { return typed("protect", name, "--kind", "mirror", "--to", string(replica), "--yes") })
		p.copied(t, name, replica)
	}
	protect("own", full, "host-a")

	lab(t, "exec", string(full), "nft", "table inet old { chain in { type filter hook input priority 0; iifname eth0 tcp flags == syn tcp dport 49400-65535 drop; }; }")
	if got := doctorSays(t, socket("host-a"), "warning"); !slices.Contains(got, "reach-ports") {
		errorf(t, "behind a firewall: got %q, want reach-ports among them", got)
	}
	lab(t, "exec", string(full), "nft", "delete table inet old")

	began := time.Now()
	addReplicas(t, "host-a", full, replicas-1)
	t.Logf("%d replicas are made in %v", replicas-1, time.Since(began).Round(time.Second))
	protect("last", "host-b", full)
	for _, name := range guests {
		for range 2 {
			t.Log(must(t, "switch", name, "--yes"))
			p.copied(t, name, "")
		}
	}
	if got := len(strings.Fields(lab(t, "virsh", string(full), "list", "--name"))); got != replicas+1 {
		errorf(t, "%s has %d processes, want its guest and %d replicas", full, got, replicas)
	}
	for _, name := range guests {
		if got := bootsOf(name); got != 1 {
			errorf(t, "%s has booted %d times, want once", name, got)
		}
	}
	got := append(doctorSays(t, socket("host-a"), "error"), doctorSays(t, socket("host-a"), "warning")...)
	if slices.ContainsFunc(got, func(code string) bool { return strings.HasPrefix(code, "reach-") }) {
		errorf(t, "without a firewall: got %q", got)
	}
}

// addReplicas asks for replicas as the agent of their guests would. The guests do not exist, because one machine is too small for them.
func addReplicas(t *testing.T, from, at ft.HostID, count int) {
	t.Helper()
	term := settled(t, from).Term
	for n := range count {
		name := fmt.Sprint("db", n)
		doc := fmt.Sprintf(`<domain type="qemu"><name>%[1]s</name><uuid>f7a6e017-0000-4000-9000-%012[2]d</uuid><memory unit="MiB">32</memory>
			<os><type machine="pc">hvm</type></os><devices><disk type="file"><driver type="qcow2"/>
			<source file="/var/lib/libvirt/images/%[1]s.qcow2"/><target dev="vda" bus="virtio"/></disk></devices></domain>`, name, n)
		meta := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary(name, 0)
		meta.Replication.Disk, meta.Replication.Local, meta.Replication.DiskOrder = "colo-disk0", "parent0", []string{"vda"}
		meta.Replication.ReplicaRequired = true // or it would be watched like that of a released version
		request, err := json.Marshal(wire.CreateSecondary{
			Order:    ft.Order{Term: term, Level: ft.LevelRack, Move: ft.Move{Kind: ft.KindMove}, Pair: ft.Pair{Name: name, Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Host: from}}},
			Metadata: meta.NewReplica(from, 1, false), Definition: doc, Original: &wire.OriginalDomain{Definition: doc}, Sizes: []uint64{8 << 20},
			Named: true, Peer: "CN=QEMU on " + string(from), Relay: &wire.Relay{Name: "CN=" + string(from)},
		})
		if err != nil {
			t.Fatal(err)
		}
		lab(t, "exec", string(from), "curl", "-sS", "--fail-with-body", "--noproxy", string(at), "--cacert", "/etc/ftagent/ca.pem", "--cert", "/etc/ftagent/host.pem",
			"--key", "/etc/ftagent/host.key", "--json", string(request), "https://"+string(at)+":7947/v1/colo/build")
	}
}
