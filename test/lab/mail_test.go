//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/notify/mailtest"
)

// processOfAgent returns the ID that this machine has for the agent of a host.
func processOfAgent(t *testing.T, h ft.HostID) int {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	if err := syscall.Connect(fd, &syscall.SockaddrUnix{Name: socket(h)}); err != nil {
		t.Fatal(err)
	}
	peer, err := syscall.GetsockoptUcred(fd, syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	if err != nil || peer.Pid <= 1 {
		t.Fatal(peer, err)
	}
	return int(peer.Pid)
}

// Two hosts that do not vote get a receiver by a reload.
func TestAlarmsArriveByMail(t *testing.T) {
	withSettings(t)
	settled(t, "host-b")
	server := mailtest.StartBeside(t, processOfAgent(t, "host-b"), "host-b")
	ca, err := os.ReadFile(server.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	table := fmt.Sprintf("[[mail]]\nname = 'admins'\nserver = %q\nfrom = 'ftagent@example.org'\nto = 'ops@example.org'\n"+
		"user = %q\npassword_file = '/run/mail.password'\nca_file = '/run/mail.pem'", server.Address, mailtest.User)
	for _, h := range []ft.HostID{"host-d", "host-f"} {
		lab(t, "exec", string(h), "sh", "-ec", `echo "$0" >>/etc/ftagent/ftagent.toml; echo "$1" >/run/mail.password; echo "$2" >/run/mail.pem`, table, mailtest.Password, string(ca))
		syscall.Kill(processOfAgent(t, h), syscall.SIGHUP)
	}
	var all []mailtest.Mail
	count := func(words string) (n int) {
		all = append(all, server.Take(t)...)
		for _, m := range all {
			n += min(1, strings.Count(m.Subject+m.Body, words))
		}
		return n
	}
	var awaited []string
	await := func(words string) {
		t.Helper()
		took := eventually(t, 3*time.Minute, "a mail with "+words, func() error {
			if count(words) == 0 {
				return fmt.Errorf("got %q", all)
			}
			return nil
		})
		t.Logf("after %v: %s", took.Round(time.Second), all[len(all)-1].Subject)
		awaited = append(awaited, words)
	}
	eventually(t, time.Minute, "a test", func() error {
		if out, errs, code := ftctl(t, "host-b", "notify", "test", "admins"); code != 0 {
			return errors.New(out + errs)
		}
		return nil
	})
	await("this is a test")

	first := leaderOf(t, "host-b")
	lab(t, "crash", string(first))
	await(string(first) + " is dead")

	s, err := status(t, "host-b")
	if err != nil {
		t.Fatal(err)
	}
	follower := slices.DeleteFunc([]ft.HostID{"host-a", "host-c", "host-e"}, func(h ft.HostID) bool { return h == first || h == *s.Leader })[0]
	lab(t, "crash", string(follower))
	await("has had no leader")
	powerOn(t, first, follower)
	await("can reach a leader again")
	for _, words := range awaited {
		if n := count(words); n != 1 {
			errorf(t, "got %d mails with %q, want 1: %q", n, words, all)
		}
	}
}
