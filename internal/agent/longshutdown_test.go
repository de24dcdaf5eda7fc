package agent_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// wantShuttingDown returns an error unless the status says of a host what is wanted.
func (c *cluster) wantShuttingDown(letter string, want bool) error {
	s, err := c.nodes["a"].client.Status(c.t.Context())
	if err != nil {
		return err
	}
	if h := s.HostsByName()[hostOf(letter)]; h == nil || h.ShutsDown != want || h.Cordoned != want {
		return fmt.Errorf("got %+v, want shutting down and cordoned: %v", h, want)
	}
	return nil
}

// beginShutdownWithWeb begins a shutdown of host-f in which web cannot move.
func (c *cluster) beginShutdownWithWeb() {
	c.onA("pause", 0, "")
	c.beginShutdown("f")
	c.onA("resume", 0, "")
}

func TestAGuestReturnsAfterALongShutdown(t *testing.T) {
	for _, tt := range []struct {
		name       string
		queryFails error
		staysOff   bool
		begin      func(*cluster)
	}{
		{name: "the host reboots", begin: func(c *cluster) {
			c.onA("cordon host-b", 0, "")
			c.beginShutdown("f")
		}},
		{
			name: "systemd does not answer, and the host stays off", begin: (*cluster).beginShutdownWithWeb,
			queryFails: errors.New("Failed to connect to bus"), staysOff: true,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
				c.nodes["f"].systemd.FailQueries(tt.queryFails)
				tt.begin(c)
				c.stopWebOn("f")
				elapse(17*time.Minute, "libvirt-guests waits for other guests")
				if err := c.wantShuttingDown("f", true); err != nil {
					t.Error(err)
				}
				c.endShutdown("f")
				if tt.staysOff {
					c.within(12*time.Minute, "web is failed over", func() error { return c.serves("b") })
					return
				}
				c.regainPower("f")
				c.within(25*time.Second, "web starts with its host", func() error { return c.serves("f") })
				c.onA("uncordon host-b", 0, "")
				c.webIsOn("f", "")
			})
		})
	}
}

func TestACancelledShutdownEnds(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		c.beginShutdownWithWeb()
		c.nodes["f"].systemd.CancelShutdown()
		c.within(10*time.Second, "host-f is closed", func() error { return c.wantShuttingDown("f", true) })
		elapse(15*time.Minute, "the minimum duration of a shutdown passes")
		c.within(10*time.Second, "host-f is open again", func() error { return c.wantShuttingDown("f", false) })
		if err := c.serves("f"); err != nil {
			t.Error(err)
		}
	})
}

// libvirt-guests is still waiting for the first guest of its list, and has asked no other.
func TestAllGuestsAreAskedToShutDownAtOnce(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		f := c.nodes["f"]
		for _, name := range []string{"listed", "unlisted"} {
			f.Start(ft.Guest{UUID: uuidOf(name), Name: name})
		}
		wantRunning := func(want ...string) error {
			guests, err := f.Guests(t.Context())
			for _, g := range guests {
				if slices.Contains([]string{"listed", "unlisted", "web"}, g.Name) && g.State.Active() != slices.Contains(want, g.Name) {
					return fmt.Errorf("%s is %v", g.Name, g.State)
				}
			}
			return err
		}
		c.beginShutdownWithWeb()
		c.throughout(20*time.Second, func() {
			if err := wantRunning("listed", "unlisted", "web"); err != nil {
				t.Fatalf("before libvirt-guests stops, %v", err)
			}
		})
		f.systemd.StopLibvirtGuests(uuidOf("listed"), uuidOf("web"))
		c.within(10*time.Second, "the listed guests are off", func() error { return wantRunning("unlisted") })
		c.endShutdown("f")
		c.regainPower("f")
		c.within(time.Minute, "web starts with its host", func() error { return c.serves("f") })
	})
}
