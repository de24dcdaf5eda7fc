package ctl

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

// terminalDir, if set, makes TestRoundWithoutATerminal the process whose terminal is closed. It works in that directory.
const terminalDir = "FTCTL_TEST_TERMINAL"

// The terminal of ftctl maintain may be closed, or the program that reads its output may end: the round goes on, and so does
// the operator's program, which is running at that moment.
func TestRoundWithoutATerminal(t *testing.T) {
	if dir := os.Getenv(terminalDir); dir != "" {
		roundIn(t, dir)
		return
	}
	for name, open := range map[string]func(*testing.T) (ours, theirs *os.File){"terminal": openTerminal, "pipe": openPipe} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			ours, theirs := open(t)
			c := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestRoundWithoutATerminal$")
			c.Env = append(os.Environ(), terminalDir+"="+dir)
			c.Stdin, c.Stdout, c.Stderr = theirs, theirs, theirs
			c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: name == "terminal"} // closing it then sends SIGHUP
			if err := errors.Join(c.Start(), theirs.Close()); err != nil {
				t.Fatal(err)
			}
			said := make(chan string)
			go func() {
				var all strings.Builder
				b := make([]byte, 4096)
				for !strings.Contains(all.String(), "the program runs") {
					n, err := ours.Read(b)
					if all.Write(b[:n]); err != nil {
						break
					}
				}
				said <- all.String()
			}()
			if text := <-said; !strings.Contains(text, "the program runs") {
				t.Errorf("it ended too early:\n%s", text)
			}
			if err := errors.Join(ours.Close(), os.WriteFile(filepath.Join(dir, "closed"), nil, 0o600)); err != nil {
				t.Fatal(err)
			}
			_ = c.Wait() // the test in it cannot print its result
			ran, err := os.ReadFile(filepath.Join(dir, "ran"))
			if got := strings.Join(strings.Fields(string(ran)), " "); err != nil || got != "host-2 host-3 host-1" {
				t.Errorf("the program has ended for %q, %v", got, err)
			}
			if is, err := os.ReadFile(filepath.Join(dir, "is")); string(is) != "0 done" {
				t.Errorf("the round ended with %q, %v", is, err)
			}
		})
	}
}

// roundIn carries out a round whose program waits for the end of the terminal.
func roundIn(t *testing.T, dir string) {
	all := make(chan os.Signal, 1) // starts the runtime's goroutine for signals, which must not be part of a bubble
	signal.Notify(all, syscall.SIGUSR1)
	program := filepath.Join(dir, "program")
	script := fmt.Sprintf("#!/bin/sh\ncd %s\necho the program runs\nuntil [ -e closed ]; do sleep 0.01; done\nsleep 0.1\necho it goes on\necho $1 >>ran\n", dir)
	if err := os.WriteFile(program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(numbered(3, 3, 0))
		code := runWithLeader(t.Context(), Options{
			Args: []string{"maintain", "--all", "--each", program, "--yes"}, Stdin: strings.NewReader(""), Stdout: os.Stdout, Stderr: os.Stderr,
			IgnoreHangUp: IgnoreHangUp, By: "ann@host-a", ConfigFile: "/nonexistent/ftagent.toml", Connect: func(Target) (Cluster, error) { return f, nil },
		})
		is := fmt.Sprintf("%d %v", code, f.Ledger.Controls.Maintenance.Phase)
		if err := os.WriteFile(filepath.Join(dir, "is"), []byte(is), 0o600); err != nil {
			t.Error(err)
		}
	})
}

func openPipe(t *testing.T) (ours, theirs *os.File) {
	ours, theirs, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	return ours, theirs
}

// openTerminal opens a new terminal: what people see, and what programs use.
func openTerminal(t *testing.T) (ours, theirs *os.File) {
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(ours.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(ours.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		theirs, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return ours, theirs
}
