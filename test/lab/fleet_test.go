//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// All six hosts are restarted, one after the other, while guests serve and the leader dies on the way. The mirrored guest
// keeps its connection, its memory and its disk, misses no more than its switch-overs, and the guest in no pair keeps its memory.
// The etcd cluster always has its majority: enough members run, and while a host is off, they acknowledge writes.
//
//test:long
func TestWholeFleet(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	define(t, "host-d", "plain")
	t.Cleanup(func() { lab(t, "guests", "clear") })
	etcdGuests(t, map[string]ft.HostID{"etcd-1": "host-a", "etcd-2": "host-d", "etcd-3": "host-e"})
	p.mirrored(t, "host-c")
	settled(t, "host-f")

	folder, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	restart := filepath.Join(t.TempDir(), "restart")
	script := fmt.Sprintf(`#!/bin/sh -e
cd %s
put() { ./lab client curl -sS --fail --max-time 20 "http://10.78.0.11$1:2379/v3/kv/put" -d '{"key":"b2Zm","value":"b2Zm"}' >/dev/null; }
./lab crash $1
put 1 || put 2 || put 3 || { echo "etcd has no majority while $1 is off"; exit 1; }
./lab hostup $1
./lab agent $1 start
`, folder)
	if err := os.WriteFile(restart, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	w, data, majority := probe(t), write(t), watchMajority(t, "etcd")
	began, died := time.Now(), make(chan ft.HostID, 1)
	go func() { died <- leaderDies(t, 2) }()
	out, errs, code := ftctl(t, "host-f", "maintain", "--all", "--each", restart, "--yes", "--wait", "10m")
	t.Logf("%d hosts restarted in %v, the leader %s died; longest silence of the mirrored guest %d ms\n%s%s", len(hosts), time.Since(began).Round(time.Second), <-died, silence(w, began), out, errs)
	if code != 0 {
		t.Fatalf("exit %d", code)
	}
	w.goesOn(t)
	steady(t, w.seen())
	majority.end(t)
	data.end(t)
	quietInSwitches(t, w, began)
	p.mirrored(t, "")
	t.Logf("\n%s", lab(t, "verify", "plain"))
	s := settled(t, "host-a")
	if s.Controls == nil || s.Controls.Maintenance.Phase != ft.MaintenanceDone || len(s.Controls.Drains) > 0 {
		t.Errorf("%+v: want it done, and all hosts open", s.Controls)
	}
	for _, h := range hosts {
		if !strings.Contains(out, string(h)+" is empty") {
			t.Errorf("the report does not say that %s was emptied", h)
		}
	}
	must(t, "group", "unset", "etcd")
}

// quietInSwitches checks that web missed no more than its switch-overs: its longest silence was while it moved to the host of
// its replica.
func quietInSwitches(t *testing.T, w *prober, since time.Time) {
	t.Helper()
	var switches [][2]time.Time
	for line := range strings.Lines(must(t, "events", "--kind", "failover", "-o", "json")) {
		var e ft.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		switch {
		case e.Pair != "web" || e.At.Before(since):
		case strings.Contains(e.Text, "moves from"):
			switches = append(switches, [2]time.Time{e.At, time.Now()})
		case len(switches) > 0:
			switches[len(switches)-1][1] = e.At
		}
	}
	if len(switches) == 0 {
		t.Error("web did not move")
	}
	for _, event := range []string{"tcp-gap", "udp-gap"} {
		s := gap(w.seen(), event, since)
		quiet := time.Duration(s.MS) * time.Millisecond
		began := s.end().Add(-quiet)
		if !slices.ContainsFunc(switches, func(x [2]time.Time) bool { return began.Before(x[1]) && s.end().After(x[0]) && quiet <= x[1].Sub(x[0]) }) {
			t.Errorf("web was silent for %d ms from %s on (%s), but it moved at %v", s.MS, began.Format(time.TimeOnly), event, switches)
		}
	}
}

// majority watches how many members of a group run.
type majority struct {
	stop, over         chan struct{}
	once               sync.Once
	looks, least, keep int
}

func watchMajority(t *testing.T, group string) *majority {
	m := &majority{stop: make(chan struct{}), over: make(chan struct{})}
	t.Cleanup(m.halt)
	go func() {
		defer close(m.over)
		for {
			if s, err := anyStatus(t, ""); err == nil && s.Settled {
				for _, g := range s.Groups {
					if g.Name != group {
						continue
					}
					if m.keep = g.Keep; m.looks == 0 || g.Running < m.least {
						m.least = g.Running
					}
					m.looks++
				}
			}
			select {
			case <-m.stop:
				return
			case <-time.After(2 * time.Second):
			}
		}
	}()
	return m
}

func (m *majority) halt() {
	m.once.Do(func() { close(m.stop) })
	<-m.over
}

// end checks that there were always enough members.
func (m *majority) end(t *testing.T) {
	t.Helper()
	m.halt()
	if t.Logf("at least %d members ran, in %d looks", m.least, m.looks); m.looks == 0 || m.least < m.keep {
		t.Errorf("%d members ran, and %d must", m.least, m.keep)
	}
}

// leaderDies kills the leader's agent once this many batches of a maintenance are done, and starts it again when another
// host leads.
func leaderDies(t *testing.T, done int) ft.HostID {
	var was ft.HostID
	for t.Context().Err() == nil {
		if s, err := anyStatus(t, ""); err == nil && s.Controls != nil && s.Controls.Maintenance != nil && s.Controls.Maintenance.Done >= done {
			was = *s.Leader
			break
		}
		time.Sleep(time.Second)
	}
	if err := labErr("agent", string(was), "kill"); err != nil {
		t.Error(err)
	}
	for t.Context().Err() == nil {
		if s, err := anyStatus(t, was); err == nil && *s.Leader != was {
			break
		}
		time.Sleep(time.Second)
	}
	if err := labErr("agent", string(was), "start"); err != nil {
		t.Error(err)
	}
	return was
}

// anyStatus asks the hosts in turn, except one, until one knows a leader.
func anyStatus(t *testing.T, not ft.HostID) (s overview.Status, err error) {
	err = errors.New("no host answers")
	for _, h := range hosts {
		if h == not {
			continue
		}
		if s, err = status(t, h); err == nil && s.Leader != nil {
			return s, nil
		}
	}
	return s, errors.Join(err, errors.New("no leader"))
}
