//go:build lab

package lab

import (
	"bytes"
	"cmp"
	"context"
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

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// dir is the state directory of the tests' own lab. A lab that a user has running is left alone. Runs with different
// FTLAB_TEST_DIR can go side by side.
var dir = cmp.Or(os.Getenv("FTLAB_TEST_DIR"), "/run/ftlab-test")

var hosts = []ft.HostID{"host-a", "host-b", "host-c", "host-d", "host-e", "host-f"}

func TestMain(m *testing.M) {
	os.Exit(func() int {
		if err := errors.Join(os.Setenv("FTLAB_DIR", dir), labErr("down"), labErr("up")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer func() {
			if err := labErr("down"); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}()
		return m.Run()
	}())
}

// fatalf ends a test. It repeats the message after the logs that cleanups print, where the end of a long log has it.
func fatalf(t testing.TB, format string, args ...any) {
	t.Helper()
	errorf(t, format, args...)
	t.FailNow()
}

// errorf is fatalf for a test that goes on.
func errorf(t testing.TB, format string, args ...any) {
	t.Helper()
	reason += fmt.Sprintf(format, args...) + "\n"
	t.Errorf(format, args...)
}

var reason string // of the test that runs

func labErr(args ...string) error {
	out, err := exec.Command("./lab", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("lab %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

func lab(t testing.TB, args ...string) string {
	t.Helper()
	var out, errs bytes.Buffer
	// With a frozen libvirtd, virsh would wait for ever.
	cmd := exec.Command("timeout", append([]string{"180", "./lab"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		fatalf(t, "lab %s: %v\n%s%s", strings.Join(args, " "), err, out.String(), errs.String())
	}
	return out.String()
}

// powerOn starts hosts and their agents, unless they run.
func powerOn(t testing.TB, some ...ft.HostID) {
	t.Helper()
	for _, h := range some {
		lab(t, "hostup", string(h))
		lab(t, "agent", string(h), "start")
	}
}

// bin returns the path of a program that make build has built.
func bin(name string) string {
	abs, err := filepath.Abs("../../bin/" + name)
	if err != nil {
		panic(err) // there is a working directory
	}
	return abs
}

func socket(h ft.HostID) string { return filepath.Join(dir, "run", string(h), "ftagent.sock") }

// ftctl runs ftctl against the agent of a host.
func ftctl(t testing.TB, at ft.HostID, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	return command(t, exec.Command(bin("ftctl"), append([]string{"--socket", socket(at)}, args...)...))
}

func command(t testing.TB, cmd *exec.Cmd) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("%v: %v", cmd.Args, err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// must runs ftctl against the agent of host-b, which does not vote, and requires exit code 0.
func must(t testing.TB, args ...string) string {
	t.Helper()
	out, errs, code := ftctl(t, "host-b", args...)
	if code != 0 {
		fatalf(t, "ftctl %s: exit %d\n%s%s", strings.Join(args, " "), code, out, errs)
	}
	return out
}

func status(t testing.TB, at ft.HostID) (overview.Status, error) {
	t.Helper()
	out, errs, code := ftctl(t, at, "status", "-o", "json")
	var s overview.Status
	if code != 0 {
		return s, fmt.Errorf("ftctl status on %s: exit %d: %s", at, code, errs)
	}
	return s, json.Unmarshal([]byte(out), &s)
}

// eventually repeats try until it succeeds, for at most the time within. It returns how long that took.
func eventually(t testing.TB, within time.Duration, what string, try func() error) time.Duration {
	t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return time.Since(began)
		}
		select {
		case <-ctx.Done():
			fatalf(t, "%s: not within %v: %v", what, within, err)
		case <-time.After(max(100*time.Millisecond, time.Since(began)/30)): // a try starts programs, which slows the guests
		}
	}
}

// settled waits until the agent of a host returns a settled view in which all six hosts are alive.
func settled(t testing.TB, at ft.HostID) overview.Status {
	t.Helper()
	var s overview.Status
	eventually(t, 2*time.Minute, "a settled leader", func() (err error) {
		if s, err = status(t, at); err != nil {
			return err
		}
		if !s.Settled {
			return errors.New(s.Unsettled)
		}
		alive := 0
		for _, h := range s.Hosts {
			if h.State == ft.StateAlive {
				alive++
			}
		}
		if alive != len(hosts) {
			return fmt.Errorf("%d of %d hosts are alive", alive, len(hosts))
		}
		return nil
	})
	return s
}

// placed starts an agent on every host, and starts the guests of an example that are not where they belong.
func placed(t testing.TB, example string) overview.Status {
	t.Helper()
	lab(t, "mend")
	stand(t)
	lab(t, "guests", example)
	s := settled(t, "host-b")
	eventually(t, 2*time.Minute, "six pairs with both halves", func() (err error) {
		if s, err = status(t, "host-b"); err != nil {
			return err
		}
		if c := s.Summary; c.Compliant+c.NonCompliant != 6 || len(alarms(s)) > 0 {
			return fmt.Errorf("%+v %v", c, s.Alarms)
		}
		return nil
	})
	return s
}

// stand ends the plan of an earlier test, and any that would follow it. If the plan does not end, stand logs its state
// and restarts the lab, so that later tests do not fail for the same reason.
func stand(t testing.TB) {
	t.Helper()
	defer func() {
		if t.Failed() {
			tellPlan(t)
			if err := errors.Join(labErr("down"), labErr("up")); err != nil {
				t.Log(err)
			}
		}
	}()
	eventually(t, 2*time.Minute, "nothing that moves", func() error {
		s, err := status(t, "host-b")
		if err != nil || s.Run == nil || s.Run.Outcome != ft.RunRunning && s.Run.Outcome != ft.RunPartly {
			return err
		}
		if out, errs, code := ftctl(t, "host-b", "cancel", "--abort-running", "--reason", "the test is over"); code != 0 {
			return errors.New(out + errs)
		}
		if s.Run.Outcome == ft.RunRunning {
			return fmt.Errorf("%+v", s.Run)
		}
		return nil
	})
}

// tellPlan logs what each host and its libvirt say about a plan. A missing answer is logged too.
func tellPlan(t testing.TB) {
	t.Helper()
	out, errs, _ := ftctl(t, "host-b", "plan", "show")
	t.Logf("ftctl plan show\n%s%s", out, errs)
	const look = `grep -a "order=" /var/log/ftagent.log | tail -n 6
		virsh list --all --name | while read -r g; do [ -z "$g" ] || { echo "$g: $(virsh domstate --reason "$g")"; virsh domjobinfo "$g" | grep -v "^ *$"; }; done`
	for _, h := range hosts {
		out, err := exec.Command("timeout", "20", "./lab", "exec", string(h), "sh", "-c", look).CombinedOutput()
		t.Logf("%s: %v\n%s", h, err, out)
	}
}

// alarms returns the alarms that must clear soon. The alarm about two hosts with one name is left out: it stays for
// some minutes after the second host has gone.
func alarms(s overview.Status) []ft.Alarm {
	return slices.DeleteFunc(slices.Clone(s.Alarms), func(a ft.Alarm) bool { return a.Code == ft.AlarmSameName })
}

// places returns, for each guest, the hosts on which libvirt lists it, running or paused. which: other options for
// virsh list.
func places(t testing.TB, which ...string) map[string][]ft.HostID {
	t.Helper()
	at := map[string][]ft.HostID{}
	for _, h := range hosts {
		for _, guest := range strings.Fields(lab(t, append([]string{"virsh", string(h), "list", "--name"}, which...)...)) {
			at[guest] = append(at[guest], h)
		}
	}
	return at
}

type guestHosts map[string]ft.HostID

// wantAt checks that each guest is on the given host and nowhere else.
func wantAt(t testing.TB, want guestHosts) {
	t.Helper()
	at := places(t)
	for guest, host := range want {
		if !slices.Equal(at[guest], []ft.HostID{host}) {
			errorf(t, "%s is on %v, want %s alone", guest, at[guest], host)
		}
	}
}

// without cuts out the first piece of text that begins with from and ends with to.
func without(text, from, to string) string {
	before, rest, _ := strings.Cut(text, from)
	_, after, _ := strings.Cut(rest, to)
	return before + after
}

func leaderOf(t testing.TB, at ft.HostID) ft.HostID {
	t.Helper()
	s := settled(t, at)
	return *s.Leader
}
