//go:build lab

package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/archive/store/storetest"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
)

const (
	// archiveHost runs no agent in these tests, and is behind a link of 50 ms and archiveMbit.
	archiveHost = ft.HostID("host-f")
	archiveMbit = 100
	archiveDir  = "/var/lib/ftagent-archive"
	archiveLog  = "/var/log/ftagent-archive.log"
	oldChain    = 127 // points
)

// farSite is the lab's archive.
type farSite struct {
	t testing.TB
	// authority is a configuration with the lab's CA beside it.
	authority string
}

// newFarSite joins the archive, and does not start it. The lab must be made anew afterwards.
func newFarSite(t *testing.T, guests ...string) *farSite {
	s := newArchiveHost(t)
	lab(t, "distant", string(archiveHost), "50", fmt.Sprint(archiveMbit))
	s.join(guests...)
	return s
}

// newArchiveHost takes the archive's host out of the cluster. Its link is as fast as those of the other hosts.
func newArchiveHost(t testing.TB) *farSite {
	s := &farSite{t: t, authority: filepath.Join(t.TempDir(), "ftagent.toml")}
	if err := os.Symlink(filepath.Join(dir, "pki"), filepath.Join(filepath.Dir(s.authority), "ca")); err != nil {
		t.Fatal(err)
	}
	lab(t, "agent", string(archiveHost), "stop")
	t.Cleanup(func() {
		if log, _ := outputOf("tail", "-n", "60", outside(archiveHost, archiveLog)); t.Failed() {
			t.Logf("the archive's log:\n%s", log)
		}
	})
	return s
}

func (s *farSite) join(guests ...string) {
	file := filepath.Join(dir, "shared/far.invitation")
	defer os.Remove(file)
	s.t.Log(must(s.t, append([]string{"archive", "invite", "far", "--config", s.authority, "--out", file}, guests...)...))
	s.t.Log(s.ftctl("archive", "join", "/run/lab/shared/far.invitation"))
}

func (s *farSite) sh(script string, args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(lab(s.t, append([]string{"exec", string(archiveHost), "bash", "-ec", script, "-"}, args...)...))
}

func (s *farSite) try(args ...string) (stdout, stderr string, code int) {
	return command(s.t, exec.Command("./lab", append([]string{"exec", string(archiveHost), bin("ftctl")}, args...)...))
}

func (s *farSite) ftctl(args ...string) string {
	s.t.Helper()
	out, errs, code := s.try(args...)
	if code != 0 {
		fatalf(s.t, "on the archive, ftctl %q: exit %d\n%s%s", args, code, out, errs)
	}
	return out
}

func (s *farSite) refuses(words string, args ...string) {
	s.t.Helper()
	if out, errs, code := s.try(args...); code != 5 || !strings.Contains(strings.Join(strings.Fields(errs), " "), words) {
		errorf(s.t, "ftctl %q: exit %d, want 5 and %q\n%s%s", args, code, words, out, errs)
	}
}

// restart kills the archive if it runs, and starts it with these settings. Programs in /run/bin come before the system's.
func (s *farSite) restart(settings ...string) {
	s.kill()
	s.sh(`printf '%s\n' 'boot_files = ["/run/lab/shared", "/etc/qemu"]' 'keep_free = "64MiB"' "${@:2}" >/etc/ftagent-archive/archive.toml
		PATH=/run/bin:$PATH setsid "$1" archive </dev/null &>>`+archiveLog+` & echo $! >/run/archive.pid`, append([]string{bin("ftagent")}, settings...)...)
}

func (s *farSite) kill() {
	s.sh(`[ ! -e /run/archive.pid ] || { kill -9 $(</run/archive.pid); rm /run/archive.pid; flock ` + archiveDir + `/lock true; }`)
}

// killWhileMerging lets a merge hang until the guest has got another restore point, and then kills the archive.
func (s *farSite) killWhileMerging(guest string, settings ...string) {
	s.sh(`mkdir -p /run/bin; printf '#!/bin/sh\ncase "$*" in */fold-*) touch /run/folding; exec sleep 600;; esac\nexec /usr/bin/qemu-nbd "$@"\n' >/run/bin/qemu-nbd; chmod +x /run/bin/qemu-nbd`)
	s.restart(settings...)
	eventually(s.t, 3*time.Minute, "a fold", func() error { return labErr("exec", string(archiveHost), "rm", "/run/folding") })
	s.nextPoint(guest)
	s.kill()
	s.sh("rm /run/bin/qemu-nbd; ls " + archiveDir + "/*/fold-*")
}

