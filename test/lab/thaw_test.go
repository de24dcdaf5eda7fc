//go:build lab

package lab

import (
	"strings"
	"testing"
)

// The command that systemd runs after the agent has died reaches libvirt for each guest that may be frozen, even with a broken
// configuration. This guest has no guest agent, so it stays marked while it runs.
//
//test:long
func TestThawingNeedsNoAgent(t *testing.T) {
	const host, name = "host-a", "frozen"
	emptyLab(t)
	(&proven{requiredGuest: &requiredGuest{protectedGuest: &protectedGuest{at: realAsks}, host: host, replica: "host-c"}}).settled(t)
	lab(t, "exec", host, "sh", "-ec", `echo "$0" >/run/frozen.xml; virsh create /run/frozen.xml`, `<domain type="qemu"><name>`+name+`</name><memory>65536</memory><os><type>hvm</type></os></domain>`)
	uuid, _ := virshOn(host, "domuuid", name)
	marker := "/var/lib/ftagent/frozen-" + strings.TrimSpace(uuid)
	lab(t, "agent", host, "kill")
	defer lab(t, "agent", host, "start")
	said := lab(t, "exec", host, "sh", "-c", `touch $1; ! $0 thaw 2>&1 && ls $1`, bin("ftagent"), marker)
	if t.Log(said); !strings.Contains(said, "guest-fsfreeze-thaw") || !strings.Contains(said, "virsh domfsthaw") {
		t.Error("libvirt was not asked to thaw the guest, or the failure is not explained")
	}
	lab(t, "virsh", host, "destroy", name)
	lab(t, "exec", host, "sh", "-ec", `echo broken >/run/broken.toml; $0 thaw --config /run/broken.toml; test ! -e $1`, bin("ftagent"), marker)
}
