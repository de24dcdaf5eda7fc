//go:build lab

package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A cluster setting is still in effect after the leader's host has lost power, and when that host is the leader again.
func TestASettingSurvivesTheLossOfTheLeader(t *testing.T) {
	const key = "failover.mode"
	emptyLab(t)
	eventually(t, time.Minute, "the setting is accepted", func() error {
		if _, errs, code := ftctl(t, "host-b", "config", "set", key, "off"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	lost := leaderOf(t, "host-b")
	lab(t, "crash", string(lost))
	wantOff := func(isLeader func(ft.HostID) bool) {
		t.Helper()
		var s overview.Status
		eventually(t, time.Minute, "the next leader", func() (err error) {
			s, err = status(t, "host-b")
			if err == nil && (s.Leader == nil || !isLeader(*s.Leader)) {
				err = fmt.Errorf("the leader is %v", s.Leader)
			}
			return err
		})
		if got := must(t, "config", "get", key); strings.TrimSpace(got) != "off" || s.Failover.Mode != "off" {
			errorf(t, "under %s, %s is %q, and %q in the status; want off", *s.Leader, key, got, s.Failover.Mode)
		}
	}
	wantOff(func(h ft.HostID) bool { return h != lost })

	powerOn(t, lost)
	lead(t, lost)
	wantOff(func(h ft.HostID) bool { return h == lost })
}

// A cluster that was started without scheduled test boots begins them when the setting is changed.
func TestASettingSchedulesTestBoots(t *testing.T) {
	emptyLab(t)
	w := startWriter(t, "web", firstHost)
	w.must(t)("protect", soon(func() error { return w.protectOn(replicaHost) }))
	must(t, "config", "set", "verify.boot_every", "1h", "verify.boot_wait", "2s", "verify.windows", "[]")
	eventually(t, 2*time.Minute, "a test boot", func() error {
		s, err := status(t, "host-a")
		if slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool { return g.Name == w.name && g.TestBoot != nil }) {
			return nil
		}
		return errors.Join(err, fmt.Errorf("%+v", s.Guests))
	})
}
