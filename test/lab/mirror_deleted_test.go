//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Somebody deletes the definition of a mirrored guest by mistake, first after it was stopped, then while it runs. It starts from its
// replica, but only with --force, since it may have been deleted on purpose.
//
//test:long
func TestMirrorDeleted(t *testing.T) {
	confirmFailovers(t)
	p := newProtectedGuest(t, "host-c", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-f", "--yes")
	p.mirrored(t, "host-f")
	at, to := ft.HostID("host-c"), ft.HostID("host-f")
	for _, commands := range [][]string{{"destroy", "undefine"}, {"undefine", "destroy"}} { // the second may leave it transient
		last := lastState(probe(t))
		for _, c := range commands {
			lab(t, "virsh", string(at), c, "web")
		}
		eventually(t, time.Minute, "a refusal that explains itself", func() error {
			_, errs, code := ftctl(t, p.at, "failover", "web")
			if want := fmt.Sprintf("it is no longer defined on %s; its replica on %s has everything", at, to); code != 5 || !strings.Contains(errs, want) {
				return fmt.Errorf("exit %d: %s", code, errs)
			}
			return nil
		})
		p.ftctl(t, "failover", "web", "--force")
		p.has(t, to, last)
		serves(t)
		eventually(t, time.Minute, "the guest on "+string(to), func() error {
			if status := p.line(t, "web"); status.Primary == nil || status.Primary.Host != to {
				return errors.New("it is elsewhere")
			}
			return nil
		})
		at, to = to, p.mirrored(t, "")
	}
}

// The calls of Terraform's destroy and create, with the same name and image, until no other host is free for a replica. Then a host
// loses its definitions.
//
//test:long
func TestDestroyAndCreate(t *testing.T) {
	onlyHosts(t, 3, "")
	g := newIdle(t, onBridge)
	template := without(templateOf(t, "host-b", "web"), "<uuid>", "</uuid>")
	lists := func(state overview.Service, deleted int) (s overview.Status) {
		t.Helper()
		eventually(t, time.Minute, "one guest and no alarm", func() (err error) {
			if s, err = status(t, g.at); err == nil && (len(s.Guests) != 1 || s.Guests[0].State != state || len(s.Deleted) != deleted || len(s.Alarms) > 0) {
				err = fmt.Errorf("%+v, deleted %+v, alarms %+v", s.Guests, s.Deleted, s.Alarms)
			}
			return err
		})
		return s
	}
	for i, replica := range []ft.HostID{"host-a", "host-c"} {
		lab(t, "exec", "host-b", "sh", "-ec", `virsh pool-refresh default; virsh destroy web; virsh undefine web --nvram; virsh vol-delete web.qcow2 default
			virsh vol-create-as default web.qcow2 64M --format qcow2; echo "$0" | virsh define /dev/fd/0; virsh autostart web; virsh start web`, template)
		lists(overview.ServiceRunning, i+1)
		g.types("protect", "web", "--kind", "mirror", "--yes")
		g.copied(t, lists(overview.ServiceRunning, 1).Guests[0].Pair, replica)
		t.Log(g.ftctl(t, "guests", "--exit-code"), g.ftctl(t, "check"))
	}
	g.ftctl(t, "unprotect", lists(overview.ServiceRunning, 1).Deleted[0].UUID, "--yes")
	if left := lab(t, "exec", "host-a", "sh", "-c", "virsh -q list --all; ls /var/lib/libvirt/images"); strings.Contains(left, "web") {
		errorf(t, "left on host-a: %s", left)
	}

	g.write("host-b")
	lab(t, "exec", "host-b", "sh", "-ec", "virsh destroy web; rm /etc/libvirt/qemu/web.xml")
	lab(t, "daemon", "host-b", "restart")
	lists(overview.ServiceUnknown, 0)
	if out, _, code := ftctl(t, g.at, "check"); code == 0 {
		errorf(t, "a guest is missing, and ftctl check says %s", out)
	}
	g.types("failover", "web", "--force")
	g.hasWrites("host-c")
}
