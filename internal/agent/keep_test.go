package agent_test

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
)

// replicasOfWeb returns the generations of the replicas that the metadata of web on a host name as current.
func (c *cluster) replicasOfWeb(letter string) (all []int) {
	c.webOn(letter, func(d *qemusim.Domain) { all = d.Metadata().Replication.Replicas().Current().Generations() })
	return all
}

// startsWeb starts web on a host, and returns how many replicas were required when it began to run, and how long that took.
func (c *cluster) startsWeb(letter string) (required int, took time.Duration) {
	c.t.Helper()
	began := time.Now()
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.onA("start web --yes", 0, "")
	}()
	c.catch(3*time.Minute, time.Millisecond, "web runs", func() (runs bool) {
		c.webOn(letter, func(d *qemusim.Domain) {
			if runs = d.QEMU != nil && d.QEMU.Run == "running"; runs {
				required, _ = d.QEMU.RequiredReplicas()
			}
		})
		return runs
	})
	took = time.Since(began)
	<-done
	return required, took
}

func TestAStartKeepsTheReplicas(t *testing.T) {
	tests := map[string]struct {
		prepare  func(*cluster)
		host     string
		replicas int
	}{
		"after a clean stop": {(*cluster).stopsWithReplica, "f", 1},
		"after two stops": {func(c *cluster) {
			c.stopsWithReplica()
			c.startsWeb("f")
			elapse(5*time.Second, "the guest runs")
			c.onA("stop web --yes", 0, "")
		}, "f", 1},
		"with two replicas": {func(c *cluster) {
			c.onA(protectWeb, 0, "is protected")
			c.onA("protect web --replicas 2 --to host-c --yes", 0, "")
			c.onA("stop web --yes", 0, "")
		}, "f", 2},
		"protected while it was off": {func(c *cluster) {
			if err := c.nodes["f"].Stop(uuidOf("web"), ft.StopShutOff); err != nil {
				c.t.Fatal(err)
			}
			c.awaitNextReports()
			c.onA(protectWeb, 0, "")
		}, "f", 1},
		"with a replica that was added while it was off": {func(c *cluster) {
			c.stopsWithReplica()
			c.onA("protect web --replicas 2 --to host-c --yes", 0, "")
		}, "f", 2},
		"switched over while it was off, after it had two replicas": {func(c *cluster) {
			c.onA(protectWeb, 0, "")
			c.onA("protect web --replicas 2 --to host-c --yes", 0, "")
			c.onA("switch web --to host-c --yes", 0, "")
			c.onA("protect web --replicas 1 --yes", 0, "")
			c.onA("stop web --yes", 0, "")
			c.onA("switch web --yes", 0, "")
		}, "f", 1},
		"switched over while it was off": {func(c *cluster) {
			c.stopsWithReplica()
			c.onA("switch web --yes", 0, "")
		}, "b", 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
				tt.prepare(c)
				elapse(15*time.Second, "the guest stays off")
				before := c.replicasOfWeb(tt.host)
				if required, _ := c.startsWeb(tt.host); required != tt.replicas {
					t.Fatalf("web began to run with %d required replicas, want %d", required, tt.replicas)
				}
				c.within(2*time.Second, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
				c.throughout(20*time.Second, func() {
					if err := c.protection("a", ft.ProtectionProtected); err != nil {
						t.Error(err)
					}
				})
				if after := c.replicasOfWeb(tt.host); !slices.Equal(after, before) {
					t.Errorf("web has the replicas %v, want %v", after, before)
				}
			})
		})
	}
}

// The switchover has outdated the second replica, and the start interrupts its resync.
func TestAStartRightAfterASwitchoverKeepsTheReplicaOnTheOldHost(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "is protected")
		c.onA("protect web --replicas 2 --to host-c --yes", 0, "")
		c.onA("stop web --yes", 0, "")
		c.onA("switch web --to host-b --yes", 0, "")
		c.catch(time.Minute, time.Millisecond, "the resync begins", func() bool { return c.markOf("b", "web").State() == ft.Replacing })
		if required, _ := c.startsWeb("b"); required != 1 {
			t.Errorf("web began to run with %d required replicas, want one", required)
		}
		c.webIsWhole()
	})
}

