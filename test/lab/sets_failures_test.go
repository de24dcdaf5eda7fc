//go:build lab

package lab

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A powerFailure hits the guest's host, and may hit that of a replica. It returns the latter, or "".
type powerFailure func(*testing.T, *row) ft.HostID

// A guest with two replicas loses its host and a replica's, wherever the leader is. Nobody types anything. It boots from the other
// replica with every acknowledged write, never runs twice, and gets both replicas back when the power returns.
//
//test:long
func TestTwoHostsOfAGuestFail(t *testing.T) {
	w := withFiveVoters(t)
	for _, c := range []struct {
		name    string
		fail    powerFailure
		leaders []string
	}{
		{name: "one host", fail: onlyItsHost, leaders: []string{"none", "guest"}},
		{name: "same instant", fail: sameInstant, leaders: []string{"guest", "surviving"}},
		{name: "guest first", fail: guestFirst, leaders: []string{"dying", "none"}},
		{name: "replica first", fail: replicaFirst, leaders: []string{"guest", "dying"}},
		{name: "during the start", fail: duringTheStart, leaders: []string{"dying", "surviving"}},
	} {
		for _, role := range c.leaders {
			passed := t.Run(c.name+",leader "+role, func(t *testing.T) {
				for range 8 { // a failover may choose the other replica, which swaps the roles
					dying := w.replicas[0]
					lead(t, map[string]ft.HostID{"guest": w.host, "dying": dying, "surviving": w.replicas[1], "none": "host-a"}[role])
					if lost := w.survives(t, c.fail); lost == "" || lost == dying {
						return
					}
				}
				t.Error("the leader never had that role")
			})
			if !passed {
				return
			}
		}
	}
}

// withFiveVoters starts a guest with two replicas in a cluster of five hosts. Two of these take no guests. At first only three vote,
// which protect and drill must point out.
func withFiveVoters(t *testing.T) *soakGuest {
	t.Helper()
	onlyHosts(t, 5, "")
	t.Setenv("FTLAB_VOTERS", "host-a,host-b,host-c")
	t.Cleanup(func() { tell(t) })
	for _, h := range hosts {
		lab(t, "exec", string(h), "sh", "-ec", `mkdir -p "${0%/*}"; echo "$1" >"$0"; chmod +x "$0"`, "/etc/libvirt/hooks/qemu", holdingHook)
		lab(t, "daemon", string(h), "restart")
	}
	w := startWriter(t, "web", "host-b")
	w.watch(t)
	lab(t, "agent", "all", "start")
	settled(t, "host-a")
	must(t, "cordon", "host-a")
	must(t, "cordon", "host-e")
	const risk = "if both host-b and host-c fail, because 2 of 3 voters would be lost"
	wantSaid(t, 0, risk, "protect", w.name, "--replicas", "2", "--yes")
	drill := func() string {
		out, _, _ := ftctl(t, "host-a", "drill", "--all") // its exit code is about the hosts that take no guests
		return strings.Join(strings.Fields(out), " ")
	}
	if out := drill(); !strings.Contains(out, risk) {
		errorf(t, "drill does not say %q: %s", risk, out)
	}
	must(t, "voters", "add", "host-d", "host-e")
	eventually(t, time.Minute, "a drill without a word about voters", func() error {
		if out := drill(); out == "" || strings.Contains(out, "VOTERS") {
			return errors.New(out)
		}
		return nil
	})
	w.must(t)("protected", w.inSync(0))
	return w
}

// survives takes the guest through a failure, and restores the power. It returns the host of the replica that was lost.
func (w *soakGuest) survives(t *testing.T, fail powerFailure) ft.HostID {
	must := w.must(t)
	must("the replicas know their recent writes", w.knowRecentWrites())
	w.writesOn(t, w.host)
	from, a, b := w.host, w.replicas[0], w.replicas[1]
	before := map[ft.HostID]resyncCount{a: resyncsOn(t, a), b: resyncsOn(t, b)}
	began := time.Now()
	lost := fail(t, w.row)
	eventually(t, time.Minute, "the guest on another host", func() error {
		for _, w.host = range w.replicas {
			if state, _ := w.virsh("domstate", w.name); state == "running" { // a host that is off has none
				return nil
			}
		}
		return errors.New("it does not run")
	})
	t.Logf("%s loses power -> the guest runs on %s: %v", from, w.host, time.Since(began).Round(100*time.Millisecond))
	if lost == "" {
		w.catchesUp(t, w.besides(w.host), before[w.host])
		must("verify", typed("verify", w.name))
	}
	w.writesOn(t, w.host)
	powerOn(t, from, a, b)
	began = time.Now()
	must("both replicas are back", w.inSync(w.generation))
	t.Logf("the power is back -> two replicas: %v", time.Since(began).Round(100*time.Millisecond))
	w.writesOn(t, w.host)
	return lost
}

// besides returns the host of the guest's other replica.
func (r *row) besides(h ft.HostID) ft.HostID { return r.replicas[1-slices.Index(r.replicas, h)] }

func onlyItsHost(t *testing.T, r *row) ft.HostID {
	lab(t, "crash", string(r.host))
	return ""
}

func sameInstant(t *testing.T, r *row) ft.HostID {
	lab(t, "crash", string(r.host), string(r.replicas[0]))
	return r.replicas[0]
}

func guestFirst(t *testing.T, r *row) ft.HostID {
	twoSecondsApart(t, r.host, r.replicas[0])
	return r.replicas[0]
}

func replicaFirst(t *testing.T, r *row) ft.HostID {
	twoSecondsApart(t, r.replicas[0], r.host)
	return r.replicas[0]
}

func twoSecondsApart(t *testing.T, first, second ft.HostID) {
	due := time.After(2 * time.Second)
	lab(t, "crash", string(first))
	<-due
	lab(t, "crash", string(second))
}

// holdingHook keeps libvirt from completing the start of a QEMU that runs, if the file holdStart exists. It then removes that.
const (
	holdStart   = "/var/lib/hold-start"
	holdingHook = "#!/bin/sh\n" + `if [ "$2" = started ] && rm ` + holdStart + "; then sleep 60; fi"
)

func duringTheStart(t *testing.T, r *row) (chosen ft.HostID) {
	for _, h := range r.replicas {
		lab(t, "exec", string(h), "touch", holdStart)
	}
	lab(t, "crash", string(r.host))
	eventually(t, time.Minute, "the guest's start", func() error {
		for _, chosen = range r.replicas {
			if _, err := os.Stat(outside(chosen, holdStart)); err != nil {
				return os.Remove(outside(r.besides(chosen), holdStart))
			}
		}
		return errors.New("it has not begun")
	})
	lab(t, "crash", string(chosen))
	return chosen
}
