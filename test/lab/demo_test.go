//go:build lab

package lab

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The story of make lab-demo: the guest has all its orders after another boot. Nothing is left of its own lab, also after Ctrl-C.
//
//test:long
func TestLabDemo(t *testing.T) {
	lab(t, "guests", "clear") // its own need the processors
	t.Run("to its end", func(t *testing.T) {
		said, err := labDemo(t, func(*os.Process) {})
		answers := regexp.MustCompile(`(?s)boot (\w+), orders on disk: apples bread cheese\n.*has lost its power` +
			`.*boot (\w+), orders on disk: apples bread cheese\n.*protected again.*It moves back.*boot (\w+), .*4 moves done, 0 failed`).FindStringSubmatch(said)
		if err != nil || answers == nil || answers[1] == answers[2] || answers[2] != answers[3] {
			t.Errorf("%v: want the same orders from two boots, and no boot in the move", err)
		}
	})
	t.Run("Ctrl-C", func(t *testing.T) {
		said, err := labDemo(t, func(p *os.Process) {
			if err := syscall.Kill(-p.Pid, syscall.SIGINT); err != nil {
				t.Error(err)
			}
		})
		if err == nil || strings.Contains(said, "protected again") {
			t.Errorf("%v: want it to stop", err)
		}
	})
}

// labDemo runs make lab-demo as a terminal would, calls meanwhile when its first guests start, and checks that it leaves nothing.
func labDemo(t *testing.T, meanwhile func(*os.Process)) (string, error) {
	t.Helper()
	const prefixes = "/run/ftdemo-*/lab/prefix"
	others, _ := filepath.Glob(prefixes) // the patterns here are valid
	var said bytes.Buffer
	cmd := exec.Command("make", "-s", "-C", "../..", "lab-demo")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &said, &said, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if cmd.ProcessState == nil { // the test has failed
			_, _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGINT), cmd.Wait()
		}
		t.Log(&said)
	})
	var own string
	var prefix []byte
	eventually(t, 10*time.Minute, "a guest in the demo's lab", func() (err error) {
		all, _ := filepath.Glob(prefixes)
		if all = slices.DeleteFunc(all, func(p string) bool { return slices.Contains(others, p) }); len(all) != 1 {
			return errors.New("it has no lab")
		}
		own = filepath.Dir(all[0])
		if guests, _ := filepath.Glob(own + "/run/*/libvirt/qemu/*.xml"); len(guests) == 0 {
			return errors.New("none runs")
		}
		prefix, err = os.ReadFile(all[0])
		return err
	})
	meanwhile(cmd.Process)
	err := cmd.Wait()
	left, _ := filepath.Glob(filepath.Dir(own))
	networks, _ := filepath.Glob("/run/netns/" + strings.TrimSpace(string(prefix)) + "-*")
	processes, _ := filepath.Glob("/proc/[0-9]*")
	processes = slices.DeleteFunc(processes, func(p string) bool {
		mounts, _ := os.ReadFile(p + "/mountinfo") // it may have ended
		environment, _ := os.ReadFile(p + "/environ")
		return !bytes.Contains(append(mounts, environment...), []byte(filepath.Base(filepath.Dir(own))))
	})
	if left = slices.Concat(left, networks, processes); len(left) > 0 {
		t.Errorf("it leaves %v", left)
	}
	return said.String(), err
}
