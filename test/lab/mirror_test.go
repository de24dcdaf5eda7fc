//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A typical guest, with UEFI and an I/O thread, gets a replica of its disks on another host while it runs. A drain moves
// the replica, which stays current while daemons are restarted, and is so again after the network was cut for a moment. When the replica is lost,
// the guest keeps running and gets it back by itself. Then the guest's host loses power: the guest starts from the replica, with
// every write that had been acknowledged. Nobody can start it from its old disks. Then the leader fails it over on its
// own: its host's agent dies, and a watchdog resets the host; the next one is cut off, and ends the old
// guest when it is back. In the end it is an ordinary guest.
//
//test:debian13
//test:rhel9
//test:story
func TestMirrorStory(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false, "--uefi", "--threads", "1", "--memory", "192")
	w := probe(t)
	lab(t, "virsh", "host-b", "autostart", "web")
	began, paused := time.Now(), pausesOf(t, "host-b", "web")
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	t.Logf("mirrored after %v; longest silence %d ms", time.Since(began).Round(10*time.Millisecond), silence(w, began))
	if all := paused(); len(all) > 0 {
		errorf(t, "protect has paused it: %v", all)
	}
	if now := ownXML(t, "host-b"); now != p.own {
		errorf(t, "its definition has changed (-got +want):\n%s", cmp.Diff(now, p.own))
	}

	process := lab(t, "exec", "host-c", "cat", "/run/libvirt/qemu/web.pid")
	for _, h := range []string{"host-b", "host-c"} {
		lab(t, "daemon", h, "restart")
		lab(t, "agent", h, "kill")
		lab(t, "agent", h, "start")
	}
	eventually(t, 2*time.Minute, "every daemon back", func() error {
		s, err := status(t, p.at)
		if err == nil && (!s.Settled || len(alarms(s)) > 0) {
			err = fmt.Errorf("%s %+v", s.Unsettled, s.Alarms)
		}
		return err
	})
	p.mirrored(t, "host-c")
	if now := lab(t, "exec", "host-c", "cat", "/run/libvirt/qemu/web.pid"); now != process {
		errorf(t, "while daemons were restarted, the process of the replica changed from %s to %s", process, now)
	}
	p.onlyForItsHost(t, "host-b", "host-c", "host-d")

	began, paused = time.Now(), pausesOf(t, "host-b", "web")
	t.Cleanup(func() { _, _, _ = ftctl(t, p.at, "drain", "--abort", "host-c") }) // also if the test fails
	p.ftctl(t, "drain", "host-c", "--yes")
	at := p.mirrored(t, "")
	t.Logf("the replica moves to %s: %v; longest silence %d ms", at, time.Since(began).Round(10*time.Millisecond), silence(w, began))
	if all := paused(); len(all) > 0 {
		errorf(t, "the move of its replica has paused it: %v", all)
	}
	if at == "host-c" {
		errorf(t, "the replica has not left host-c")
	}
	p.alike(t, "host-b", at, "64 MiB")
	p.ftctl(t, "drain", "--abort", "host-c")

	began = time.Now()
	lab(t, "link", string(at), "down")
	time.Sleep(2 * time.Second) // the length of the cut under test
	lab(t, "link", string(at), "up")
	w.goesOn(t)
	time.Sleep(3 * time.Second) // for the leader to hear of it, if the replica was outdated
	p.mirrored(t, at)
	t.Logf("after a cut of 2 s it is mirrored on %s again; longest silence %d ms", at, silence(w, began))

	p.switches(t, w, at)
	p.switches(t, w, "host-b")

	began = time.Now()
	short := resyncs(t)
	lab(t, "exec", string(at), "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/web.pid)")
	eventually(t, time.Minute, "the replica brought up to date", func() error {
		if resyncs(t) == short {
			return errors.New("nothing was sent")
		}
		return nil
	})
	w.goesOn(t)
	p.mirrored(t, at)
	t.Logf("its replica's process killed, it is mirrored there again after %v; longest silence %d ms", time.Since(began).Round(100*time.Millisecond), silence(w, began))
	p.alike(t, "host-b", at, "64 MiB")
	short = resyncs(t)

	began = time.Now()
	lab(t, "crash", string(at))
	p.alone(t)
	w.goesOn(t)
	t.Logf("its replica lost, the guest goes on alone after %v at the most", time.Since(began).Round(100*time.Millisecond))
	lab(t, "hostup", string(at))
	lab(t, "agent", string(at), "start")
	p.settled(t)
	began = time.Now()
	p.mirrored(t, at) // the content of the replica is tested below: the guest starts from it
	t.Logf("its replica is back, and up to date after %v", time.Since(began).Round(100*time.Millisecond))
	if resyncs(t) == short {
		errorf(t, "all of its disks was copied")
	}
	w.goesOn(t)
	steady(t, w.seen())

	last := lastState(w)
	lab(t, "crash", "host-b")
	p.failsOver(t, at, last)
	p.mirrored(t, "") // before host-b is back, so that the guest there does not become the replica
	lab(t, "hostup", "host-b")
	lab(t, "agent", "host-b", "start")
	p.settled(t)
	wantNoStart(t, "host-b", "ftctl", "start", "web") // Somebody finds it shut off there.
	eventually(t, time.Minute, "the guest with the old disks ended", func() error { return gone("host-b") })
	p.mirrored(t, "")

	withWatchdogs(t)
	at = p.takenOver(t, w, "agent", string(at), "kill")
	at = p.takenOver(t, w, "link", string(at), "down")

	p.ftctl(t, "unprotect", "--all", "--yes")
	wantAt(t, guestHosts{"web": at})
	if info := lab(t, "virsh", string(at), "dominfo", "web"); !strings.Contains(strings.Join(strings.Fields(info), " "), "Autostart: enable") {
		errorf(t, "libvirt does not start it with its host any more:\n%s", info)
	}
	if now := ownXML(t, at); now != p.own {
		errorf(t, "its definition has changed (-got +want):\n%s", cmp.Diff(now, p.own))
	}
	documented(t, "Mirrored guests")
}

