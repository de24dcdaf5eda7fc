//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A COLO pair and a replicated pair each have both instances in one rack. A rebalance moves both secondaries, and drains move
// them on; clients notice nothing. Then the host of the COLO pair's primary crashes. The secondary takes over with the same
// boot, ticks, disk and TCP connection, and is protected again on a third host. When the pair ends, the guest has the
// definition that its user gave it.
//
//test:debian13
//test:backports
//test:story
func TestCOLOMovesAndFailsOver(t *testing.T) {
	confirmFailovers(t)
	p, _ := coloStory(t, 3)
	p.comesBack(t, "host-b")
	p.unprotect(t)
	documented(t, "COLO pairs")
}

// The same with twenty moves. Then the crashed host comes back, the pair goes through a failover drill, and ends.
//
//test:long
func TestCOLOTwentyMoves(t *testing.T) {
	confirmFailovers(t)
	p, w := coloStory(t, 20)
	t.Run("the old primary's host comes back", func(t *testing.T) { p.comesBack(t, "host-b") })
	t.Run("drill", func(t *testing.T) { p.drill(t, w) })
	t.Run("unprotect", func(t *testing.T) { p.unprotect(t) })
	steady(t, w.stop())
}

func coloStory(t *testing.T, moves int) (*protectedGuest, *prober) {
	p := newProtectedGuest(t, "host-b", false)
	beside(t, "host-a", "host-c")
	w := probe(t)
	began, paused := time.Now(), pausesOf(t, "host-b", "web")
	p.protect(t, "host-c")
	all := paused()
	t.Logf("the guest becomes a pair as it runs: longest pause %v, longest silence %d ms; all pauses: %v",
		slices.Max(all), max(gap(w.seen(), "tcp-gap", began).MS, gap(w.seen(), "udp-gap", began).MS), all)
	w.goesOn(t)
	if now := ownXML(t, "host-b"); now != p.own {
		t.Errorf("its definition has changed (-got +want):\n%s", cmp.Diff(now, p.own))
	}
	var alone, pauses, took []time.Duration
	for n := range moves {
		began := time.Now()
		if n == 0 {
			p.oneRack(t)
		} else {
			p.drain(t)
		}
		took = append(took, time.Since(began))
		status := p.protected(t)
		m := moveOf(t, "web")
		pause := max(gap(w.seen(), "tcp-gap", began).MS, gap(w.seen(), "udp-gap", began).MS)
		t.Logf("move %d, to %s: unprotected for %d ms, longest silence %d ms, the whole plan %v", n+1, status.FirstSecondary().Host, m.UnprotectedMS, pause, took[n].Round(100*time.Millisecond))
		if m.Phase != ft.MoveDone || m.UnprotectedMS <= 0 {
			t.Errorf("%+v", m)
		}
		alone, pauses = append(alone, time.Duration(m.UnprotectedMS)*time.Millisecond), append(pauses, time.Duration(pause)*time.Millisecond)
	}
	w.goesOn(t)
	t.Logf("medians of %d moves: unprotected %v, longest silence %v, plan %v", moves, median(alone), median(pauses), median(took).Round(10*time.Millisecond))
	p.failover(t, w)
	steady(t, w.seen())
	lab(t, "verify", "rep-p", "rep-s")
	return p, w
}

func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// beside starts a replicated pair next to the COLO pair, and waits until both guests have booted.
func beside(t *testing.T, primary, secondary ft.HostID) {
	t.Helper()
	guests := []struct {
		at         ft.HostID
		name, role string
	}{{primary, "rep-p", "primary"}, {secondary, "rep-s", "secondary"}}
	for _, h := range guests {
		define(t, h.at, h.name, "--memory", "96", "--pair", "rep", "--role", h.role)
	}
	for _, h := range guests {
		if !boots(t, h.at, h.name) {
			// An emulated guest sometimes hangs before its kernel prints anything.
			t.Logf("%s on %s does not boot, and is reset:\n%s", h.name, h.at, lab(t, "virsh", string(h.at), "qemu-monitor-command", h.name, "--hmp", "info registers"))
			lab(t, "virsh", string(h.at), "reset", h.name)
			if !boots(t, h.at, h.name) {
				t.Fatalf("%s on %s does not boot", h.name, h.at)
			}
		}
	}
}

