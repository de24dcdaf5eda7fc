//go:build lab

package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft/overview"
)

// Three hosts that are 60 % full are rebooted in turn. While one is down, the others cannot reserve memory for a further
// failure. The maintenance says so beforehand and proceeds, no guest reboots, and all are protected afterwards.
func TestMaintenanceOfHostsThatAreMoreThanHalfFull(t *testing.T) {
	const guestMiB, guestsPerHost = 1024, 2
	const hostMiB = guestsPerHost * guestMiB * 100 / 60
	onlyHosts(t, 3, "")
	emptyLab(t)
	t.Cleanup(func() { tell(t) })
	limitMemory(t, hostMiB)
	settled(t, "host-a")
	m := &manyGuests{t: t, bootSector: idleSector(t), boots: map[string]int{}}
	for _, h := range hosts {
		for range guestsPerHost {
			name := fmt.Sprintf("many%02d", len(m.boots))
			m.start(h)
			lab(t, "exec", string(h), "sh", "-ec", fmt.Sprintf(
				"virsh -q destroy %[1]s; virsh -q setmaxmem %[1]s %[2]dM --config; virsh -q setmem %[1]s %[2]dM --config; virsh -q start %[1]s", name, guestMiB))
		}
	}
	eventually(t, time.Minute, "the hosts are 60 % full", func() error { return usedMemoryIs(t, guestsPerHost*guestMiB) })
	must(t, "protect", "--all", "--kind", "mirror", "--yes")
	eventually(t, time.Minute, "all are protected", func() error { return protectedGuestsAre(t, len(m.boots)) })
	t.Logf("\n%s%s", must(t, "status"), must(t, "hosts"))
	for name := range m.boots {
		m.boots[name] = bootsOf(name)
	}

	out, errs, code := ftctl(t, "host-a", "maintain", "--all", "--each", restartsBy(t, "shutdown"), "--yes", "--wait", "3m")
	t.Logf("\n%s%s", out, errs)
	if code != 0 {
		fatalf(t, "ftctl maintain exits with %d", code)
	}
	if forecast, _, _ := strings.Cut(out, "batch 1"); !strings.Contains(forecast, "DEGRADED without") {
		errorf(t, "the degraded guests were not named beforehand")
	}
	eventually(t, time.Minute, "all are protected again", func() error { return protectedGuestsAre(t, len(m.boots)) })
	t.Logf("\n%s", must(t, "hosts"))
	for name, want := range m.boots {
		if got := bootsOf(name); got != want {
			errorf(t, "%s has booted %d times, want %d", name, got, want)
		}
	}
}

// limitMemory gives each host the same amount of memory for guests, and plenty of everything else.
func limitMemory(t *testing.T, mib int) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "capacity"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, h := range hosts {
		if err := os.WriteFile(filepath.Join(dir, "capacity", string(h)), fmt.Appendf(nil, "64 %d 100 1000\n", mib), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	lab(t, "configure")
}

func usedMemoryIs(t *testing.T, mib int64) error {
	s, err := status(t, "host-a")
	for _, h := range s.Hosts {
		if h.Usage == nil || h.Usage.Used.MemoryMiB != mib {
			return fmt.Errorf("%s: %+v", h.Name, h.Usage)
		}
	}
	return err
}

func protectedGuestsAre(t *testing.T, want int) error {
	s, err := status(t, "host-a")
	for _, g := range s.Guests {
		if g.Protection != overview.ProtectionLevelProtected {
			return fmt.Errorf("%s is %s: %s", g.Name, g.Protection, g.Reason)
		}
	}
	if err == nil && len(s.Guests) != want {
		return fmt.Errorf("%d of %d guests", len(s.Guests), want)
	}
	return err
}
