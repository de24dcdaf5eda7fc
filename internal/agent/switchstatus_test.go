package agent_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/memnet"
)

// delayReports makes the leader hear a host later than the others.
func (c *cluster) delayReports(letter string, by time.Duration) {
	c.net.SetLink(c.nodes[letter].ip, c.leader("a").ip, memnet.Link{Delay: by})
}

func TestTheStatusIsTrueDuringAndAfterASwitchover(t *testing.T) {
	for _, late := range []string{"f", "b"} {
		for _, replicas := range []int{1, 2} {
			t.Run(fmt.Sprintf("%d replicas, host-%s reports late", replicas, late), func(t *testing.T) {
				withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'auto'\n", func(t *testing.T, c *cluster) {
					if replicas == 2 {
						c.onA("protect web --replicas 2 --to host-d --yes", 0, "")
					}
					c.webIsWhole()
					c.delayReports(late, 300*time.Millisecond)
					defer c.watchStatus(survivesItsHost)()
					c.onA("switch web --to host-b --yes", 0, "web is running on host-b")
					if said := c.onA("status web", 0, "web runs, and is protected"); strings.Contains(said, "switching") || strings.Contains(said, "1 of 2") {
						t.Error("the switchover has not ended with its command")
					}
				})
			})
		}
	}
}

// survivesItsHost returns an error unless all parts of a status agree that a guest is protected.
func survivesItsHost(s *overview.Status, g *overview.GuestStatus) error {
	p, o := s.PairsByName()[g.Pair], s.OutageOf([]ft.HostID{g.Host})
	switch {
	case g.Protection != overview.ProtectionLevelProtected || len(s.Alarms) > 0:
		return fmt.Errorf("it is %s, with the alarms %v", g.Protection, s.Alarms)
	case p.Status != ft.PairCompliant || p.Reason != "" || p.Exposed():
		return fmt.Errorf("its pair is %v: %s", p.Status, p.Why())
	case o.StartAgain != 1 || o.Confirm > 0:
		return fmt.Errorf("the loss of its host would do %+v", o)
	}
	return nil
}
