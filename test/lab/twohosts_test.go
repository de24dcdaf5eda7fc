//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// onlyHosts replaces the lab by one of n hosts, which all vote and are each in a rack of their own.
func onlyHosts(t testing.TB, n int, witness ft.HostID) {
	t.Helper()
	all := hosts
	t.Cleanup(func() { // runs last, without the settings below
		hosts = all
		lab(t, "down")
		lab(t, "up")
	})
	hosts = all[:n]
	t.Setenv("FTLAB_VOTERS", strings.Join([]string{"host-a", "host-b", "host-c", "host-d", "host-e"}[:n], ","))
	t.Setenv("FTLAB_WITNESS", string(witness))
	t.Setenv("FTLAB_PER_RACK", "1")
	t.Setenv("FTLAB_FAILOVER", "auto")
	lab(t, "down")
	lab(t, "up", strconv.Itoa(n))
}

// withHosts is onlyHosts with a third host as a witness. The guest web runs on host-a, with its replica on host-b.
func withHosts(t *testing.T, n int) *protectedGuest {
	t.Helper()
	onlyHosts(t, n, "host-c")
	p := newProtectedGuest(t, "host-a", false)
	settled(t, p.at)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-b", "--yes")
	p.mirrored(t, "host-b")
	return p
}

// returns switches a host on, and waits until all hosts vote and the guest has its replica again.
func (p *protectedGuest) returns(t *testing.T, h ft.HostID) {
	t.Helper()
	lab(t, "hostup", string(h))
	lab(t, "agent", string(h), "start")
	eventually(t, 2*time.Minute, "all hosts vote", func() error {
		out, errs, _ := ftctl(t, h, "voters", "-o", "json")
		var v wire.Voters
		if json.Unmarshal([]byte(out), &v) != nil || len(v.Voters) != len(hosts) || slices.ContainsFunc(v.Voters, func(v wire.Voter) bool { return !v.Votes }) {
			return errors.New(out + errs)
		}
		return nil
	})
	settled(t, h)
	p.mirrored(t, "")
}

// startsOn waits until the guest runs on the host of its replica, with its last write.
func (p *protectedGuest) startsOn(t *testing.T, h ft.HostID, last sight) {
	t.Helper()
	p.at = h
	eventually(t, 2*time.Minute, "the guest on "+string(h), func() error {
		if is := strings.TrimSpace(lab(t, "virsh", string(h), "domstate", "web")); is != "running" {
			return errors.New(is)
		}
		return nil
	})
	p.has(t, h, last)
	serves(t)
}

// recoverOn types ftagent recover, as soon as the host has noticed that the other one is lost.
func recoverOn(t *testing.T, h ft.HostID) {
	t.Helper()
	eventually(t, time.Minute, "ftagent recover", func() error {
		err := labErr("exec", string(h), bin("ftagent"), "recover", "--yes")
		if err != nil && !strings.Contains(err.Error(), "not recovered") {
			fatalf(t, "%v", err)
		}
		return err
	})
}

// Any one of two hosts and a witness may lose its power.
//
//test:long
func TestTwoHostsAndAWitness(t *testing.T) {
	p := withHosts(t, 3)
	w := probe(t)
	for _, lost := range []ft.HostID{"host-c", "host-b"} {
		began := time.Now()
		lab(t, "crash", string(lost))
		eventually(t, time.Minute, string(lost)+" dead", func() error {
			s, err := status(t, p.at)
			if !slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == lost && h.State == ft.StateDead }) {
				return errors.Join(err, fmt.Errorf("%+v", s.Hosts))
			}
			return nil
		})
		w.goesOn(t)
		t.Logf("%s loses its power: longest silence %d ms", lost, silence(w, began))
		p.returns(t, lost)
	}
	steady(t, w.seen())

	last := lastState(w)
	lab(t, "crash", "host-a")
	p.startsOn(t, "host-b", last)
	p.returns(t, "host-a")
	p.is(t, "host-b", "a primary")
}

// Two hosts without a witness. The guest does not notice an orderly stop. After a crash of either host, one command on the other
// brings it back, and the host that returns needs none.
//
//test:long
func TestTwoHostsAlone(t *testing.T) {
	p := withHosts(t, 2)
	w := probe(t)
	for _, h := range []string{"host-a", "host-b"} {
		lab(t, "agent", h, "stop")
		for range 6 { // longer than any lease
			w.goesOn(t)
		}
		p.returns(t, ft.HostID(h))
	}

	began := time.Now()
	lab(t, "shutdown", "host-b")
	w.goesOn(t)
	p.alone(t) // host-a leads
	t.Logf("host-b shuts down: longest silence %d ms", silence(w, began))
	p.returns(t, "host-b")

	lab(t, "shutdown", "host-a") // the guest leaves it first
	p.at = "host-b"
	w.goesOn(t)
	p.alone(t)
	p.returns(t, "host-a")
	p.at = "host-a"
	p.switches(t, w, "host-a")

	lab(t, "crash", "host-b")
	recoverOn(t, "host-a")
	w.goesOn(t)
	p.returns(t, "host-b")
	steady(t, w.seen())

	last := lastState(w)
	lab(t, "crash", "host-a")
	recoverOn(t, "host-b")
	p.startsOn(t, "host-b", last)
	p.returns(t, "host-a")
	p.is(t, "host-b", "a primary")
}

// Two hosts with fence devices. The network between them is cut: one switches the other off, and runs the guest.
//
//test:long
func TestTwoHostsWithAFence(t *testing.T) {
	p := withHosts(t, 2)
	withStrip(t, true)
	p.mirrored(t, "host-b")
	p.ftctl(t, "switch", "web", "--yes")
	p.mirrored(t, "host-a")
	last := lastState(probe(t))
	lab(t, "link", "host-b", "down")
	p.startsOn(t, "host-a", last)
	if labErr("exec", "host-b", "true") == nil {
		t.Error("host-b has power")
	}
	p.returns(t, "host-b")
	p.is(t, "host-a", "a primary")
}
