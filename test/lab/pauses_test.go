//go:build lab

package lab

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// pausesOf records when QEMU stops and resumes a guest on a host, by QEMU's own events. The returned function ends that, and
// returns how long each pause took.
func pausesOf(t *testing.T, at ft.HostID, guest string) (end func() []time.Duration) {
	t.Helper()
	// virsh ends with the input of the shell. Without stdbuf, it would keep its last lines to itself.
	cmd := exec.Command("./lab", "exec", string(at), "sh", "-c", "stdbuf -oL virsh qemu-monitor-event "+guest+" --loop & cat; kill $!")
	var out strings.Builder
	cmd.Stdout = &out
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() []time.Duration {
		t.Helper()
		_ = in.Close() // ends it
		if err := cmd.Wait(); err != nil {
			errorf(t, "virsh qemu-monitor-event: %v", err)
		}
		return pausesIn(out.String())
	}
}

var stopOrResume = regexp.MustCompile(`event (STOP|RESUME) at (\d+)\.(\d{6}) for`)

func pausesIn(events string) (all []time.Duration) {
	var stopped int64 // microseconds; 0: it runs
	for _, e := range stopOrResume.FindAllStringSubmatch(events, -1) {
		at, _ := strconv.ParseInt(e[2]+e[3], 10, 64) // digits only
		switch {
		case e[1] == "STOP" && stopped == 0:
			stopped = at
		case e[1] == "RESUME" && stopped != 0:
			all, stopped = append(all, time.Duration(at-stopped)*time.Microsecond), 0
		}
	}
	return all
}

// A running guest becomes a COLO pair several times, and is paused as shortly as possible: the figures of
// docs/benchmarks.md.
//
//test:long
func TestCOLOPauses(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	var longest []time.Duration
	for range 5 {
		paused := pausesOf(t, "host-b", "web")
		p.ftctl(t, "protect", "web", "--kind", "colo", "--to", "host-c", "--yes")
		all := paused()
		if len(all) == 0 {
			fatalf(t, "QEMU reported no pause")
		}
		longest = append(longest, slices.Max(all))
		t.Logf("load %s longest pause %v of %v", lab(t, "exec", "host-b", "cut", "-d ", "-f1", "/proc/loadavg"), longest[len(longest)-1], all)
		p.protected(t)
		p.ftctl(t, "unprotect", "web", "--yes")
		eventually(t, 2*time.Minute, "no pair", func() error {
			s, err := status(t, p.at)
			if err == nil && len(s.Pairs) > 0 {
				err = fmt.Errorf("%+v", s.Pairs)
			}
			return err
		})
	}
	t.Logf("median of the longest pauses: %v", median(longest))
}
