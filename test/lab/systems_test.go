//go:build lab

package lab

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A cluster in the middle of an upgrade: guests move from old hosts to new ones. They cannot go back, and preflight
// says so. The test needs hosts of two systems: make lab-systems.
//
//test:only-mixed
func TestOldAndNewHosts(t *testing.T) {
	systems := systemsOf(t)
	if systems["host-c"] == systems["host-e"] {
		t.Fatalf("all hosts are alike: SYSTEM=own,own,own,debian13 make lab-test RUN=%s", t.Name())
	}
	lab(t, "mend")
	lab(t, "guests", "clear")
	t.Cleanup(func() { lab(t, "guests", "clear") })
	define(t, "host-a", "old-p", "--memory", "96", "--nic-mbps", "100", "--pair", "old", "--role", "primary")
	define(t, "host-c", "old-s", "--memory", "96", "--nic-mbps", "100", "--pair", "old", "--role", "secondary", "--append", "lab.check=8,200")
	p := &protectedGuest{at: "host-a"}
	p.settled(t)

	for _, h := range []string{"host-d", "host-f"} {
		must(t, "cordon", h)
		t.Cleanup(func() { must(t, "uncordon", h) })
	}
	alive := func() error { return labErr("verify", "old-s") }
	eventually(t, 2*time.Minute, "the guest's first ticks", alive)
	must(t, "rebalance", "--yes", "--drain", "host-c")
	if l := p.line(t, "old"); l.FirstSecondary().Host != "host-e" {
		t.Errorf("the secondary went to %v, want host-e", l.FirstSecondary().Host)
	}
	eventually(t, time.Minute, "the guest whole", alive)
	f, code := preflight(t, "old", "host-c")
	if code != 5 || !slices.ContainsFunc(f.Checks, func(c ft.Check) bool {
		return c.Code == ft.RefusedVersion && c.Result == ft.CheckFails && c.Host == "host-c"
	}) {
		t.Errorf("from new to old: exit %d, %+v: want it refused for its version", code, f.Checks)
	}
}

// systemsOf returns the system of each host, by its name in FTLAB_SYSTEM.
func systemsOf(t *testing.T) map[ft.HostID]string {
	t.Helper()
	systems := map[ft.HostID]string{}
	for _, line := range strings.Split(strings.TrimSpace(lab(t, "systems")), "\n") {
		host, system, _ := strings.Cut(line, " ")
		systems[ft.HostID(host)] = system
	}
	return systems
}

// documented checks the table of systems in docs/install.md after a test has passed: the rows of the hosts' systems must
// have the versions that the hosts report, and "tested" in the test's column. A system that is not listed as tested is only logged.
func documented(t *testing.T, column string) {
	t.Helper()
	if t.Failed() {
		return
	}
	doc, err := os.ReadFile("../../docs/install.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(doc), "\n## Systems\n")
	var titles []string
	rows := map[string][]string{}
	for _, line := range strings.Split(table, "\n") {
		if cells := strings.Split(line, " | "); len(cells) > 2 {
			cells[0] = strings.TrimPrefix(cells[0], "| ")
			if titles == nil {
				titles = cells
			} else if slices.Contains(cells, "tested") {
				rows[cells[0]] = cells
			}
		}
	}
	at := slices.IndexFunc(titles, func(title string) bool { return strings.TrimSuffix(title, " |") == column })
	if at < 2 {
		t.Fatalf("docs/install.md has no table of systems with the column %q: %q", column, titles)
	}
	seen := map[string]bool{}
	for host, system := range systemsOf(t) {
		if seen[system] || strings.HasPrefix(system, "rhel9") { // which only stands in for one
			continue
		}
		seen[system] = true
		name, versions := versionsOf(t, host)
		if strings.HasSuffix(system, "-backports") {
			name += " with backports"
		}
		row, ok := rows[name]
		if !ok {
			t.Logf("docs/install.md does not list %s (libvirt and QEMU %s) as tested, where this test has passed", name, versions)
			continue
		}
		if row[1] != versions || !strings.HasPrefix(row[at], "tested") {
			errorf(t, "docs/install.md says of %s: %q, %q; want %q, tested", name, row[1], row[at], versions)
		}
	}
}

// versionsOf returns the name of a host's system, and the versions of its libvirt and QEMU as docs/install.md has them.
func versionsOf(t *testing.T, at ft.HostID) (system, versions string) {
	t.Helper()
	system = strings.TrimSpace(lab(t, "exec", string(at), "sh", "-c", `. /usr/lib/os-release; echo "${NAME% GNU/Linux} $VERSION_ID"`))
	out := lab(t, "exec", string(at), "virsh", "version", "--daemon")
	found := regexp.MustCompile(`(?s)hypervisor: QEMU (\d+\.\d+).*daemon: (\d+\.\d+)`).FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("virsh version on %s: %s", at, out)
	}
	return system, found[2] + ", " + found[1]
}
