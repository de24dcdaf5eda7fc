//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// alarm waits until the status shows an alarm with this code and text.
func alarm(t *testing.T, code, text string) {
	t.Helper()
	eventually(t, 2*time.Minute, fmt.Sprintf("an alarm %s %q", code, text), func() error {
		s, err := status(t, "host-b")
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == code && strings.Contains(a.Text, text) }) {
			return fmt.Errorf("alarms %+v", s.Alarms)
		}
		return nil
	})
}

// quiet waits until no alarm is left.
func quiet(t *testing.T) {
	t.Helper()
	eventually(t, 2*time.Minute, "no alarms", func() error {
		s, err := status(t, "host-b")
		if err == nil && (len(alarms(s)) > 0 || !s.Settled) {
			err = fmt.Errorf("settled %v %s, alarms %+v", s.Settled, s.Unsettled, s.Alarms)
		}
		return err
	})
}

// The libvirtd of one host is killed, frozen and restarted: an alarm names the host, its guests still count, and the
// cluster recovers by itself.
func TestLibvirtTroubles(t *testing.T) {
	placed(t, "swap")
	for _, tt := range []struct{ name, breakIt, repair, text string }{
		{"killed", "kill", "start", "on host-d, libvirt is not running"},
		{"frozen", "stop", "cont", "libvirt does not answer"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lab(t, "daemon", "host-d", tt.breakIt)
			alarm(t, ft.AlarmHypervisor, tt.text)
			s, err := status(t, "host-b")
			if err != nil || s.Summary.Pairs != 6 || s.Summary.Unknown+s.Summary.Unprotected != 0 {
				t.Errorf("with libvirt %s: %+v, %v: want all six pairs with both halves still", tt.name, s.Summary, err)
			}
			lab(t, "daemon", "host-d", tt.repair)
			quiet(t)
		})
	}
	t.Run("restarted", func(t *testing.T) {
		lab(t, "daemon", "host-d", "restart")
		quiet(t)
		if s, err := status(t, "host-b"); err != nil || s.Summary.Compliant+s.Summary.NonCompliant != 6 {
			t.Errorf("after the restart: %+v, %v", s.Summary, err)
		}
	})
	t.Run("absent when the agent starts", func(t *testing.T) {
		lab(t, "agent", "host-d", "stop")
		lab(t, "daemon", "host-d", "kill")
		lab(t, "agent", "host-d", "start")
		alarm(t, ft.AlarmHypervisor, "on host-d, libvirt is not running")
		lab(t, "daemon", "host-d", "start")
		quiet(t)
		if s, err := status(t, "host-b"); err != nil || s.Summary.Compliant+s.Summary.NonCompliant != 6 {
			t.Errorf("afterwards: %+v, %v", s.Summary, err)
		}
	})
}

// A destination whose libvirtd is frozen is refused before anything moves, because a migration to it would hang its
// source for ever.
//
//test:long
func TestFrozenDestinationIsRefused(t *testing.T) {
	placed(t, "swap")
	// The leader does not know yet that host-c is frozen, so it still plans a move there.
	lab(t, "daemon", "host-c", "stop")
	out, errs, code := ftctl(t, "host-b", "rebalance", "--approach", "swap", "--yes")
	if code != 1 || !regexp.MustCompile(`libvirt (does|did) not answer`).MatchString(out+errs) {
		t.Errorf("exit %d, want 1 and what is wrong with host-c\n%s%s", code, out, errs)
	}
	lab(t, "daemon", "host-c", "cont")
	quiet(t)
	wantAt(t, guestHosts{"vm-1s": "host-b", "vm-5s": "host-c"})
	must(t, "rebalance", "--approach", "auto", "--yes")
	t.Logf("\n%s", lab(t, "verify"))
}

