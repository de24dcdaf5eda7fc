//go:build lab

package lab

import (
	"bytes"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// The real guest has two replicas on five hosts, which all vote. It is protected at every moment, and keeps its client, while all
// hosts are rebooted and while it moves to one that has nothing of it.
//
// make lab-real REPLICAS=2 runs it.
//
//test:long
func TestARealGuestWithTwoReplicas(t *testing.T) {
	onlyHosts(t, 5, "")
	g := newRealGuest(t)
	g.step("protect", func() {
		g.keepsClient("protect", realName, "--kind", "mirror", "--replicas", "2", realLogFlag(), "--yes")
	})

	before := hostsOfLine(g.line())
	reboot := g.step("reboot all hosts", g.rebootAllHosts)
	if now := hostsOfLine(g.line()); len(now) != 3 || !slices.Equal(now, before) {
		errorf(t, "the guest and its replicas are on %v, want them on the same three hosts as before: %v", now, before)
	}
	if reboot.resynced == 0 || reboot.resynced > reboot.written {
		errorf(t, "resyncs have sent %d bytes, want a part of the %d that the guest has written", reboot.resynced, reboot.written)
	}
	g.checkNothingWasCompared()

	move := g.step("move", g.moveToAnEmptyHost)
	for _, r := range []stepResult{reboot, move} {
		if r.unprotected > 0 || r.unmirrored > 0 {
			errorf(t, "%s: the guest was not protected for %v by ftctl status, and for %v by the relays", r.name, r.unprotected, r.unmirrored)
		}
		if r.unanswered > 10*time.Second {
			errorf(t, "%s: no leader knew of the guest for %v, which is more than an election takes", r.name, r.unanswered)
		}
	}
	if n := g.client.connections(); n != g.client.commits()[0].connection {
		errorf(t, "the client has lost its connection, and has number %d now", n)
	}
	g.checkAtRest()
}

// hostsOfLine returns the hosts of a guest and its replicas, sorted.
func hostsOfLine(l overview.GuestStatus) []ft.HostID {
	all := []ft.HostID{l.Host, l.Replica}
	for _, r := range l.Replicas {
		all = append(all, r.Host)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (g *realGuest) rebootAllHosts() {
	cmd := exec.CommandContext(g.t.Context(), bin("ftctl"), "--socket", socket(realAsks),
		"maintain", "--all", "--each", restartsBy(g.t, "shutdown"), "--yes", "--wait", "5m")
	cmd.Stdout, cmd.Stderr = g.t.Output(), g.t.Output()
	if err := cmd.Run(); err != nil {
		fatalf(g.t, "ftctl maintain: %v", err)
	}
}

// checkNothingWasCompared fails if a resync has read the whole disk to find what it has to send.
func (g *realGuest) checkNothingWasCompared() {
	for _, h := range hosts {
		log, err := os.ReadFile(outside(h, "/var/log/ftagent.log"))
		if err != nil {
			g.t.Fatal(err)
		}
		for line := range bytes.Lines(log) {
			if countComparisons(string(line)) > 0 {
				errorf(g.t, "%s: %s", h, line)
			}
		}
	}
}

func (g *realGuest) moveToAnEmptyHost() {
	i := slices.IndexFunc(hosts, func(h ft.HostID) bool { _, err := os.Stat(outside(h, realImage)); return os.IsNotExist(err) })
	if i < 0 {
		fatalf(g.t, "every host has an image of the guest")
	}
	g.moveTo(hosts[i])
}