func TestAStartOutdatesAReplicaThatItCannotKeep(t *testing.T) {
	tests := map[string]struct {
		harm   func(*cluster)
		within time.Duration
	}{
		"its host has just died": {func(c *cluster) { c.losePower("b") }, 3 * time.Second},
		"its host is known to be dead": {func(c *cluster) {
			c.losePower("b")
			c.awaitDead("f", "b")
		}, 2 * time.Second},
		"its host answers, but its process hangs": {func(c *cluster) {
			c.webOn("b", func(d *qemusim.Domain) { d.QEMU.Hangs = true })
		}, 18 * time.Second},
		"the relay cannot reach it":   {func(c *cluster) { c.nodes["b"].Unlink(true) }, 6 * time.Second},
		"its images were changed":     {func(c *cluster) { c.changesImagesOn("b") }, time.Second},
		"the guest's images were too": {(*cluster).writesOff, time.Second},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
				c.stopsWithReplica()
				elapse(5*time.Second, "the replica's host records its images")
				generation := c.replicasOfWeb("f")[0]
				tt.harm(c)
				if required, took := c.startsWeb("f"); required != 0 || took > tt.within {
					t.Errorf("web began to run after %v with %d required replicas, want none within %v", took, required, tt.within)
				}
				if !c.record("web").Outdated(generation) {
					t.Error("the replica is not outdated")
				}
			})
		})
	}
}

func TestAStartKeepsTheReplicaThatAnswers(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "is protected")
		c.onA("protect web --replicas 2 --to host-c --yes", 0, "")
		c.onA("stop web --yes", 0, "")
		before := c.replicasOfWeb("f")
		c.losePower("b")
		if required, _ := c.startsWeb("f"); required != 1 {
			t.Errorf("web began to run with %d required replicas, want one", required)
		}
		if record := c.record("web"); !record.Outdated(before[0]) || record.Outdated(before[1]) {
			t.Errorf("of the replicas %v, want only the first outdated, got %+v", before, record.OutdatedSet())
		}
	})
}

func TestAPowerCutAtTheFirstInstructionEndsInAFailover(t *testing.T) {
	for _, leader := range []string{"a", "b", "f"} {
		t.Run("host-"+leader+" leads", func(t *testing.T) {
			withFileStats(t, everyone, func(t *testing.T, c *cluster) {
				c.onA("voters add host-b host-f --yes", 0, "")
				c.leads(leader)
				c.stopsWithReplica()
				go c.typesTo(t.Context(), c.nodes["a"].client, "start web --yes")
				c.catch(time.Minute, time.Millisecond, "web runs", func() bool { return c.serves("f") == nil })
				c.losePower("f")
				c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
			})
		})
	}
}

// The offsets of heartbeats start again at a boot, and the replica's process has seen higher ones.
func TestAKeptReplicaFollowsAHostThatHasRebooted(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		elapse(2*time.Minute, "the hosts are up for a while")
		c.stopsWithReplica()
		c.shutDown("f")
		elapse(20*time.Second, "host-f reboots")
		c.regainPower("f")
		elapse(15*time.Second, "host-f reports again")
		if required, _ := c.startsWeb("f"); required != 1 {
			t.Fatalf("web began to run with %d required replicas, want one", required)
		}
		c.within(5*time.Second, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
		c.losePower("f")
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
	})
}

func TestARepairAfterACrashOutdatesTheReplica(t *testing.T) {
	for name, crash := range map[string]func(*cluster){
		"of the guest": func(c *cluster) { c.nodes["f"].Kill(uuidOf("web")) },
		"of its host": func(c *cluster) {
			c.losePower("f")
			c.regainPower("f")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
				c.onA(protectWeb, 0, "is protected")
				c.onA("pause --yes", 0, "")
				generation := c.replicasOfWeb("f")[0]
				crash(c)
				elapse(30*time.Second, "the guest stays down")
				if c.record("web").Outdated(generation) {
					t.Fatal("the crash alone has outdated the replica")
				}
				c.writesOff()
				c.until(5*time.Second, "the replica is outdated", func() bool { return c.record("web").Outdated(generation) })
			})
		})
	}
}
