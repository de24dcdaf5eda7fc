//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

// hostParts are devices that belong to one host. The verbs are its address, and a directory that only it has.
const hostParts = `
	<graphics type='vnc' port='5951' autoport='no' websocket='5751' passwd='lab'><listen type='address' address='%[1]s'/></graphics>
	<graphics type='spice' port='5952' autoport='no' passwd='lab'><listen type='address' address='127.0.0.1'/></graphics>
	<serial type='tcp'><source mode='bind' host='%[1]s' service='5953'/><protocol type='telnet'/><target port='1'/></serial>
	<serial type='udp'><source mode='bind' host='127.0.0.1' service='5954'/><source mode='connect' host='127.0.0.1' service='5955'/><target port='2'/></serial>
	<console type='pty'><log file='%[2]s/log'/><target type='virtio' port='1'/></console>
	<channel type='unix'><source mode='bind' path='%[2]s/channel'/><target type='virtio' name='org.example.0'/></channel>
	<channel type='tcp'><source mode='bind' host='127.0.0.1' service='5956'/><target type='virtio' name='org.example.1'/></channel>
	<redirdev bus='usb' type='tcp'><source mode='bind' host='127.0.0.1' service='5957'/></redirdev>
	<rng model='virtio'><backend model='egd' type='tcp'><source mode='bind' host='127.0.0.1' service='5958'/></backend></rng>
	<interface type='server'><mac address='52:54:00:00:59:59'/><source address='127.0.0.1' port='5959'/><model type='virtio'/><rom enabled='no'/></interface>
	<interface type='bridge'><mac address='52:54:00:00:59:60'/><source bridge='br0'/><target dev='web-own'/><model type='virtio'/><rom enabled='no'/></interface>`

// A guest that uses many parts of its host is protected, and its replica holds none of them. The guest takes them along in a
// switchover, as far as the other host has them, and gets all of them back on its original host. Then the operator adds a
// device that no other host has, and the guest's host dies.
//
//test:long
//test:long-debian13
func TestPartsOfOneHost(t *testing.T) {
	confirmFailovers(t)
	const dir, pipe = "/run/web-own", "<serial type='pipe'><source path='/run/web-own/pipe'/><target port='3'/></serial>"
	// The replica must outlast several restarts of its process. Six hosts share this machine's processors, so a restart can take longer
	// than the guest's writes wait by default.
	withSettings(t, "FTLAB_TOLERATE_SILENCE=20s")
	p := newProtectedGuest(t, "host-b", false)
	addressB, addressC := hostAddress(t, "host-b"), hostAddress(t, "host-c")
	lab(t, "exec", "host-b", "mkdir", "-p", "-m", "777", dir)
	editWeb(t, "host-b", "</devices>", fmt.Sprintf(hostParts, addressB, dir)+"</devices>", "type='usb' index='0' model='none'", "type='usb' index='0' model='qemu-xhci'")
	lab(t, "virsh", "host-b", "destroy", "web")
	lab(t, "virsh", "host-b", "start", "web")
	serves(t)
	own, all := ownXML(t, "host-b"), portsOf(t, "host-b")
	if n := len(strings.Fields(all)); n != 10 {
		fatalf(t, "the guest holds %d things, want 10:\n%s", n, all)
	}
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	generation := p.line(t, "web").Protection.Generation
	wantPorts(t, "host-c", "")
	p.tells(t, "after a takeover", "it listens on "+addressC)

	p.ftctl(t, "switch", "web", "--yes")
	p.mirrored(t, "host-b")
	wantPorts(t, "host-c", strings.ReplaceAll(all, addressB, addressC))
	p.tells(t, "adapted", dir+"/channel is in a directory that does not exist")
	wantPorts(t, "host-b", "") // the process that it has left

	eventually(t, time.Minute, "a switchover, once that is restarted", func() error {
		if _, errs, code := ftctl(t, p.at, "switch", "web", "--yes"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	p.mirrored(t, "host-c")
	wantPorts(t, "host-b", all)
	if diff := cmp.Diff(own, ownXML(t, "host-b")); diff != "" {
		errorf(t, "at home again, its definition has changed (-want +got):\n%s", diff)
	}
	wantPorts(t, "host-c", "")
	p.mirrored(t, "host-c")
	if x := p.line(t, "web").Protection; x.Generation != generation || len(x.Adapted) > 0 {
		errorf(t, "want the same replica, and nothing adapted: %+v", x)
	}

	editWeb(t, "host-b", "</devices>", pipe+"</devices>", "passwd='lab'", "passwd='new'")
	eventually(t, time.Minute, "the edit on host-c", func() error {
		return labErr("exec", "host-c", "sh", "-c", "virsh dumpxml web --inactive | grep -q web-own/pipe")
	})
	w := probe(t)
	w.goesOn(t)
	last := lastState(w)
	lab(t, "crash", "host-b")
	p.failsOver(t, "host-c", last)
	wantPorts(t, "host-c", strings.ReplaceAll(all, addressB, addressC))
	p.tells(t, "adapted", "a start with "+dir+"/pipe has failed")
	if doc := lab(t, "virsh", "host-c", "dumpxml", "web", "--security-info"); strings.Count(doc, "passwd='new'") != 2 {
		errorf(t, "its consoles lack their passwords:\n%s", doc)
	}
}

func hostAddress(t *testing.T, at ft.HostID) string {
	t.Helper()
	return strings.TrimSpace(lab(t, "exec", string(at), "sh", "-c", `ip -4 -o address | sed -n 's|.* inet \(10\.77\.0\.[0-9]*\)/.*|\1|p' | head -n 1`))
}

// editWeb replaces texts in the persistent definition of web.
func editWeb(t *testing.T, at ft.HostID, replace ...string) {
	t.Helper()
	cmd := exec.Command("./lab", "exec", string(at), "sh", "-c", "cat >/run/web.xml; virsh -q define /run/web.xml")
	cmd.Stdin = strings.NewReader(strings.NewReplacer(replace...).Replace(lab(t, "virsh", string(at), "dumpxml", "web", "--inactive", "--security-info")))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// portsOf lists the ports and the name of hostParts that are in use on a host.
func portsOf(t *testing.T, at ft.HostID) string {
	t.Helper()
	return strings.TrimSpace(lab(t, "exec", string(at), "sh", "-c", `{ { ss -Htln; ss -Huan; } | awk '{print $4}'; ls /sys/class/net; } | grep -E ':5[79][0-9][0-9]$|^web-own$' | sort`))
}

func wantPorts(t *testing.T, at ft.HostID, want string) {
	t.Helper()
	eventually(t, 2*time.Minute, "the ports of "+string(at), func() error {
		if got := portsOf(t, at); got != want {
			return fmt.Errorf("it has %q, want %q", got, want)
		}
		return nil
	})
}

// tells waits for a line of ftctl status web.
func (p *protectedGuest) tells(t *testing.T, label, text string) {
	t.Helper()
	eventually(t, time.Minute, label+": "+text, func() error {
		out, _, _ := ftctl(t, p.at, "status", "web")
		if _, rest, _ := strings.Cut(strings.Join(strings.Fields(out), " "), label); !strings.Contains(rest, text) {
			return fmt.Errorf("it says\n%s", out)
		}
		return nil
	})
}
