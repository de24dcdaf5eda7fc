package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/diskspace"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func (c *cluster) dataDirOf(letter string) string { return filepath.Join(c.dir, c.nodes[letter].ip) }

// fillDisks fills the disks of the hosts' data directories, or frees space on them.
func (c *cluster) fillDisks(letters string, isFull bool) {
	for letter := range strings.SplitSeq(letters, "") {
		dir := c.dataDirOf(letter)
		diskspace.SimulateFull(dir, isFull)
		c.t.Cleanup(func() { diskspace.SimulateFull(dir, false) })
	}
}

// A full disk is reported: by the host itself if there is no leader, otherwise in an alarm.
func TestFullDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.nodes["a"]
		a.free = func(dir string) (uint64, error) { return 4096, nil }
		c.start("a") // alone it has no majority
		c.within(10*time.Second, "host-a says why nobody leads", func() error {
			if _, err := a.client.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "is full (cluster.data_dir of host-a)") {
				return fmt.Errorf("got %w", err)
			}
			return nil
		})
		c.start("bcdef")
		var s overview.Status
		c.within(30*time.Second, "an alarm", func() error {
			s = c.settled("b", 6)
			for _, x := range s.Alarms {
				if x.Code == ft.AlarmDisk && x.Host == "host-a" {
					return nil
				}
			}
			return fmt.Errorf("alarms are %+v", s.Alarms)
		})
		if len(s.Alarms) != 1 {
			t.Errorf("alarms are %+v, want that of host-a alone", s.Alarms)
		}
	})
}

// The disks of all hosts fill up. The voters continue with their reserves, and can also elect a new leader.
func TestTheLeadersDiskIsFull(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.fillDisks(everyone, true)
		c.settledWith("b", func(s overview.Status) bool { return len(s.Alarms) == len(everyone) })
		old := c.leader("b")
		c.kill(old)
		c.settledWith("b", func(s overview.Status) bool { return s.Settled && s.Leader != nil && *s.Leader != old.name })
		c.operate("b", wire.Operation{Do: ledger.EntryCordon, Target: "host-b", Reason: "there is a majority"})
	})
}

// A failover is recorded although all disks are full, whichever host is the leader. The lost host may be the leader too.
func TestAFailoverWithFullDisks(t *testing.T) {
	for name, voters := range map[string][]string{
		"the leader is on another host": {"leader transfer host-c"},
		"the replica's host leads":      {"voters replace host-a host-b --yes", "leader transfer host-b"},
		"the guest's host leads":        {"voters replace host-e host-f --yes", "leader transfer host-f"},
	} {
		t.Run(name, func(t *testing.T) {
			withRequired(t, func(_ *testing.T, c *cluster) {
				for _, command := range voters {
					c.answers(command, 0, "")
				}
				c.awaitFlaw("")
				c.fillDisks("f", true)
				c.awaitHostAlarm(ft.AlarmDisk, "f", true)
				c.awaitFlaw("") // The failover needs no disk of the host that is lost.
				c.fillDisks(everyone, true)
				c.awaitFlaw(overview.FlawHost)
				c.onA("status web", 0, "is full (cluster.data_dir of host-b)")
				c.powerOff("f")
				c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
				c.fillDisks(everyone, false)
				c.again("a", "b")
			})
		})
	}
}

// The simulated disk is as full as a real one: without the reserve, the failover waits for free space.
func TestAFailoverWaitsForSpaceWithoutAReserve(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		c.fillDisks("b", true)
		if err := os.RemoveAll(filepath.Join(c.dataDirOf("b"), atomicfile.ReserveDir)); err != nil {
			t.Fatal(err)
		}
		c.powerOff("f")
		c.throughout(30*time.Second, func() {
			if c.serves("b") == nil {
				t.Fatal("web was started, although that could not be recorded")
			}
		})
		c.fillDisks("b", false)
		c.within(3*time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	})
}
