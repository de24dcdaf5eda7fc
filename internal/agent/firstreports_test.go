package agent_test

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/memnet"
)

// elect hands the leadership to a voter, and returns as soon as that voter leads.
func (c *cluster) elect(next *node) {
	old, leads := c.leader("b"), make(chan struct{})
	c.log.at(1, "leading", func() { close(leads) })
	go old.client.Transfer(c.t.Context(), wire.TransferRequest{To: next.name})
	select {
	case <-leads:
	case <-time.After(time.Minute):
		c.t.Fatalf("%s does not lead", next.name)
	}
}

// follower returns a voter that does not lead.
func (c *cluster) follower() *node { return c.other(c.leader("b"), c.nodes["b"]) }

func TestACommandRightAfterAnElectionFindsItsGuest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("e", "db")
		c.up()
		next := c.follower()
		c.elect(next)
		c.expectsOf(t.Context(), next.client, "status db", 0, "host-e")
	})
}

func TestANewLeaderAnswersAlthoughAHostNeverReports(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		next := c.follower()
		c.flaw("f", next.letter, memnet.Link{NoData: true})
		c.elect(next)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		c.expectsOf(ctx, next.client, "status", 0, "host-f")
	})
}

func TestAHostThatHasBootedIsNotCalledSilent(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.losePower("f")
		elapse(time.Minute, "the last report of host-f gets old")
		c.regainPower("f")
		c.every(20*time.Millisecond, 5*time.Second, func() {
			s, _ := c.nodes["a"].client.Status(t.Context()) // An election is not what this test is about.
			for _, alarm := range s.Alarms {
				if alarm.Code == ft.AlarmSilent {
					t.Fatal(alarm.Text)
				}
			}
		})
	})
}