// A destination that already has a guest of the same name refuses the migration; nothing is lost.
//
//test:long
func TestDestinationRefusesTheGuest(t *testing.T) {
	placed(t, "swap")
	xml := lab(t, "virsh", "host-b", "dumpxml", "--inactive", "vm-1s")
	xml = without(without(xml, "<uuid>", "</uuid>"), "<metadata>", "</metadata>")
	file := filepath.Join(dir, "clash.xml")
	if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
		t.Fatal(err)
	}
	lab(t, "virsh", "host-c", "define", file)
	defer lab(t, "virsh", "host-c", "undefine", "vm-1s")
	out, errs, code := ftctl(t, "host-b", "rebalance", "--approach", "swap", "--yes")
	if code != 1 || !strings.Contains(out+errs, "host-c already has a guest vm-1s") {
		t.Errorf("exit %d, want 1 and who refuses what\n%s%s", code, out, errs)
	}
	wantAt(t, guestHosts{"vm-1s": "host-b"})
	t.Logf("\n%s", lab(t, "verify"))
}

// The leader is killed while idle: another host takes over and shows the same state.
func TestLeaderKilled(t *testing.T) {
	placed(t, "swap")
	old := leaderOf(t, "host-b")
	lab(t, "agent", string(old), "kill")
	took := eventually(t, time.Minute, "a new leader", func() error {
		s, err := status(t, "host-b")
		if err == nil && *s.Leader == old {
			err = errors.New("still the old one")
		}
		return err
	})
	t.Logf("a new leader after %v", took.Round(10*time.Millisecond))
	lab(t, "agent", string(old), "start")
	if s := settled(t, "host-b"); s.Summary.Compliant+s.Summary.NonCompliant != 6 {
		t.Errorf("the new leader's view: %+v", s.Summary)
	}
}

// A voter that is cut off does not answer for the cluster; the majority does.
func TestMinorityCutOff(t *testing.T) {
	placed(t, "swap")
	lost := leaderOf(t, "host-b")
	lab(t, "link", string(lost), "down")
	defer lab(t, "link", string(lost), "up")
	eventually(t, time.Minute, "a leader on the majority's side", func() error {
		s, err := status(t, "host-b")
		if err == nil && *s.Leader == lost {
			err = errors.New("still the one that was cut off")
		}
		return err
	})
	eventually(t, time.Minute, "no leader on the minority's side", func() error {
		_, errs, code := ftctl(t, lost, "status", "--timeout", "3s")
		if code != 4 {
			return fmt.Errorf("exit %d: %s", code, errs)
		}
		return nil
	})
	if _, errs, code := ftctl(t, lost, "rebalance", "--yes", "--timeout", "3s"); code != 4 {
		t.Errorf("rebalance on the minority's side: exit %d, want 4: %s", code, errs)
	}
	lab(t, "link", string(lost), "up")
	settled(t, "host-b")
	settled(t, lost)
}

// put writes a file inside a host.
func put(t *testing.T, h ft.HostID, path, text string) {
	t.Helper()
	lab(t, "exec", string(h), "sh", "-c", `umask 077; printf '%s' "$1" >"$2"`, "-", text, path)
}

// withConfig runs the agent of a host in the foreground with a changed configuration, until it ends or for 20 s.
func withConfig(t *testing.T, h ft.HostID, script string) (out string, code int) {
	t.Helper()
	const file = "/etc/ftagent/changed.toml"
	put(t, h, file, lab(t, "exec", string(h), "sed", script, "/etc/ftagent/ftagent.toml"))
	stdout, stderr, code := command(t, exec.Command("./lab", "exec", string(h), "timeout", "20", bin("ftagent"), "run", "--config", file))
	return stdout + stderr, code
}

// stopped is the exit code of an agent that ran until timeout stopped it.
const stopped = 124

// An agent whose host name is already taken reports that and stops.
func TestTwoHostsWithOneName(t *testing.T) {
	placed(t, "swap")
	lab(t, "agent", "host-f", "stop")
	for _, name := range []string{"host.pem", "host.key"} {
		put(t, "host-f", "/etc/ftagent/other-"+name, lab(t, "exec", "host-d", "cat", "/etc/ftagent/"+name))
	}
	out, code := withConfig(t, "host-f", `s|name = "host-f"|name = "host-d"|; s|/etc/ftagent/host|/etc/ftagent/other-host|`)
	if code != 2 || !strings.Contains(out, `host name "host-d" is taken by 10.77.0.14`) {
		t.Errorf("exit %d, want 2 and who has the name:\n%s", code, out)
	}
	lab(t, "agent", "host-f", "start")
	quiet(t)
}