// onlyForItsHost checks that the images of a replica are served to the relay of the guest's host and to nobody else: not to a QEMU of that
// host, and not to another with a certificate of the cluster.
func (p *protectedGuest) onlyForItsHost(t *testing.T, guest, at, other string) {
	t.Helper()
	port := replicaPort(t, at)
	list := func(from, cert, key string) (string, error) {
		out, err := exec.Command("./lab", "exec", from, "sh", "-c", `cd "$(mktemp -d -p /run)" && cp /etc/pki/qemu/ca-cert.pem . && cp "$0" client-cert.pem && cp "$1" client-key.pem &&
			qemu-nbd --list --bind "$2" --port "$3" --tls-creds own --object tls-creds-x509,id=own,dir=.,endpoint=client`, cert, key, at, port).CombinedOutput()
		return string(out), err
	}
	if out, err := list(guest, "/etc/ftagent/host.pem", "/etc/ftagent/host.key"); err != nil || !strings.Contains(out, "exports available") {
		errorf(t, "the guest's host does not see the replica at %s:%s: %v: %s", at, port, err, out)
	}
	if out, err := list(guest, "/etc/pki/qemu/client-cert.pem", "/etc/pki/qemu/client-key.pem"); err == nil {
		errorf(t, "the QEMUs of %s are served the replica, too: %s", guest, out)
	}
	if out, err := list(other, "/etc/ftagent/host.pem", "/etc/ftagent/host.key"); err == nil {
		errorf(t, "%s is served the replica, too: %s", other, out)
	}
}

// replicaPort returns the port on which the replica of web exports its images.
func replicaPort(t *testing.T, at string) string {
	t.Helper()
	return strings.TrimSpace(lab(t, "exec", at, "sh", "-c", `ss -Hltnp | grep "pid=$(cat /run/libvirt/qemu/web.pid)," | sed 's/.*:\([0-9]*\) .*:.*/\1/'`))
}

