package agent_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
)

// awaitHostAlarm waits until the status has the alarm with this code about a host, or does not have it.
func (c *cluster) awaitHostAlarm(code, letter string, want bool) {
	c.t.Helper()
	c.settledWith("a", func(s overview.Status) bool {
		return want == slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == code && a.Host == hostOf(letter) })
	})
}

func (c *cluster) restartAgentAfter(letter string, change func(*node)) {
	c.stop(c.nodes[letter])
	change(c.nodes[letter])
	c.start(letter)
}

func TestAHookThatCannotBeExecutedIsCritical(t *testing.T) {
	withRequired(t, func(_ *testing.T, c *cluster) {
		c.restartAgentAfter("b", func(n *node) {
			n.hasNoLibvirtHook = true
			hookRefusals.Store(n.Host, "Hook script execution failed: unexpected exit status 126: libvirt:  error : cannot execute binary /etc/libvirt/hooks/qemu.d/50-ftagent: Permission denied")
		})
		defer hookRefusals.Delete(c.nodes["b"].Host)
		c.awaitFlaw(overview.FlawHost)
		c.onA("check", 2, "no guest can start on host-b")
	})
}

func TestAReplicaWithADamagedStateDegradesItsGuest(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		c.restartAgentAfter("b", func(*node) {
			if err := os.WriteFile(filepath.Join(c.dataDirOf("b"), "fate-"+uuidOf("web")+".host-b.json"), []byte("{"), 0o600); err != nil {
				t.Fatal(err)
			}
		})
		c.awaitFlaw(overview.FlawHost)
		c.onA("status web", 0, "its stored state is damaged")
	})
}

func TestATPMStateThatIsNotSentDegradesItsGuest(t *testing.T) {
	withCreatedWeb(t, "abf", func(d *qemusim.Definition) { d.TPM = "2.0" }, func(_ *testing.T, c *cluster) {
		c.awaitFlaw("")
		c.webOn("b", func(*qemusim.Domain) { c.nodes["b"].KVM().Fail["keep-tpm"] = errors.New("no space") })
		c.webOn("f", func(*qemusim.Domain) { c.nodes["f"].KVM().TPMs[uuidOf("web")] = "a new key" })
		c.awaitFlaw(overview.FlawHost)
		c.onA("status web", 0, "cannot send the TPM state of web to its replica on host-b")
		c.webOn("b", func(*qemusim.Domain) { delete(c.nodes["b"].KVM().Fail, "keep-tpm") })
		c.awaitFlaw("")
	})
}

func TestAQEMUThatCannotMirrorAnyMoreDegradesTheGuest(t *testing.T) {
	withRequired(t, func(_ *testing.T, c *cluster) {
		c.restartAgentAfter("b", func(n *node) { n.SetUnable(ft.Unable{Mirror: "its QEMU was built without the human monitor"}) })
		c.awaitFlaw(overview.FlawHost)
		c.awaitHostAlarm(ft.AlarmUnsupported, "b", true)
	})
}

func TestDirectoriesThatCannotBeWrittenDegradeTheGuest(t *testing.T) {
	withWebOn(t, "abf", autoFailover, func(t *testing.T, c *cluster) {
		data := c.dataDirOf("b")
		if err := os.Rename(data, data+".gone"); err != nil {
			t.Fatal(err)
		}
		c.awaitFlaw(overview.FlawHost)
		c.onA("status web", 0, "host-b cannot record a failover")
		if err := errors.Join(os.RemoveAll(data), os.Rename(data+".gone", data)); err != nil {
			t.Fatal(err)
		}
		c.awaitFlaw("")

		c.restartAgentAfter("b", func(n *node) {
			n.free = func(dir string) (uint64, error) { return map[string]uint64{data: 1 << 30}[dir], nil }
		})
		c.awaitLine(time.Minute, "web", "is degraded", func(g *overview.GuestStatus) bool { return g.IfLost.Flaw == overview.FlawHost })
		c.onA("status web", 0, "protected guests cannot start there")
	})
}

func TestLibvirtTakesItsCertificatesFromAnotherDirectory(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy += "[migration]\ntls = true\n"
		for letter, certified := range map[string]string{"b": "console.example.org", "d": "host-d"} {
			file, _, err := c.ca.Issue("consoles-"+letter, apitest.Cert{Names: []string{certified}})
			cert, readErr := os.ReadFile(file)
			if err != nil || readErr != nil {
				t.Fatal(err, readErr)
			}
			files := c.nodes[letter].files
			files["etc/libvirt/qemu.conf"] = &fstest.MapFile{Data: []byte(`default_tls_x509_cert_dir = "/etc/pki/consoles"`)}
			files["etc/pki/consoles/server-cert.pem"] = &fstest.MapFile{Data: cert}
			files["etc/pki/consoles/client-cert.pem"] = &fstest.MapFile{Data: cert}
		}
		c.up()
		c.awaitHostAlarm(ft.AlarmMigrationTLS, "b", true)
		c.awaitHostAlarm(ft.AlarmMigrationTLS, "d", false)
	})
}