// age stops the archive, and lengthens a guest's chain, so that the next point is the 127th, as with the default settings.
func (s *farSite) age(guest string) {
	s.kill()
	g, err := store.Store{Dir: outside(archiveHost, archiveDir)}.Guest(s.points(guest).UUID)
	if err := errors.Join(err, storetest.Repeat(g, oldChain-1)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *farSite) wantOld(guest string) {
	if has := s.points(guest); has.Points < oldChain {
		errorf(s.t, "%s has %d points, want at least %d", guest, has.Points, oldChain)
	}
}

// awaitGrowth returns when the archive's directory has grown by so many MiB.
func (s *farSite) awaitGrowth(mib int) {
	s.sh(`size() { du -sm `+archiveDir+` | cut -f1; }; end=$(($(size) + $1)); until [ $(size) -ge $end ]; do sleep 0.2; done`, fmt.Sprint(mib))
}

func (s *farSite) points(guest string) ui.GuestPoints {
	var answer ui.PointsAnswer
	if out, _, _ := s.try("points", guest, "-o", "json"); json.Unmarshal([]byte(out), &answer) != nil {
		return ui.GuestPoints{}
	}
	return answer.Guests[0]
}

// nextPoint returns a point that was taken after the call.
func (s *farSite) nextPoint(guest string) (point ui.PointSummary) {
	s.t.Helper()
	since := time.Now()
	eventually(s.t, 4*time.Minute, "a new point of "+guest, func() error {
		<-time.After(time.Second)
		all := s.points(guest).List
		if len(all) == 0 || all[len(all)-1].Taken.Before(since) {
			return errors.New("none")
		}
		point = all[len(all)-1]
		pulls, _ := s.pulls()
		if !slices.ContainsFunc(pulls, func(p loggedPull) bool { return p.Point == point.Number }) {
			return errors.New("the log does not have its pull yet")
		}
		return nil
	})
	return point
}

// loggedPull is a line of the archive's log.
type loggedPull struct {
	Point    int
	Received uint64  `json:"received_bytes"`
	TookMS   float64 `json:"took_ms"`
}

func (p loggedPull) shareOfLink() float64 {
	return float64(p.Received) * 8 / p.TookMS / 1000 / archiveMbit
}

// shareOfLinkDuring returns how full the link is during some work. A whole pull also has handshakes, comparisons and checksums.
func (s *farSite) shareOfLinkDuring(work func()) float64 {
	received := func() (bytes float64) {
		fmt.Sscan(s.sh("cat /sys/class/net/eth0/statistics/rx_bytes"), &bytes)
		return bytes
	}
	before, began := received(), time.Now()
	work()
	return (received() - before) * 8 / time.Since(began).Seconds() / 1e6 / archiveMbit
}

// pulls returns those that have brought a point, and the bytes of all.
func (s *farSite) pulls() (all []loggedPull, received uint64) {
	log, _ := os.ReadFile(outside(archiveHost, archiveLog))
	for line := range bytes.Lines(log) {
		var p loggedPull
		json.Unmarshal(line, &p)
		if received += p.Received; p.Point > 0 {
			all = append(all, p)
		}
	}
	return all, received
}

// goesOnAfter requires a point after an event, for at most so many MiB.
func (s *farSite) goesOnAfter(what, guest string, mib uint64, event func()) {
	s.t.Helper()
	_, before := s.pulls()
	event()
	s.nextPoint(guest)
	_, after := s.pulls()
	if s.t.Logf("after %s, %d KiB have come", what, (after-before)>>10); after-before > mib<<20 {
		errorf(s.t, "after %s, %d MiB have come; want at most %d", what, (after-before)>>20, mib)
	}
}

func (s *farSite) wantAlarm(code string, want bool) {
	s.t.Helper()
	eventually(s.t, 2*time.Minute, fmt.Sprint("the alarm ", code, ": ", want), func() error {
		is, err := realStatus()
		if err == nil && slices.ContainsFunc(is.Alarms, func(a ft.Alarm) bool { return a.Code == code }) != want {
			err = fmt.Errorf("%+v", is.Alarms)
		}
		return err
	})
}

func (s *farSite) loseCluster() { lab(s.t, "crash", "host-a", "host-b", "host-c", "host-d", "host-e") }

// byTheManual types the block of docs/archive.md that restores db without ftagent.
func (s *farSite) byTheManual() {
	manual, err := os.ReadFile("../../docs/archive.md")
	_, rest, found := strings.Cut(string(manual), "```sh\n")
	if script, _, _ := strings.Cut(rest, "```"); err == nil && found {
		s.sh(script)
	} else {
		s.t.Fatalf("the manual has no such block: %v", err)
	}
}
