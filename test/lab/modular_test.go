//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// Each of libvirt's daemons is restarted on all hosts of a protected guest, as an update of libvirt's packages does. The guest and its
// replica keep their processes, and the guest stays protected. A switchover then needs virtproxyd, and a new replica needs the
// daemons for storage, networks and secrets.
//
//test:rhel9
func TestEachDaemonIsRestarted(t *testing.T) {
	r := guestOfAllDaemons(t)
	check := r.must(t)
	check("protect", errors.Join(r.protectOn("host-c"), r.write()))

	for _, daemon := range strings.Fields(lab(t, "daemons", "host-a")) {
		processes, generation := r.processIDs(t), r.generation
		for _, h := range hosts {
			lab(t, "daemon", string(h), "restart", daemon)
		}
		r.rounds %= 6 // The disk has space for seven rounds of writes.
		check("after a restart of "+daemon, errors.Join(r.write(), awaitNoAlarms(t), r.inSync(0)))
		if now := r.processIDs(t); now != processes || r.generation != generation {
			fatalf(t, "after a restart of %s, the processes are %s in generation %d, want %s in generation %d", daemon, now, r.generation, processes, generation)
		}
		check("switch after a restart of "+daemon, inTurn((*row).leaves, (*row).switchOver, (*row).arrived)(r))
	}

	check("a new replica", errors.Join(r.protectOn(r.replica, "host-a"), r.write(), typed("verify", r.name)))
	if out, _, _ := ftctl(t, "host-a", "doctor"); strings.Contains(out, "ERROR") || strings.Contains(out, "[hook") {
		errorf(t, "want no error from doctor, and no finding about libvirt's hook:\n%s", out)
	}
}

// The daemon that accepts TLS connections, libvirtd or virtproxyd, loads new certificates without a restart. After a rotation, the
// hosts have only the new CA, so a daemon with an old certificate would be unreachable.
//
//test:rhel9
func TestLibvirtLoadsNewCertificates(t *testing.T) {
	onlyHosts(t, 3, "")
	p := newProtectedGuest(t, "host-b", false)
	settled(t, p.at)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	giveAuthority(t, "host-a")
	p.rotates(t)
	for _, h := range hosts {
		lab(t, "exec", "host-b", "virsh", "-c", "qemu+tls://"+string(h)+"/system", "hostname")
	}
}

// guestOfAllDaemons starts a lab of three hosts, and a guest on host-b that needs a storage pool, a secret and a network.
func guestOfAllDaemons(t *testing.T) *row {
	t.Helper()
	onlyHosts(t, 3, "")
	spaceForAll(t)
	for _, h := range hosts {
		lab(t, "exec", string(h), "sh", "-ec", `echo '<network><name>lan</name><forward mode="bridge"/><bridge name="br0"/></network>' >/run/lan.xml
			virsh net-define /run/lan.xml; virsh net-start lan`)
	}
	lab(t, "agent", "all", "start")
	r := &row{name: "vault", host: "host-b", number: 8, shape: &shape{
		drives:  []drive{vda("qcow2").encrypted()},
		devices: "<interface type='network'><source network='lan'/><model type='virtio'/><rom enabled='no'/></interface>",
	}}
	r.must(t)("create", errors.Join(giveSecret(hosts...), r.create()))
	settled(t, "host-a")
	return r
}

// processIDs returns the IDs of the QEMU processes of the guest and its replica.
func (r *row) processIDs(t *testing.T) string {
	t.Helper()
	var ids []string
	for _, h := range []ft.HostID{r.host, r.replica} {
		ids = append(ids, lab(t, "exec", string(h), "cat", "/run/libvirt/qemu/"+r.name+".pid"))
	}
	return strings.Join(ids, " and ")
}

// awaitNoAlarms waits until the leader has a settled view without alarms.
func awaitNoAlarms(t *testing.T) error {
	return soon(func() error {
		s, err := status(t, "host-a")
		if err != nil {
			return err
		}
		if !s.Settled || len(alarms(s)) > 0 {
			return fmt.Errorf("%s %+v", s.Unsettled, s.Alarms)
		}
		return nil
	})
}
