//go:build lab

package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// The hosts of a guest and of the leader are restarted, one after the other, while the guest serves: it does not
// reboot, and its clients keep their connection.
func TestFleetMaintenance(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	s, err := status(t, p.at)
	if err != nil {
		t.Fatal(err)
	}
	hosts := []string{"host-b"}
	if leader := string(*s.Leader); !slices.Contains(hosts, leader) {
		hosts = append(hosts, leader)
	}
	from := ft.HostID("host-f")
	if slices.Contains(hosts, string(from)) {
		from = "host-d"
	}
	w := probe(t)
	began := time.Now()
	out, errs, code := ftctl(t, from, append([]string{"maintain", "--each", restarts(t), "--yes", "--wait", "4m"}, hosts...)...)
	t.Logf("%d hosts restarted in %v; longest silence %d ms\n%s", len(hosts), time.Since(began).Round(time.Second), silence(w, began), out)
	if code != 0 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	w.goesOn(t)
	steady(t, w.seen())
	p.mirrored(t, "")
	if s, err = status(t, from); err != nil || s.Controls == nil || s.Controls.Maintenance.Phase != ft.MaintenanceDone || len(s.Controls.Drains) > 0 {
		t.Errorf("%v: %+v: want it done, and all hosts open", err, s.Controls)
	}
}

// The guest of a COLO pair leaves its host by a switch, before the host is restarted. Its clients keep their connection, and
// it is protected again on a third host. It does not return, because only an operator may give up its old copy.
//
//test:long
func TestMaintenanceOfACOLOPair(t *testing.T) {
	p := newProtectedGuest(t, "host-b", false)
	p.protect(t, "host-c")
	w := probe(t)
	out, errs, code := ftctl(t, "host-f", "maintain", "host-b", "--each", restarts(t), "--yes", "--wait", "4m")
	t.Logf("\n%s%s", out, errs)
	if code != 0 {
		t.Fatalf("exit %d", code)
	}
	w.goesOn(t)
	steady(t, w.seen())
	if now := p.protected(t); now.Primary.Host != "host-c" || !strings.Contains(out, "host-b is empty") {
		t.Errorf("%+v, %+v", now.Primary, now.FirstSecondary())
	}
	if !strings.Contains(out, "web cannot return to host-b; only ftctl failback web") {
		t.Error("the round does not say how the guest can return")
	}
}

// restarts returns a program that cuts and restores the power of a host.
func restarts(t *testing.T) string {
	t.Helper()
	return restartsBy(t, "crash")
}

// restartsBy is restarts with another command of the lab that switches a host off.
func restartsBy(t *testing.T, off string) string {
	t.Helper()
	folder, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	restart := filepath.Join(t.TempDir(), "restart")
	script := fmt.Sprintf("#!/bin/sh -e\ncd %s\n./lab %s $1\n./lab hostup $1\n./lab agent $1 start\n", folder, off)
	if err := os.WriteFile(restart, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	return restart
}
