//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A disk is exchanged for another of the same name, and the guest is protected again with that. Then the disk is detached while the
// replica's host cannot be told, and the guest's host is lost.
//
//test:long
func TestADiskIsSwapped(t *testing.T) {
	confirmFailovers(t)
	const old, next = "/var/lib/libvirt/images/old.img", "/var/lib/libvirt/images/next.img"
	remove := func() {
		for _, h := range hosts {
			_ = labErr("exec", string(h), "rm", "-f", old, next)
		}
	}
	lab(t, "mend")
	remove()
	t.Cleanup(remove)
	for _, image := range []string{old, next} {
		lab(t, "exec", "host-b", "qemu-img", "create", "-q", "-f", "raw", image, "4M")
	}
	lab(t, "exec", "host-b", "qemu-io", "-f", "raw", "-c", "write -q -P 5 0 4M", next)
	p := newProtectedGuest(t, "host-b", false, "--disk", old+":raw:scsi")
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	detach := func() {
		t.Helper()
		lab(t, "virsh", "host-b", "detach-disk", "web", "sdc", "--persistent")
		eventually(t, time.Minute, "the disk detached", func() error {
			if out := lab(t, "virsh", "host-b", "domblklist", "web"); strings.Contains(out, "sdc") {
				return errors.New(out)
			}
			return nil
		})
	}

	detach()
	lab(t, "virsh", "host-b", "attach-disk", "web", next, "sdc", "--targetbus", "scsi", "--subdriver", "raw", "--persistent")
	took := eventually(t, time.Minute, "the swap noticed", func() error {
		if l := p.line(t, "web"); l.Protection == nil || l.Protection.State == ft.ProtectionProtected {
			return fmt.Errorf("%+v", l.Protection)
		}
		return nil
	})
	began := time.Now()
	at := p.mirrored(t, "")
	t.Logf("not called protected after %v, and protected again %v later", took.Round(10*time.Millisecond), time.Since(began).Round(10*time.Millisecond))
	if out := lab(t, "exec", string(at), "qemu-io", "-r", "-U", "-f", "raw", "-c", "read -P 5 0 4M", next); strings.Contains(out, "verification failed") {
		t.Errorf("the replica of the new disk differs:\n%s", out)
	}

	ask, err := client("host-b")
	if err != nil {
		t.Fatal(err)
	}
	lab(t, "agent", string(at), "stop")
	detach()
	took = eventually(t, time.Minute, "the detached disk in the ledger", func() error {
		v, err := ask.FailoverStatus(t.Context(), "web")
		if noted := v.Record.LastKnown.Disks; err != nil || noted == nil || len(noted.Detached) == 0 {
			return fmt.Errorf("%+v, %w", noted, err)
		}
		return nil
	})
	t.Logf("the ledger knows of the detached disk after %v", took.Round(10*time.Millisecond))
	lab(t, "crash", "host-b")
	lab(t, "agent", string(at), "start")
	eventually(t, 2*time.Minute, "the failover", func() error {
		if _, errs, code := ftctl(t, at, "failover", "web", "--force", "--yes"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	if out := lab(t, "virsh", string(at), "domblklist", "web"); strings.Contains(out, "sdc") {
		t.Errorf("it was started with the detached disk:\n%s", out)
	}
}