// boots waits a minute for the first tick of a guest.
func boots(t *testing.T, at ft.HostID, name string) bool {
	t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(100 * time.Millisecond) {
		if labErr("exec", string(at), "grep", "-qa", "tick 0 ", "/var/log/libvirt/qemu/"+name+".console") == nil {
			return true
		}
	}
	return false
}

// oneRack relabels the secondaries' host into the primaries' rack, and has a rebalance repair that.
func (p *protectedGuest) oneRack(t *testing.T) {
	t.Helper()
	rack := func(name string) {
		lab(t, "exec", "host-c", "sed", "-i", `s/^rack = .*/rack = "`+name+`"/`, "/etc/ftagent/ftagent.toml")
		lab(t, "exec", "host-c", "sh", "-c", "kill -HUP $(cat /run/ftagent.pid)")
	}
	rack("fd1")
	t.Cleanup(func() { rack("fd2") })
	eventually(t, 2*time.Minute, "two pairs in one rack", func() error {
		s, err := status(t, p.at)
		if err == nil && (s.Summary.NonCompliant != 2 || !s.Settled) {
			err = fmt.Errorf("%+v", s.Summary)
		}
		return err
	})
	p.ftctl(t, "rebalance", "--yes")
	p.bothMoved(t, "host-c", "host-c")
	rack("fd2")
	p.settled(t)
}

// drain moves the secondaries of both pairs off their hosts.
func (p *protectedGuest) drain(t *testing.T) {
	t.Helper()
	web, rep := p.line(t, "web"), p.line(t, "rep")
	from := []string{"rebalance", "--yes", "--drain", string(web.FirstSecondary().Host), "--drain", string(rep.FirstSecondary().Host)}
	p.ftctl(t, from...)
	p.bothMoved(t, web.FirstSecondary().Host, rep.FirstSecondary().Host)
}

// bothMoved checks that both secondaries have left their hosts, and that both pairs are compliant.
func (p *protectedGuest) bothMoved(t *testing.T, web, rep ft.HostID) {
	t.Helper()
	for pair, from := range map[string]ft.HostID{"web": web, "rep": rep} {
		if l := p.line(t, pair); l.Status != ft.PairCompliant || l.FirstSecondary().Host == from {
			t.Fatalf("%s was to leave %s: %+v", pair, from, l)
		}
	}
}

// failover crashes the primary's host, and fails over to the secondary.
func (p *protectedGuest) failover(t *testing.T, w *prober) {
	t.Helper()
	p.crashed(t, w, p.protected(t))
}

