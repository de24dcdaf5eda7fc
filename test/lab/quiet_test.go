//go:build lab

package lab

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// What an owner does on purpose alarms nobody: the guest is never called down, and no log has a warning or an error about it.
//
//test:long
func TestHealthyWorkIsQuiet(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	t.Log(p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes"))
	p.mirrored(t, "host-c")
	for _, to := range []ft.HostID{"host-c", "host-b"} {
		quietly(t, "switch to "+string(to), "protected", func(t *testing.T) {
			p.ftctl(t, "switch", "web", "--yes")
			p.mirrored(t, "")
		})
	}
	quietly(t, "backup begins", "protected degraded suspended", func(t *testing.T) { // the ledger outdates the replica before a report says why
		p.ftctl(t, "suspend-mirror", "web", "--begin", "--for", "1h")
	})
	quietly(t, "backup ends", "suspended syncing protected", func(t *testing.T) {
		p.ftctl(t, "suspend-mirror", "web", "--end")
		p.mirrored(t, "host-c")
	})
	quietly(t, "managedsave", "protected off", func(t *testing.T) {
		t.Cleanup(func() { lab(t, "virsh", "host-b", "managedsave-remove", "web") })
		lab(t, "virsh", "host-b", "managedsave", "web")
	})
}

// quietly runs work as a subtest. Meanwhile, and for some seconds after it, the status may have only these words for the guest.
func quietly(t *testing.T, name, words string, work func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		before := complaints(t)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		wg.Go(func() {
			for last := ""; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				s, _ := status(t, "host-a")
				for _, g := range summary.Find(&s, "web") {
					word := string(summary.DisplayStateOf(g))
					if says := word + ": " + summary.Why(g); says != last {
						last = says
						if t.Log(says); !strings.Contains(words, word) {
							t.Errorf("the guest is %s, want one of: %s", word, words)
						}
					}
				}
			}
		})
		work(t)
		time.Sleep(5 * time.Second)
		for line := range complaints(t) {
			if !before[line] {
				t.Error(line)
			}
		}
	})
}

// complaints returns the warnings and errors of all agents and relays, except those of raft and gossip, which a busy machine causes.
func complaints(t *testing.T) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "host", "*", "log", "ftagent*.log"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no logs: %v", err)
	}
	colors, loud, cluster := regexp.MustCompile(`\x1b\[[0-9;]*m`), regexp.MustCompile(`.* (WRN|ERR) .*`), regexp.MustCompile(`component=(raft|consensus|gossip)`)
	all := map[string]bool{}
	for _, file := range files {
		log, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range loud.FindAllString(colors.ReplaceAllString(string(log), ""), -1) {
			if !cluster.MatchString(line) {
				all[strings.TrimPrefix(file, dir)+": "+line] = true
			}
		}
	}
	return all
}
