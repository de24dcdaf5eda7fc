//go:build lab

package lab

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"ftagent/internal/monitor/summary"
)

// A guest writes while its host loses power and returns. It gets a replica on a third host in between. Nobody runs a command, and
// the guest returns without a reboot and without losing a write. Its old host receives only the changes.
func TestAWritingGuestReturnsToItsHost(t *testing.T) {
	const dataMiB, changesMiBMax = 64, 16
	withSettings(t, "FTLAB_FAILOVER=auto")
	w, p := newWriter(t), &protectedGuest{at: "host-a"}
	p.ftctl(t, "config", "set", "auto.failback", "5s", "protect.keep_stale", "1s", "--yes")
	t.Cleanup(func() { ftctl(t, p.at, "config", "unset", "auto.failback", "protect.keep_stale", "--yes") })
	p.ftctl(t, "resize", w.name, "vda", fmt.Sprintf("+%dMiB", dataMiB), "--yes")
	_, err := w.qemuIO(w.disks[0], fmt.Sprintf("write -P 7 8M %dM", dataMiB), "flush")
	w.must(t)("write the data that stay the same", err)

	lab(t, "crash", "host-b")
	w.keepsWriting(t, "host-d")
	eventually(t, 2*time.Minute, "a replica on a third host", func() error {
		if at := p.copied(t, w.name, ""); at == "host-b" || at == "host-d" {
			return fmt.Errorf("it is on %s", at)
		}
		return nil
	})
	_, boots := w.totals()
	powerOn(t, "host-b")
	eventually(t, 3*time.Minute, "the failback", func() error {
		s, err := status(t, p.at)
		for _, g := range summary.Find(&s, w.name) {
			if g.Host != "host-b" || g.Failback.State != "done" || len(s.StaleCopies) > 0 {
				return fmt.Errorf("got %+v, and the stale copies %+v", *g, s.StaleCopies)
			}
		}
		return err
	})
	p.copied(t, w.name, "host-d")
	w.keepsWriting(t, "host-b")
	if _, now := w.totals(); now != boots {
		t.Errorf("the guest has booted %d times during its failback, want no boot", now-boots)
	}
	read := fmt.Sprintf("read -P 7 8M %dM", dataMiB)
	if out, err := w.qemuIO(w.disks[0], read); err != nil || !regexp.MustCompile(`\A\s*read \d+/\d+ bytes`).MatchString(out) {
		t.Errorf("%s: %v: %s", read, err, out)
	}

	log := lab(t, "exec", "host-d", "grep", "the resync is complete", "/var/log/ftagent.log")
	var sentMiB []float64
	for _, found := range regexp.MustCompile(`sent_bytes=(?:\S*m)?(\d+)`).FindAllStringSubmatch(log, -1) { // The log has colours.
		bytes, _ := strconv.ParseFloat(found[1], 64) // It consists of digits.
		sentMiB = append(sentMiB, bytes/mib)
	}
	t.Logf("the resyncs have sent %.1f MiB\n%s", sentMiB, p.ftctl(t, "events"))
	if n := len(sentMiB); n < 2 || sentMiB[n-2] < dataMiB || sentMiB[n-1] > changesMiBMax {
		t.Errorf("want a full copy to the third host, and then at most %d MiB to the old host:\n%s", changesMiBMax, log)
	}
}
