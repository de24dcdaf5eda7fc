package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// The same problem on a thousand hosts is printed as one line.
func TestWhatIsSaidOfManyHostsIsSaidOnce(t *testing.T) {
	const few = 3
	s := fdmatrix.Status(numbered(1000, 40, 10))
	alarm := func(h ft.HostID, text string) {
		s.Alarms = append(s.Alarms, ft.Alarm{Code: "unlabelled", Host: h, Text: string(h) + text})
	}
	for _, h := range s.Hosts {
		alarm(h.Name, " has no datacenter label")
	}
	for _, h := range s.Hosts[:few] {
		alarm(h.Name, " has no pod label") // a few are printed one by one
	}
	s.Alarms = append(s.Alarms, ft.Alarm{Code: "voters", Text: "no quorum"}, ft.Alarm{Code: "voters", Text: "no quorum"})
	c := &fake{Reported: s}
	for _, command := range []string{"status", "check"} {
		out := ftctl(t.Context(), c, command).stdout
		if n := strings.Count(out, "ALARM "); n != 1+few+2 {
			t.Errorf("%s: %d alarms, want %d:\n%s", command, n, 1+few+2, out)
		}
		want := "host-1 has no datacenter label; the same on host-2, host-3, host-4, host-5, host-6, host-7, host-8, host-9 and 991 more"
		if !strings.Contains(out, want) {
			t.Errorf("%s: got\n%s\nwant %s", command, out, want)
		}
	}
	if out := ftctl(t.Context(), c, "status", "-o", "json").stdout; strings.Count(out, "has no datacenter label") != 1000 {
		t.Error("programs do not get all alarms")
	}
}

// A host is not taken for another one whose name begins with its own.
func TestAHostIsNotTakenForALongerName(t *testing.T) {
	s := numbered(20, 10, 60)
	for i := range s.Pairs {
		s.Pairs[i].Primary.Host, s.Pairs[i].FirstSecondary().Host = "host-1", "host-12"
	}
	s.Hosts[11].State = ft.StateDead
	out := ftctl(t.Context(), &fake{Reported: fdmatrix.Status(s)}, "status", "-o", "wide").stdout
	if want := "secondary's host is dead: host-12 (60)"; !strings.Contains(out, want) {
		t.Errorf("got\n%s\nwant %s", out, want)
	}
}