// crashed does that without asking QEMU first.
func (p *protectedGuest) crashed(t *testing.T, w *prober, was overview.PairStatus) {
	t.Helper()
	lab(t, "crash", string(was.Primary.Host))
	crashed := time.Now()
	asked := crashed
	eventually(t, 2*time.Minute, "the failover", func() error {
		asked = time.Now()
		_, errs, code := ftctl(t, p.at, "failover", "web")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	ended := time.Now()
	answered := w.answered(t, asked)
	t.Logf("crash -> failover is allowed %v; asked -> first answer %v, -> ftctl's last line %v",
		asked.Sub(crashed).Round(100*time.Millisecond), answered.Sub(asked).Round(10*time.Millisecond), ended.Sub(asked).Round(10*time.Millisecond))
	p.is(t, was.FirstSecondary().Host, "a primary")
	began := time.Now()
	p.ftctl(t, "protect", "web", "--yes")
	took := time.Since(began)
	now := p.protected(t)
	t.Logf("protected again on %s after %v", now.FirstSecondary().Host, took.Round(10*time.Millisecond))
	if now.Primary.Host != was.FirstSecondary().Host || now.FirstSecondary().Host == was.Primary.Host || now.FirstSecondary().FaultDomain == now.Primary.FaultDomain {
		t.Errorf("after the failover: %+v, %+v: want a third host, in another rack", now.Primary, now.FirstSecondary())
	}
	w.goesOn(t)
}

// is waits until the persistent definition of the guest on a host is the one of a primary.
func (p *protectedGuest) is(t *testing.T, at ft.HostID, what string) {
	t.Helper()
	eventually(t, 2*time.Minute, "the definition of "+what, func() error {
		xml := lab(t, "virsh", string(at), "dumpxml", "web", "--inactive")
		if strings.Contains(xml, "-incoming") || strings.Contains(xml, "br-colo") || !strings.Contains(xml, `role="primary"`) {
			return errors.New(xml)
		}
		return nil
	})
}

// comesBack starts a crashed host again, and checks that the old primary there is no longer one.
func (p *protectedGuest) comesBack(t *testing.T, h ft.HostID) {
	lab(t, "hostup", string(h))
	lab(t, "agent", string(h), "start")
	p.settled(t)
	eventually(t, 2*time.Minute, "the old primary over", func() error {
		if xml := lab(t, "virsh", string(h), "dumpxml", "web", "--inactive"); strings.Contains(xml, `role="primary"`) {
			return errors.New("its metadata say that it is the primary")
		}
		return nil
	})
	p.protected(t)
}

// drill runs a failover drill of the pair.
func (p *protectedGuest) drill(t *testing.T, w *prober) {
	p.settled(t)
	was := p.protected(t)
	began := time.Now()
	t.Logf("\n%s", p.ftctl(t, "switch", "web", "--yes"))
	took := time.Since(began)
	now := p.protected(t)
	all := w.seen()
	t.Logf("drill: %v; longest silence: TCP %d ms, UDP %d ms", took.Round(10*time.Millisecond), gap(all, "tcp-gap", began).MS, gap(all, "udp-gap", began).MS)
	if now.Primary.Host != was.FirstSecondary().Host || now.FirstSecondary().FaultDomain == now.Primary.FaultDomain {
		t.Errorf("after the drill: %+v, %+v", now.Primary, now.FirstSecondary())
	}
	w.goesOn(t)
}

// unprotect ends the pair: the guest keeps running, and nothing else of the pair is left.
func (p *protectedGuest) unprotect(t *testing.T) {
	was := p.protected(t)
	p.ftctl(t, "unprotect", "web", "--yes")
	eventually(t, 2*time.Minute, "no pair", func() error {
		s, err := status(t, p.at)
		for _, l := range s.Pairs {
			if l.Name == "web" {
				err = fmt.Errorf("%+v", l)
			}
		}
		return err
	})
	for _, h := range hosts {
		defined := strings.Contains(lab(t, "virsh", string(h), "list", "--all", "--name"), "web")
		images := strings.TrimSpace(lab(t, "exec", string(h), "sh", "-c", "ls /var/lib/libvirt/images"))
		if h == was.FirstSecondary().Host && (defined || strings.Contains(images, "web")) || strings.Contains(images, "web.qcow2.") {
			t.Errorf("%s: still there: %v, %s", h, defined, images)
		}
		eventually(t, time.Minute, "no bridge for secondaries on "+string(h), func() error {
			if labErr("exec", string(h), "test", "-e", "/sys/class/net/"+ft.COLOBridge) == nil {
				return errors.New("it is still there")
			}
			return nil
		})
	}
	if out := lab(t, "exec", string(was.Primary.Host), "qemu-io", "-r", "-U", "-f", "raw", "-c", "read -P 9 0 8M", dataImage); strings.Contains(out, "failed") {
		t.Errorf("its second disk has changed: %s", out)
	}
	if now := ownXML(t, was.Primary.Host); now != p.own {
		t.Errorf("its definition has changed (-got +want):\n%s", cmp.Diff(now, p.own))
	}
	wantAt(t, guestHosts{"web": was.Primary.Host})
}

// A secondary whose QEMU hangs blocks its primary at the next checkpoint. The primary continues alone within the
// configured time, and is protected again.
//
//test:long
func TestCOLOSecondaryHangs(t *testing.T) {
	withoutRestoring(t)
	p := newProtectedGuest(t, "host-b", false)
	p.protect(t, "host-c")
	w := probe(t)
	hung := "kill -STOP $(cat /run/libvirt/qemu/web.pid)"
	lab(t, "exec", "host-c", "sh", "-c", hung)
	began := time.Now()
	p.alone(t)
	w.goesOn(t)
	t.Logf("alone after %v at the most; longest silence %d ms", time.Since(began), gap(w.seen(), "udp-gap", began).MS)
	lab(t, "exec", "host-c", "sh", "-c", strings.Replace(hung, "STOP", "CONT", 1))
	p.ftctl(t, "protect", "web", "--yes")
	p.protected(t)
	w.goesOn(t)
	steady(t, w.stop())
}

// A guest that reboots loses its secondary, whose NIC the rebooted guest's driver has not set up. With a new secondary,
// it survives the loss of its host with a working network.
//
//test:long
func TestCOLOGuestReboots(t *testing.T) {
	confirmFailovers(t)
	withoutRestoring(t)
	p := newProtectedGuest(t, "host-b", false)
	p.protect(t, "host-c")
	lab(t, "virsh", "host-b", "reset", "web")
	began := time.Now()
	p.alone(t)
	serves(t)
	t.Logf("alone, and serves, %v after it was reset", time.Since(began).Round(100*time.Millisecond))
	p.ftctl(t, "protect", "web", "--yes")
	p.protected(t)

	lab(t, "virsh", "host-b", "shutdown", "web")
	eventually(t, 2*time.Minute, "the guest shut off", func() error {
		if state := strings.TrimSpace(lab(t, "virsh", "host-b", "domstate", "web")); state != "shut off" {
			return errors.New(state)
		}
		return nil
	})
	lab(t, "virsh", "host-b", "start", "web")
	p.alone(t)
	serves(t)
	p.ftctl(t, "protect", "web", "--yes")
	p.protected(t)
	w := probe(t)
	p.failover(t, w)
	steady(t, w.stop())
}

// alone waits until the primary runs without its secondary.
func (p *protectedGuest) alone(t *testing.T) {
	t.Helper()
	eventually(t, 2*time.Minute, "the primary alone", func() error {
		if l := p.line(t, "web"); l.Status != ft.PairUnprotected || l.Protection.State != ft.ProtectionUnprotected {
			return fmt.Errorf("%+v %+v", l, l.Protection)
		}
		return nil
	})
}

// line returns the line of a pair in ftctl status.
func (p *protectedGuest) line(t *testing.T, pair string) (entry overview.PairStatus) {
	t.Helper()
	eventually(t, 2*time.Minute, "a status with "+pair, func() error {
		s, err := status(t, p.at)
		if err != nil {
			return err
		}
		for _, l := range s.Pairs {
			if l.Name == pair && l.Primary != nil {
				entry = l
				return nil
			}
		}
		return fmt.Errorf("none in %+v", s.Pairs)
	})
	return entry
}

// qemu is what QEMU reports about an instance: whether its guest runs, and its role in COLO.
type qemu struct {
	Running bool
	Status  string
	Mode    string
}

// instances asks every QEMU process of the guest.
func instances(t *testing.T) map[ft.HostID]qemu {
	t.Helper()
	all := map[ft.HostID]qemu{}
	for _, h := range hosts {
		if labErr("exec", string(h), "sh", "-c", "kill -0 $(cat /run/libvirt/qemu/web.pid)") != nil {
			continue
		}
		var q qemu
		for _, command := range []string{"query-status", "query-colo-status"} {
			out := lab(t, "virsh", string(h), "qemu-monitor-command", "web", `{"execute":"`+command+`"}`)
			var answer struct {
				Return struct {
					Running      bool
					Status, Mode string
				}
			}
			if err := json.Unmarshal([]byte(out), &answer); err != nil {
				t.Fatalf("%s: %s: %v", h, out, err)
			}
			r := answer.Return
			q.Running, q.Status, q.Mode = q.Running || r.Running, q.Status+r.Status, q.Mode+r.Mode
		}
		all[h] = q
	}
	return all
}
