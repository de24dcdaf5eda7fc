//go:build lab

package lab

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// A mirrored guest is on the leader's own host, which loses power. The next leader has never heard that host. It knows from
// the others that the host had a watchdog, and starts the guest from its replica without an operator.
//
//test:long
func TestMirrorOnTheLeader(t *testing.T) {
	lab(t, "mend")
	withWatchdogs(t)
	const lost, to = "host-c", "host-f"
	p := newProtectedGuest(t, lost, false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", to, "--yes")
	p.mirrored(t, to)
	eventually(t, 3*time.Minute, "the guest's host leads", func() error {
		s, err := status(t, "host-b")
		if err != nil || s.Leader == nil {
			return errors.Join(err, errors.New("no leader"))
		}
		if *s.Leader != lost { // another election
			lab(t, "agent", string(*s.Leader), "stop")
			time.Sleep(5 * time.Second)
			lab(t, "agent", string(*s.Leader), "start")
			return fmt.Errorf("%s leads", *s.Leader)
		}
		return nil
	})
	p.mirrored(t, to)
	last := lastState(probe(t))
	lab(t, "crash", lost)
	began := time.Now()
	eventually(t, 2*time.Minute, "the next leader starts the guest", func() error {
		s, err := status(t, p.at)
		for _, l := range s.Pairs {
			if l.Name == "web" && l.Primary != nil && l.Primary.Host == to {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%+v", s.Alarms))
	})
	t.Logf("power failure -> the guest has started: %v", time.Since(began).Round(100*time.Millisecond))
	p.has(t, to, last)
	serves(t)
	p.is(t, to, "a primary")
}