// A host with a different gossip key does not join, and reports why.
//
//test:long
func TestWrongGossipKey(t *testing.T) {
	placed(t, "swap")
	lab(t, "agent", "host-f", "stop")
	eventually(t, time.Minute, "host-f gone", func() error { return hostIs(t, "host-f", false) })
	put(t, "host-f", "/etc/ftagent/wrong.key", "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n")
	out, code := withConfig(t, "host-f", `s|key_file = .*|key_file = "/etc/ftagent/wrong.key"|`)
	if code != stopped || !strings.Contains(out, "key") || !strings.Contains(out, "join") {
		t.Errorf("exit %d, want an agent that runs on and says what keeps it out:\n%s", code, out)
	}
	if err := hostIs(t, "host-f", false); err != nil {
		t.Error(err)
	}
	lab(t, "agent", "host-f", "start")
	settled(t, "host-b")
}

func hostIs(t *testing.T, h ft.HostID, alive bool) error {
	t.Helper()
	s, err := status(t, "host-b")
	if err != nil {
		return err
	}
	for _, k := range s.Hosts {
		if k.Name == h && (k.State == ft.StateAlive) != alive {
			return fmt.Errorf("%s is %v", h, k.State)
		}
	}
	return nil
}

// The API refuses a client without a certificate of the cluster's CA.
func TestClientWithoutCertificate(t *testing.T) {
	placed(t, "swap")
	out, errs, code := command(t, exec.Command("./lab", "exec", "host-b", "sh", "-c",
		"echo | timeout 60 openssl s_client -connect host-a:7947 -alpn http/1.1 -quiet -ign_eof 2>&1"))
	if !strings.Contains(out+errs, "certificate required") {
		t.Errorf("exit %d: %s%s: want the alert: certificate required", code, out, errs)
	}
	if _, errs, code := command(t, exec.Command("./lab", "exec", "host-b", bin("ftctl"), "--host", "host-a", "status")); code != 0 {
		t.Errorf("with the host's own certificate: exit %d: %s", code, errs)
	}
}

// Errors in the metadata of a guest are reported, and affect nothing else.
func TestMetadataFaults(t *testing.T) {
	placed(t, "swap")
	mark := func(h, guest, xml string) {
		t.Helper()
		lab(t, "virsh", h, "metadata", guest, "https://ftagent.org/xmlns/pair/1", "--key", "ft", "--live", "--config", "--set", xml)
	}
	mark("host-b", "vm-1s", `<pair name="vm-1" role="primary" mechanism="replicated"/>`)
	alarm(t, ft.AlarmRoles, "two guests claim to be its primary")
	s, err := status(t, "host-b")
	if err != nil {
		t.Fatal(err)
	}
	if i := slices.IndexFunc(s.Pairs, func(p overview.PairStatus) bool { return p.Name == "vm-1" }); i < 0 || s.Pairs[i].Status != ft.PairConflict {
		t.Errorf("vm-1: %+v, want conflict", s.Pairs)
	}
	mark("host-b", "vm-1s", `<pair name="vm-1"/>`)
	alarm(t, ft.AlarmMetadata, "role")
	mark("host-b", "vm-1s", `<pair name="vm-1" role="tertiary" mechanism="replicated"/>`)
	alarm(t, ft.AlarmMetadata, "tertiary")
	must(t, "pair", "set", "vm-1", "--primary", "host-a/vm-1p", "--secondary", "host-b/vm-1s")
	quiet(t)
	// ftagent leaves metadata in other namespaces alone.
	lab(t, "virsh", "host-b", "metadata", "vm-1s", "https://example.org/other", "--key", "x", "--live", "--config", "--set", "<x/>")
	must(t, "pair", "unset", "vm-1")
	eventually(t, time.Minute, "five pairs", func() error {
		s, err := status(t, "host-b")
		if err == nil && s.Summary.Pairs != 5 {
			err = fmt.Errorf("%+v", s.Summary)
		}
		return err
	})
	must(t, "pair", "set", "vm-1", "--primary", "host-a/vm-1p", "--secondary", "host-b/vm-1s")
	if xml := lab(t, "virsh", "host-b", "dumpxml", "--inactive", "vm-1s"); !strings.Contains(xml, `role="secondary"`) && !strings.Contains(xml, `role='secondary'`) || !strings.Contains(xml, "example.org/other") {
		t.Errorf("the persistent definition has lost something:\n%s", xml)
	}
	t.Logf("\n%s", lab(t, "verify"))
}