// failsOver starts the guest from its replica, after its host was lost. last is what the guest had reported.
func (p *protectedGuest) failsOver(t *testing.T, at ft.HostID, last sight) {
	t.Helper()
	began := time.Now()
	eventually(t, 2*time.Minute, "the failover", func() error {
		_, errs, code := ftctl(t, p.at, "failover", "web")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	allowed := time.Since(began)
	p.has(t, at, last)
	serves(t)
	t.Logf("power failure -> failover is allowed %v, -> the guest serves %v", allowed.Round(100*time.Millisecond), time.Since(began).Round(100*time.Millisecond))
	p.is(t, at, "a primary")
}

// takenOver causes a fault on the guest's host, and waits until the leader has started the guest from its replica and given it
// a new one. It returns where the guest is then.
func (p *protectedGuest) takenOver(t *testing.T, w *prober, fault ...string) ft.HostID {
	t.Helper()
	lost, to := p.line(t, "web").Primary.Host, p.mirrored(t, "")
	w.goesOn(t)
	last, began := lastState(w), time.Now()
	lab(t, fault...)
	eventually(t, 3*time.Minute, "the guest on "+string(to), func() error {
		if is := strings.TrimSpace(lab(t, "virsh", string(to), "domstate", "web")); is != "running" {
			return errors.New(is)
		}
		return nil
	})
	started := time.Since(began)
	p.has(t, to, last)
	serves(t)
	t.Logf("%s -> the guest starts on %s %v, -> it serves %v", strings.Join(fault, " "), to, started.Round(100*time.Millisecond), time.Since(began).Round(100*time.Millisecond))
	is := lab(t, "status")
	if off := regexp.MustCompile(string(lost) + ` +\S+ +\S+ +off `).MatchString(is); off != (fault[0] == "agent") {
		errorf(t, "want only a host without its agent to be reset:\n%s", is)
	}
	lab(t, "hostup", string(lost))
	lab(t, "mend")
	p.settled(t)
	eventually(t, 2*time.Minute, "the old guest ended", func() error {
		if is := strings.TrimSpace(lab(t, "virsh", string(lost), "dumpxml", "web")); strings.Contains(is, `role="primary"`) {
			return errors.New("it is still the primary there")
		}
		return nil
	})
	p.mirrored(t, "")
	return to
}

// switches moves the running guest to the host of its replica. The disks that it leaves behind become its replica.
func (p *protectedGuest) switches(t *testing.T, w *prober, to ft.HostID) {
	t.Helper()
	from := p.line(t, "web").Primary.Host
	began := time.Now()
	p.ftctl(t, "switch", "web", "--yes")
	took := time.Since(began)
	w.goesOn(t) // a silence is known only when it has ended
	t.Logf("the guest goes from %s to %s: %v; longest silence %d ms, by UDP %d ms", from, to, took.Round(10*time.Millisecond),
		silence(w, began), gap(w.seen(), "udp-gap", began).MS)
	p.mirrored(t, from)
	if at := p.line(t, "web").Primary.Host; at != to {
		errorf(t, "it is on %s, want %s", at, to)
	}
	p.alike(t, to, from, "64 MiB")
	w.goesOn(t)
	steady(t, w.seen())
	if now := ownXML(t, to); now != p.own {
		errorf(t, "its definition has changed (-got +want):\n%s", cmp.Diff(now, p.own))
	}
}

func silence(w *prober, since time.Time) int {
	return max(gap(w.seen(), "tcp-gap", since).MS, gap(w.seen(), "udp-gap", since).MS)
}

// mirrored waits until the guest's replica is current, on the given host or, if at is empty, on any.
func (p *protectedGuest) mirrored(t *testing.T, at ft.HostID) ft.HostID {
	t.Helper()
	return p.copied(t, "web", at)
}

// copied does that for any guest.
func (p *protectedGuest) copied(t *testing.T, name string, at ft.HostID) ft.HostID {
	t.Helper()
	var status overview.PairStatus
	eventually(t, 2*time.Minute, "a current replica of "+name, func() error {
		status = p.line(t, name)
		if status.Status != ft.PairCompliant || status.Mechanism != ft.MechanismMirror || len(status.Secondaries) == 0 || at != "" && status.FirstSecondary().Host != at ||
			status.Protection == nil || status.Protection.State != ft.ProtectionProtected {
			return fmt.Errorf("%+v %+v", status, status.Protection)
		}
		return nil
	})
	return status.FirstSecondary().Host
}

// lastState returns the newest state that the guest has reported.
func lastState(w *prober) (last sight) {
	for _, s := range w.seen() {
		if s.Event == "state" {
			last = s
		}
	}
	return last
}

// has checks that the replica has the last write that the guest reported. Once a second the guest writes its tick to the
// disk and then increments it.
func (p *protectedGuest) has(t *testing.T, at ft.HostID, last sight) {
	t.Helper()
	hasTick(t, at, "/var/lib/libvirt/images/web.qcow2", last)
}

// hasTick does that for an image.
func hasTick(t *testing.T, at ft.HostID, image string, last sight) {
	t.Helper()
	tick := last.Tick - 1
	out := lab(t, "exec", string(at), "qemu-io", "-r", "-U", "-f", "qcow2", "-c", fmt.Sprintf("read -v %d 64", tick%4096*4096), image)
	var text strings.Builder
	for _, line := range strings.Split(out, "\n") { // 00010000:  74 69 ...  tick.17.boot.5657
		if fields := strings.SplitN(line, "  ", 3); len(fields) == 3 {
			text.WriteString(strings.TrimSpace(fields[2]))
		}
	}
	if want := fmt.Sprintf("tick.%d.boot.%s", tick, last.Boot); !strings.Contains(text.String(), want) {
		errorf(t, "%s has %q, want %s:\n%s", image, text.String(), want, out)
	}
}

// The guest's host is cut off but keeps running. The guest stops there before it is started from the replica, and is ended
// there when the host is back: two never serve at the same time.
//
//test:long
//test:long-debian13
func TestMirrorAcrossACut(t *testing.T) {
	confirmFailovers(t)
	p := newProtectedGuest(t, "host-b", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	w := probe(t)
	last := lastState(w)
	lab(t, "link", "host-b", "down")
	cut := time.Now()
	eventually(t, 2*time.Minute, "the failover", func() error {
		_, errs, code := ftctl(t, p.at, "failover", "web")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	was := ticksOn(t, "host-b") // the console, because QEMU's monitor blocks on the replica while the guest is stopped
	t.Logf("cut off -> failover is allowed %v", time.Since(cut).Round(100*time.Millisecond))
	p.has(t, "host-c", last)
	serves(t)
	if now := ticksOn(t, "host-b"); now != was {
		errorf(t, "the guest runs on host-b, too: %d ticks, and %d when the failover was allowed", now, was)
	}
	lab(t, "link", "host-b", "up")
	eventually(t, 4*time.Minute, "the old guest ended", func() error { return gone("host-b") })
	p.mirrored(t, "")
	if at := p.line(t, "web").Primary.Host; at != "host-c" {
		errorf(t, "it runs on %s, want host-c", at)
	}
}

// The guest's host is cut off, and a snapshot waits for a held write, so QEMU takes no further command. The guest cannot be paused when its
// lease ends, and is taken off the network instead. It serves again when the host is back.
//
//test:long
//test:long-debian13
func TestABlockedGuestAcrossACut(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	w := probe(t)
	tap := strings.Fields(lab(t, "virsh", "host-b", "-q", "domiflist", "web"))[0]
	tapIsUp := func(want bool) func() error {
		return func() error {
			if up := lab(t, "exec", "host-b", "ip", "-oneline", "link", "show", "up", "dev", tap); (up != "") != want {
				return fmt.Errorf("ip link show up: %q", up)
			}
			return nil
		}
	}
	lab(t, "link", "host-b", "down")
	cut := time.Now()
	time.Sleep(1500 * time.Millisecond) // the guest writes once a second
	snapshot := make(chan error, 1)
	go func() {
		snapshot <- labErr("virsh", "host-b", "snapshot-create-as", "web", "night", "--disk-only", "--no-metadata",
			"--diskspec", "vda,file=/var/lib/libvirt/images/web.night", "--diskspec", "sdb,snapshot=no")
	}()
	eventually(t, 30*time.Second, tap+" down", tapIsUp(false))
	t.Logf("cut off -> the guest is off the network %v", time.Since(cut).Round(100*time.Millisecond))

	lab(t, "link", "host-b", "up")
	eventually(t, 2*time.Minute, tap+" up", tapIsUp(true))
	if err := <-snapshot; err != nil {
		t.Error(err)
	}
	w.goesOn(t)
	p.mirrored(t, "host-c")
	w.goesOn(t)
}

// A host loses its power. Its fence device confirms that, and the guest starts from its replica: by the leader alone, or by an
// operator's commands.
//
//test:long
func TestMirrorAfterAFence(t *testing.T) {
	for _, by := range []string{"leader", "operator"} {
		t.Run(by, func(t *testing.T) {
			p := newProtectedGuest(t, "host-f", false)
			withStrip(t, by == "leader")
			p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--require-watchdog", "--yes") // or it would not wait for the device
			p.mirrored(t, "host-c")
			last := lastState(probe(t))
			lab(t, "crash", "host-f")
			began := time.Now()
			accepted := func(args ...string) func() error {
				return func() error {
					if _, errs, code := ftctl(t, p.at, args...); code != 0 {
						return errors.New(errs)
					}
					return nil
				}
			}
			if by == "operator" {
				eventually(t, time.Minute, "host-f off", accepted("fence", "host-f", "--yes"))
			}
			eventually(t, time.Minute, "host-f known to be off", func() error {
				s, err := status(t, p.at)
				if err == nil && (s.Controls == nil || s.Controls.Fence("host-f") == nil) {
					err = fmt.Errorf("%+v", s.Controls)
				}
				return err
			})
			off := time.Now()
			if by == "operator" {
				eventually(t, time.Minute, "the failover", accepted("failover", "web"))
			}
			eventually(t, time.Minute, "the guest started", func() error {
				if is := strings.TrimSpace(lab(t, "virsh", "host-c", "domstate", "web")); is != "running" {
					return errors.New(is)
				}
				return nil
			})
			t.Logf("power failure -> host-f is known to be off %v, -> the guest starts %v later", off.Sub(began).Round(100*time.Millisecond), time.Since(off).Round(100*time.Millisecond))
			p.has(t, "host-c", last)
			serves(t)
			p.is(t, "host-c", "a primary")
		})
	}
}

// ticksOn counts the ticks that the guest has printed on a host's console.
func ticksOn(t *testing.T, h ft.HostID) int {
	t.Helper()
	return strings.Count(lab(t, "exec", string(h), "cat", "/var/log/libvirt/qemu/web.console"), "tick ")
}

// gone returns nil if the guest's process on a host has ended.
func gone(h ft.HostID) error {
	if labErr("exec", string(h), "sh", "-c", "kill -0 $(cat /run/libvirt/qemu/web.pid)") == nil {
		return errors.New("it is there")
	}
	return nil
}
