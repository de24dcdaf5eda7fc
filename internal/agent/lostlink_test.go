package agent_test

import (
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

const uplinkPort = "sys/class/net/br0/brif/eth1"

// setLink plugs in or pulls the cable of the guests' bridge on some hosts.
func (c *cluster) setLink(letters string, isUp bool) {
	synctest.Wait() // No agent reads its files now.
	carrier := map[bool]string{true: "1", false: "0"}[isUp]
	for letter := range strings.SplitSeq(letters, "") {
		files := c.nodes[letter].files
		files[uplinkPort], files["sys/class/net/eth1/device"] = &fstest.MapFile{}, &fstest.MapFile{}
		files["sys/class/net/eth1/carrier"] = &fstest.MapFile{Data: []byte(carrier)}
		files["sys/class/net/eth1/address"] = &fstest.MapFile{Data: []byte("52:54:00:00:00:01")}
	}
}

// removeUplink leaves the guests' bridge on a host with only the port of a guest.
func (c *cluster) removeUplink(letter string) {
	synctest.Wait()
	files := c.nodes[letter].files
	delete(files, uplinkPort)
	files["sys/class/net/br0/brif/vnet0"], files["sys/class/net/vnet0/tun_flags"] = &fstest.MapFile{}, &fstest.MapFile{}
}

// withLinks runs f while web is on host-f and its replica on host-b. The linked hosts have had an uplink for a while.
func withLinks(t *testing.T, letters, linked string, f func(*testing.T, *cluster)) {
	t.Helper()
	withCreatedWeb(t, letters, func(*qemusim.Definition) {}, func(t *testing.T, c *cluster) {
		for _, n := range c.nodes {
			n.SetAttachments(ft.Attachment{Name: "the bridge br0", Source: "br0", Bridge: "br0"})
		}
		c.setLink(linked, true)
		elapse(70*time.Second, "the links have been up for a minute")
		f(t, c)
	})
}

// awaitLiveMove waits until web has moved to a host by a switchover, and returns how long that took.
func (c *cluster) awaitLiveMove(limit time.Duration, letter string) time.Duration {
	c.t.Helper()
	took := c.within(limit, "web serves on host-"+letter, func() error { return c.serves(letter) })
	c.awaitSaid(10*time.Second, "events", "web continues on host-"+letter+" without a restart")
	return took
}

func TestAGuestLeavesALostLink(t *testing.T) {
	for name, lose := range map[string]func(*cluster){
		"the cable": func(c *cluster) { c.setLink("f", false) },
		"the card":  func(c *cluster) { c.removeUplink("f") },
	} {
		t.Run(name, func(t *testing.T) {
			withLinks(t, "abf", everyone, func(t *testing.T, c *cluster) {
				lose(c)
				c.awaitCriticalAlarm(15*time.Second, ft.AlarmLink, "It moves to host-b if the link stays down")
				c.webStaysOn("f", 25*time.Second)
				c.awaitLiveMove(25*time.Second, "b")
				c.onA("events", 0, "host-f has no link on br0")
				c.until(15*time.Second, "the alarm has ended", func() bool { return c.criticalAlarms() == nil })
			})
		})
	}
}

func TestANewLeaderMovesAGuestOffALostLink(t *testing.T) {
	for _, leader := range []string{"f", "b", "c"} {
		t.Run(leader, func(t *testing.T) {
			withLinks(t, everyone, everyone, func(_ *testing.T, c *cluster) {
				if leader != "c" {
					c.onA("voters add host-"+leader+" --yes", 0, "")
				}
				c.leads("a")
				c.setLink("f", false)
				elapse(15*time.Second, "the old leader sees the link go down")
				c.leads(leader)
				c.awaitLiveMove(90*time.Second, "b")
			})
		})
	}
}

func TestAGuestStaysWithALostLink(t *testing.T) {
	command := func(line string) func(*cluster) { return func(c *cluster) { c.onA(line, 0, "") } }
	tests := map[string]func(*cluster){
		"failover.mode is not auto": command("config set failover.mode confirm --yes"),
		"it has no clients":         command("protect web --no-clients --yes"),
		"host-b is cordoned":        command("cordon host-b"),
		"allowed hosts":             command("protect web --allowed-hosts host-f,host-c --yes"),
		"no clients there": func(c *cluster) {
			c.nodes["f"].SetAttachments(ft.Attachment{Source: "backend", Bridge: "br0"}, ft.Attachment{Source: "front", Bridge: "br1"})
			c.onA(`config set protect.no_clients ["backend"] --yes`, 0, "")
		},
		"the network private ends at the host": func(c *cluster) {
			c.nodes["f"].SetAttachments(ft.Attachment{Name: "the network private", IsLocal: true})
		},
		"host-b has no uplink for the bridge br0": func(c *cluster) { c.removeUplink("b") },
		"on host-b, which has no link":            func(c *cluster) { c.setLink("b", false) },
	}
	for why, prepare := range tests {
		t.Run(why, func(t *testing.T) {
			withLinks(t, "abcf", "f", func(_ *testing.T, c *cluster) {
				if why == "allowed hosts" { // The replica would be moved to an allowed host.
					c.onA("cordon host-c", 0, "")
				}
				prepare(c)
				c.setLink("f", false)
				c.webStaysOn("f", 80*time.Second)
				c.awaitCriticalAlarm(time.Second, ft.AlarmLink, why)
			})
		})
	}
}

// The switch of all hosts fails, and host-b is connected again first.
func TestAGuestMovesOnlyToALinkThatHasBeenUpForAMinute(t *testing.T) {
	withLinks(t, "abf", everyone, func(t *testing.T, c *cluster) {
		c.setLink(everyone, false)
		c.webStaysOn("f", time.Minute)
		c.setLink("b", true)
		if took := c.awaitLiveMove(80*time.Second, "b"); took < time.Minute {
			t.Errorf("it has moved after %v, want a minute", took)
		}
	})
}

func TestAGuestMovesToTheReplicaThatHasALink(t *testing.T) {
	withLinks(t, "abdf", everyone, func(_ *testing.T, c *cluster) {
		c.onA("protect web --replicas 2 --to host-d --yes", 0, "")
		c.setLink("fb", false)
		c.awaitLiveMove(90*time.Second, "d")
	})
}

func TestLinksThatFlapMoveAGuestOnce(t *testing.T) {
	withLinks(t, "abf", everyone, func(_ *testing.T, c *cluster) {
		for range 3 {
			c.setLink("f", false)
			c.webStaysOn("f", 20*time.Second)
			c.setLink("f", true)
			c.webStaysOn("f", 12*time.Second)
		}
		c.setLink("f", false)
		c.awaitLiveMove(time.Minute, "b")
		c.setLink("f", true)
		c.setLink("b", false)
		c.webStaysOn("b", 9*time.Minute)
		c.awaitCriticalAlarm(time.Second, ft.AlarmLink, "its links on host-f must first stay up for 10m")
		c.awaitLiveMove(90*time.Second, "f")
	})
}

func TestAFailbackWaitsUntilALostLinkIsProven(t *testing.T) {
	withLinks(t, "abf", everyone, func(_ *testing.T, c *cluster) {
		c.onA("config set auto.failback 1m --yes", 0, "")
		c.setLink("f", false)
		c.awaitLiveMove(time.Minute, "b")
		c.setLink("f", true)
		c.webStaysOn("b", 2*time.Minute)
		c.onA("status web", 0, "its links on host-f must first stay up for 1h")
	})
}

func TestAGuestStaysIfItsMoveOffALostLinkFails(t *testing.T) {
	withLinks(t, "abf", everyone, func(t *testing.T, c *cluster) {
		process := c.processOfWeb("f")
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Fail = map[string]string{"migrate": "out of luck"} })
		c.setLink("f", false)
		c.awaitCriticalAlarm(90*time.Second, ft.AlarmLink, "its switchover to host-b has failed")
		c.webStaysOn("f", 4*time.Minute)
		if c.processOfWeb("f") != process {
			t.Error("the guest was booted")
		}
		c.onWeb("f", func(d *qemusim.Domain) { d.QEMU.Fail = nil })
		c.awaitLiveMove(90*time.Second, "b")
	})
}
