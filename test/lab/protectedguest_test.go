//go:build lab

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// protectedGuest is a guest named web that serves clients, and its COLO pair. Tests control it with ftctl alone.
type protectedGuest struct {
	at  ft.HostID // the host whose agent ftctl asks
	own string    // the guest's definition before it became a pair
}

// dataImage is a disk that the guest has but does not use.
const dataImage = "/var/lib/libvirt/images/web-data.img"

// newProtectedGuest starts an ordinary guest with a qcow2 disk on a host, and waits until it serves. With data, most of the
// disk is filled, so that copying it takes a while.
func newProtectedGuest(t *testing.T, at ft.HostID, data bool, more ...string) *protectedGuest {
	t.Helper()
	clearProtected()
	lab(t, "mend")
	lab(t, "guests", "clear")
	t.Cleanup(clearProtected)
	t.Cleanup(func() { tell(t) })
	p := &protectedGuest{at: "host-a"}
	p.settled(t)
	eventually(t, 2*time.Minute, "no pair or plan left of earlier tests", func() error {
		s, err := status(t, p.at)
		if err == nil && (len(s.Pairs)+len(s.Deleted) > 0 || s.Run != nil && s.Run.Outcome == ft.RunRunning) {
			err = fmt.Errorf("%+v, %+v", s.Pairs, s.Run)
		}
		return err
	})
	lab(t, "exec", string(at), "qemu-img", "create", "-q", "-f", "qcow2", "/var/lib/libvirt/images/web.qcow2", "64M")
	if data { // outside the area that the guest writes to
		lab(t, "exec", string(at), "qemu-io", "-f", "qcow2", "-c", "write -q -P 7 16M 48M", "/var/lib/libvirt/images/web.qcow2")
	}
	lab(t, "exec", string(at), "qemu-img", "create", "-q", "-f", "raw", dataImage, "8M")
	lab(t, "exec", string(at), "qemu-io", "-f", "raw", "-c", "write -q -P 9 0 8M", dataImage)
	lab(t, "exec", string(at), "virsh", "-q", "pool-refresh", "default")
	define(t, at, "web", append([]string{
		"--memory", "128", "--serve", guestAddress + "/24", "--machine", "q35", "--disk", "/var/lib/libvirt/images/web.qcow2:qcow2", "--disk", dataImage,
	}, more...)...)
	serves(t)
	p.own = ownXML(t, at)
	return p
}

// ownXML returns the definition of web without its metadata, and without the error policy that the metadata list as ftagent's.
func ownXML(t *testing.T, at ft.HostID) string {
	t.Helper()
	doc := lab(t, "virsh", string(at), "dumpxml", "web", "--inactive")
	if strings.Contains(doc, "https://ftagent.org/xmlns/errorpolicy/1") {
		doc = strings.ReplaceAll(doc, " error_policy='stop'", "")
	}
	return regexp.MustCompile(`(?s)\s*<metadata(/>|.*</metadata>)`).ReplaceAllString(doc, "")
}

// define defines a guest and starts it. It gets a new UUID: the ledger would take it for the guest of an earlier test, and protect it again.
func define(t testing.TB, at ft.HostID, name string, options ...string) {
	t.Helper()
	out, err := exec.Command("./mkdom", append([]string{name}, options...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("./lab", "exec", string(at), "sh", "-c", "cat >/run/"+name+".xml; virsh -q define /run/"+name+".xml && virsh -q start "+name)
	cmd.Stdin = bytes.NewReader(regexp.MustCompile(`<uuid>.*</uuid>`).ReplaceAll(out, nil))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// clearProtected brings every host up, ends every guest whose name begins with web, and deletes their images and the bridge
// of their secondaries.
func clearProtected() {
	for _, h := range hosts {
		_ = labErr("hostup", string(h)) // up already: nothing to do
		_ = labErr("link", string(h), "up")
		_ = labErr("daemon", string(h), "cont") // frozen or not
		_ = labErr("daemon", string(h), "start")
		_ = labErr("exec", string(h), "sh", "-c", `for g in $(virsh -q list --all --name | grep ^web); do virsh -q destroy "$g"; virsh -q undefine "$g" --nvram; done
			rm -f /var/lib/libvirt/images/web*; virsh -q pool-refresh default; ip link del `+ft.COLOBridge)
	}
}

// tell logs the state of the cluster if the test has failed.
func tell(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, c := range [][]string{{"status"}, {"plan", "show"}, {"events"}} {
		out, errs, _ := ftctl(t, "host-a", c...)
		if out == "" { // it may be cut off
			out, errs, _ = ftctl(t, "host-b", c...)
		}
		t.Logf("ftctl %s\n%s%s", c, out, errs)
	}
	for _, h := range hosts {
		if labErr("exec", string(h), "true") == nil {
			t.Logf("%s:\n%s", h, lab(t, "exec", string(h), "sh", "-c",
				"grep -a -e web -e guard -e leader= /var/log/ftagent.log | tail -n 60; "+
					"grep -as -B4 reason=crashed /var/log/libvirt/qemu/web.log | tail -n 12; tail -n 8 /var/log/libvirt/qemu/web.log 2>/dev/null; cd /run/libvirt/qemu; ls *.pid; true"))
		}
	}
	t.Log(reason)
	reason = ""
}

// ftctl runs ftctl and requires exit code 0.
func (p *protectedGuest) ftctl(t *testing.T, args ...string) string {
	t.Helper()
	out, errs, code := ftctl(t, p.at, args...)
	if code != 0 {
		fatalf(t, "ftctl %s: exit %d\n%s%s", strings.Join(args, " "), code, out, errs)
	}
	return out
}

// settled waits for a leader that has heard from every host that is alive.
func (p *protectedGuest) settled(t *testing.T) {
	t.Helper()
	eventually(t, 2*time.Minute, "a settled view", func() error {
		s, err := status(t, p.at)
		if err == nil && !s.Settled {
			err = errors.New(s.Unsettled)
		}
		return err
	})
}

// protect makes the guest a COLO pair.
func (p *protectedGuest) protect(t *testing.T, to ft.HostID) {
	t.Helper()
	began := time.Now()
	p.ftctl(t, "protect", "web", "--kind", "colo", "--to", string(to), "--yes")
	t.Logf("protected on %s after %v", to, time.Since(began).Round(10*time.Millisecond))
	p.protected(t)
}

// protected waits until the pair is protected, according to both ftctl and QEMU.
func (p *protectedGuest) protected(t *testing.T) (status overview.PairStatus) {
	t.Helper()
	eventually(t, 2*time.Minute, "the pair protected", func() error {
		status = p.line(t, "web")
		if status.Status != ft.PairCompliant || len(status.Secondaries) == 0 || status.Protection == nil || status.Protection.State != ft.ProtectionProtected {
			return fmt.Errorf("%+v %+v", status, status.Protection)
		}
		return inLockStep(t, status)
	})
	return status
}

// inLockStep fails unless the QEMUs of a protected pair agree with its status.
func inLockStep(t *testing.T, status overview.PairStatus) error {
	t.Helper()
	all := instances(t)
	for h, instance := range all { // a secondary that still waits for a lost primary: an alarm reports it
		if h != status.FirstSecondary().Host && strings.Contains(instance.Status, "inmigrate") {
			delete(all, h)
		}
	}
	if s := all[status.Primary.Host]; s.Mode != "primary" || all[status.FirstSecondary().Host].Mode != "secondary" || len(all) != 2 {
		return fmt.Errorf("%s and %s, but QEMU says %+v", status.Primary.Host, status.FirstSecondary().Host, all)
	}
	return nil
}
