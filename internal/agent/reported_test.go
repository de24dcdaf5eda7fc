package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/memnet"
)

func TestTheStatusHasAnAlarmForAGuestThatRunsTwice(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("c", "shop")
		c.up()
		c.single("d", "shop")
		c.within(time.Minute, "the status has the alarm", func() error {
			s, err := c.nodes["a"].client.Status(t.Context())
			if err == nil && !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmSplitBrain }) {
				err = fmt.Errorf("alarms: %+v", s.Alarms)
			}
			return err
		})
	})
}

// doctor learns from each host what its QEMU cannot do, and whether libvirt-guests starts guests there.
func TestACheckupNamesWhatIsAgainstProtection(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		d := c.nodes["d"]
		d.SetUnable(ft.Unable{Mirror: "no quorum"})
		d.files["etc/systemd/system/multi-user.target.wants/libvirt-guests.service"] = &fstest.MapFile{}
		d.files["usr/libexec/libvirt-guests.sh"] = &fstest.MapFile{Data: []byte("ON_BOOT=start\n. /etc/sysconfig/libvirt-guests\n")}
		c.up()
		r, err := c.nodes["a"].client.Checkups(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var got wire.Checkup
		for _, h := range r.Hosts {
			if h.Host == d.name && h.Checkup != nil {
				got = *h.Checkup
			}
		}
		if got.Unable.Mirror != "no quorum" || got.ResumesGuests != "/etc/sysconfig/libvirt-guests" {
			t.Errorf("unable: %+v, settings of libvirt-guests: %q", got.Unable, got.ResumesGuests)
		}
	})
}

// Only the periodic check of the replica's host can notice virsh undefine: the guest's writes still arrive.
func TestAnUnreadyReplicaIsReportedAndRepaired(t *testing.T) {
	withWebOn(t, "abf", "", func(t *testing.T, c *cluster) {
		elapse(30*time.Second, "host-f sends its definition once, which would mend the replica unnoticed")
		c.flaw("f", "b", memnet.Link{NoData: true}) // and so could its next update
		if err := c.nodes["b"].Libvirt().Undefine(t.Context(), uuidOf("web")); err != nil {
			t.Fatal(err)
		}
		c.within(time.Minute, "web is degraded", func() error {
			p, err := c.pairStatus("a")
			if err == nil && (p.Protection.State != ft.ProtectionDegraded || !strings.Contains(p.Protection.Reason, "definition was removed")) {
				err = fmt.Errorf("%+v", p.Protection)
			}
			return err
		})
		c.flaw("f", "b", memnet.Link{})
		c.within(time.Minute, "web is protected again", func() error { return c.protection("a", ft.ProtectionProtected) })
	})
}
