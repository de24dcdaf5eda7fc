//go:build lab

package lab

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// addressFault disturbs the address hook during a move. It must call move, which moves the guest to the host to. kind is
// "switchover", "power cut" or "partition".
type addressFault func(s *routedSite, kind string, to ft.HostID, move func())

func TestTheAddressFollowsTheGuest(t *testing.T) {
	followAddress(t, func(_ *routedSite, _ string, _ ft.HostID, move func()) { move() })
}

//test:long
func TestTheAddressFollowsIfTheAgentIsKilled(t *testing.T) {
	followAddress(t, func(s *routedSite, _ string, to ft.HostID, move func()) {
		shellOn(t, to, ": >/var/log/hang-up-once")
		move()
		s.awaitHang(t, to, "up")
		lab(t, "agent", string(to), "kill")
		lab(t, "agent", string(to), "start")
	})
}

// Before each move, a check hangs on the new host. After the power cut, the first up hangs there too, until its timeout.
//
//test:long
func TestTheAddressFollowsIfTheHookHangs(t *testing.T) {
	followAddress(t, func(s *routedSite, kind string, to ft.HostID, move func()) {
		shellOn(t, to, ": >/var/log/hang-check-once; touch /etc/ftagent/address.d/web") // A changed hook is checked immediately.
		s.awaitHang(t, to, "check")
		if kind != "power cut" {
			move()
			return
		}
		shellOn(t, to, ": >/var/log/hang-up-once")
		move()
		s.awaitHang(t, to, "up")
		eventually(t, time.Minute, "the failover, while the hook hangs", func() error {
			if !strings.Contains(lab(t, "virsh", string(to), "domstate", "web"), "running") {
				return errors.New("the guest is not running")
			}
			return nil
		})
		shellOn(t, to, "mv /etc/ftagent/provider-token /etc/ftagent/provider-token.off") // The alarm must last until it is seen.
		eventually(t, 2*time.Minute, "an alarm about the hook", func() error {
			current, err := status(t, s.at)
			if err == nil && !slices.ContainsFunc(current.Alarms, func(a ft.Alarm) bool { return a.Code == "address" }) {
				err = fmt.Errorf("the alarms are %+v", current.Alarms)
			}
			return err
		})
		shellOn(t, to, "mv /etc/ftagent/provider-token.off /etc/ftagent/provider-token")
	})
}

// followAddress moves a guest on a routed network by a switchover, a power cut and a partition, and checks that its clients reach
// it after each move and after the old host has returned.
func followAddress(t *testing.T, fault addressFault) {
	t.Helper()
	const first = ft.HostID("host-d")
	s := newRoutedSite(t, first)
	s.wantNote(t, true, "protect web --kind mirror --dry-run")
	lab(t, "virsh", string(first), "start", "web")
	s.installLibvirtHook(t)
	s.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-f", "--yes")
	s.wantNote(t, true, "status web", "doctor")
	s.installAddressHook(t)
	s.reachedOn(t, first)
	s.wantNote(t, false, "status web", "doctor")

	second := s.replicaHost(t, first)
	client := probe(t)
	began := time.Now()
	fault(s, "switchover", second, func() { s.ftctl(t, "switch", "web", "--yes") })
	s.reachedOn(t, second)
	s.connectionContinues(t)
	seen := client.stop()
	steady(t, seen)
	t.Logf("the switchover has stalled the TCP connection for %d ms", gap(seen, "tcp-gap", began).MS)
	s.withdrawnOn(t, first)
	if starts := shellOn(t, second, "cat /var/log/libvirt-hook.log"); starts != "" {
		errorf(t, "the manual's libvirt hook has not recognized the replica: %q", starts)
	}

	third := s.replicaHost(t, second)
	fault(s, "power cut", third, func() { lab(t, "crash", string(second)) })
	s.reachedOn(t, third)
	if starts := shellOn(t, third, "cat /var/log/libvirt-hook.log"); starts != "start\n" {
		errorf(t, "the manual's libvirt hook has seen %q, want the one start in the failover", starts)
	}
	lab(t, "hostup", string(second))
	s.connect(t, second)
	lab(t, "agent", string(second), "start")
	fourth := s.replicaHost(t, third)
	s.reachedOn(t, third)
	s.withdrawnOn(t, second)

	// The old host can still reach the provider during this partition.
	fault(s, "partition", fourth, func() { lab(t, "link", string(third), "down", "mgmt") })
	s.reachedOn(t, fourth)
	s.withdrawnOn(t, third)
	// A request of the old host reaches the provider late.
	shellOn(t, third, `curl -sSf -H @/etc/ftagent/provider-token -d "server=$1" "http://10.78.0.1:8080/failover-ips/$2"`, string(third), guestAddress)
	lab(t, "link", string(third), "up", "mgmt")
	s.replicaHost(t, fourth)
	s.reachedOn(t, fourth)
	s.withdrawnOn(t, third)
	s.wantGenerationsToGrow(t)
}

// wantNote checks whether commands of ftctl say that the guest's network ends at its host.
func (s *routedSite) wantNote(t *testing.T, want bool, commands ...string) {
	t.Helper()
	for _, command := range commands {
		eventually(t, time.Minute, "the note about the network in ftctl "+command, func() error {
			out, errs, _ := ftctl(t, s.at, strings.Fields(command)...)
			if strings.Contains(out+errs, "the network routed ends at the host") != want {
				return fmt.Errorf("want the note: %v; got\n%s%s", want, out, errs)
			}
			return nil
		})
	}
}

// connectionContinues waits until the prober's TCP connection receives more data. A connection that is only waiting for a
// retransmission would otherwise pass for one that has survived.
func (*routedSite) connectionContinues(t *testing.T) {
	t.Helper()
	received := func() string {
		sockets := lab(t, "client", "ss", "-tin", "state", "established", "dst", guestAddress+":7007")
		return regexp.MustCompile(`bytes_received:\d+`).FindString(sockets)
	}
	before := received()
	eventually(t, 2*time.Minute, "more data on the TCP connection", func() error {
		if now := received(); now == "" || now == before {
			return fmt.Errorf("it has %q", now)
		}
		return nil
	})
}

// wantGenerationsToGrow checks that the three moves have called up with their reasons and with growing generations.
func (*routedSite) wantGenerationsToGrow(t *testing.T) {
	t.Helper()
	reasons := map[int][]string{}
	for _, h := range hosts {
		calls := shellOn(t, h, "cat /var/log/address.log")
		t.Logf("the calls on %s:\n%s", h, calls)
		for call := range strings.Lines(calls) {
			fields := strings.Fields(call)
			if generation, err := strconv.Atoi(fields[2]); err == nil && fields[0] == "up" {
				reasons[generation] = append(reasons[generation], fields[1])
			}
		}
	}
	var got []string
	for _, generation := range slices.Sorted(maps.Keys(reasons)) {
		got = append(got, reasons[generation][0])
	}
	if want := []string{"start", "switchover", "failover", "failover"}; !slices.Equal(got, want) {
		errorf(t, "the first up of each generation has the reasons %q, want %q", got, want)
	}
}