// The source's agent is killed in the middle of a plan: libvirt continues the migration, and the plan ends as it
// should.
func TestSourceAgentKilledInMidMigration(t *testing.T) {
	placed(t, "swap")
	cmd := exec.Command(bin("ftctl"), "--socket", socket("host-f"), "rebalance", "--approach", "swap", "--yes", "--wait=false")
	if out, errs, code := command(t, cmd); code != 0 {
		t.Fatalf("exit %d: %s%s", code, out, errs)
	}
	eventually(t, time.Minute, "a migration out of host-b", func() error {
		if out := lab(t, "virsh", "host-b", "domjobinfo", "vm-1s"); !strings.Contains(out, "Outgoing") && !strings.Contains(out, "Unbounded") {
			return errors.New(out)
		}
		return nil
	})
	lab(t, "agent", "host-b", "kill")
	lab(t, "agent", "host-b", "start")
	swapped(t)
}

// swapped waits until the plan of the first example has succeeded.
func swapped(t *testing.T) {
	t.Helper()
	eventually(t, 3*time.Minute, "six compliant pairs", func() error {
		s, err := status(t, "host-f")
		if err == nil && (s.Summary.Compliant != 6 || s.Run == nil || s.Run.Outcome == ft.RunRunning) {
			err = fmt.Errorf("%+v %+v", s.Summary, s.Run)
		}
		return err
	})
	wantAt(t, guestHosts{"vm-1s": "host-c"})
	t.Logf("\n%s", lab(t, "verify"))
}

// Runs the tests of package virt against a real libvirtd.
//
//test:story
func TestVirtOnRealLibvirt(t *testing.T) {
	lab(t, "mend")
	t.Cleanup(func() { lab(t, "configure") }) // without the setting below
	t.Setenv("FTLAB_RESTORE", "false")        // or the leader would give their guests secondaries
	lab(t, "configure")
	// a second bridge, to connect a guest to; the agent may have made it for a secondary
	if labErr("exec", "host-a", "ip", "link", "add", ft.COLOBridge, "up", "type", "bridge") == nil {
		t.Cleanup(func() { _ = labErr("exec", "host-a", "ip", "link", "del", ft.COLOBridge) })
	}
	cmd := exec.Command("go", "test", "-tags", "lab,libvirt_native", "-count=1", "-v", "-run", "^TestLab", "../../internal/machine/virt")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1", "FTLAB_SOCKET="+filepath.Join(dir, "run", "host-a", "libvirt", "libvirt-sock"),
		"FTLAB_DEST_SOCKET="+filepath.Join(dir, "run", "host-b", "libvirt", "libvirt-sock"), "FTLAB_DEST_URI=qemu+tls://host-b/system")
	out, errs, code := command(t, cmd)
	if code != 0 || !strings.Contains(out, "--- PASS: TestLab") || strings.Contains(out, "--- SKIP") {
		t.Logf("\n%s%s", out, errs)
		fatalf(t, "exit %d: %q", code, regexp.MustCompile(`(conform|lab|gate)\w*_test\.go:.*`).FindAllString(out, -1))
	}
}
