//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// A soakEvent happens to a guest, or to one of its hosts. It ends with what its cause would do, such as that the power is back, and
// repairs nothing else.
type soakEvent struct {
	name string
	do   func(*soak, *soakGuest)
}

var soakEvents = []soakEvent{
	{"guest's host loses power", func(s *soak, w *soakGuest) { s.away(w.host, "crash") }},
	{"replica's host loses power", func(s *soak, w *soakGuest) { s.away(w.replica, "crash") }},
	{"guest's host shuts down", func(s *soak, w *soakGuest) { s.away(w.host, "shutdown") }},
	{"replica's host shuts down", func(s *soak, w *soakGuest) { s.away(w.replica, "shutdown") }},
	{"all hosts lose power", func(s *soak, _ *soakGuest) { s.allAway("crash") }},
	{"all hosts shut down", func(s *soak, _ *soakGuest) { s.allAway("shutdown") }},
	{"guest's host is cut off", func(s *soak, w *soakGuest) { s.cut(w.host) }},
	{"replica's host is cut off", func(s *soak, w *soakGuest) { s.cut(w.replica) }},
	{"relay is killed", func(s *soak, w *soakGuest) { lab(s.t, "relay", string(w.host), "kill") }},
	{"guest's agent is killed", func(s *soak, w *soakGuest) { s.killAgent(w.host) }},
	{"replica's agent is killed", func(s *soak, w *soakGuest) { s.killAgent(w.replica) }},
	{"guest's QEMU is killed", func(s *soak, w *soakGuest) { s.killQEMU(w.host, w) }},
	{"replica's QEMU is killed", func(s *soak, w *soakGuest) { s.killQEMU(w.replica, w) }},
	{"owner shuts down and starts", ownerRestarts},
	{"trim", trims},
	{"guest's own disk fails", ownDiskFails},
	{"verify", func(s *soak, w *soakGuest) { s.must("verify "+w.name, typed("verify", w.name)) }}, // it fails if anything differs
	{"test boot", func(s *soak, w *soakGuest) {
		s.must("test boot of "+w.name, typed("test-boot", w.name, "--wait", "3s", "--dir", s.t.TempDir()))
	}},
	{"switch", func(s *soak, w *soakGuest) { s.must("switch "+w.name, typed("switch", w.name, "--yes")) }},
}

// lasts lets a fault last for a random time: mostly a short one, and at times longer than protect.rebuild_after.
func (s *soak) lasts() {
	d := time.Duration(1+s.rng.IntN(12)) * time.Second
	if s.rng.IntN(4) == 0 {
		d += soakRebuildAfter + 10*time.Second
	}
	s.logf("    for %v", d)
	<-time.After(d)
}

// away ends a host by a command of the lab, and starts it again.
func (s *soak) away(h ft.HostID, how string) {
	lab(s.t, how, string(h))
	s.lasts()
	powerOn(s.t, h)
}

// allAway does that with all hosts at once. They come back in any order.
func (s *soak) allAway(how string) {
	ended := make(chan error)
	for _, h := range hosts {
		go func() { ended <- labErr(how, string(h)) }()
	}
	var err error
	for range hosts {
		err = errors.Join(err, <-ended)
	}
	s.must(how, err)
	for _, i := range s.rng.Perm(len(hosts)) {
		powerOn(s.t, hosts[i])
	}
}

func (s *soak) cut(h ft.HostID) {
	lab(s.t, "link", string(h), "down")
	s.lasts()
	lab(s.t, "link", string(h), "up")
}

func (s *soak) killAgent(h ft.HostID) {
	lab(s.t, "agent", string(h), "kill")
	s.lasts()
	lab(s.t, "agent", string(h), "start")
}

func (s *soak) killQEMU(h ft.HostID, w *soakGuest) {
	lab(s.t, "exec", string(h), "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/"+w.name+".pid)")
}

func ownerRestarts(s *soak, w *soakGuest) {
	s.must("shut down "+w.name, soon(func() error {
		state, err := w.virsh("domstate", w.name)
		if err == nil && state != "shut off" {
			err = errors.Join(errors.New(state), w.do([]string{"shutdown", w.name}))
		}
		return err
	}))
	<-time.After(time.Duration(s.rng.IntN(5)) * time.Second)
	s.must("start "+w.name, w.do([]string{"start", w.name}))
}

// trims fills the last two MiB of the disk, which the guest does not use, and discards a part. The BIOS has no request for that.
func trims(s *soak, w *soakGuest) {
	full := extent{6 * mib, 2 * mib, byte(1 + s.rng.IntN(255))}
	hole := extent{at: full.at + s.rng.IntN(mib/sector)*sector, length: mib}
	out, err := w.qemuIO(w.disks[0], "write "+full.String(), fmt.Sprintf("discard %d %d", hole.at, hole.length))
	if err == nil && (!strings.Contains(out, full.done("wrote")) || !strings.Contains(out, hole.done("discard"))) {
		err = errors.New(out)
	}
	s.must("trim "+w.name, err)
}

func ownDiskFails(s *soak, w *soakGuest) {
	s.must("the disks of "+w.name+" fail", w.failDisks())
	s.must(w.name+" leaves its disk", soon(func() error {
		l, err := w.pair()
		if err == nil && l.Primary.Host == w.host {
			err = fmt.Errorf("it is still on %s: %+v", w.host, *l.Protection)
		}
		return err
	}))
}
