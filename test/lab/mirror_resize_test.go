//go:build lab

package lab

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// The disks of a guest grow before and after a switchover, and a disk between them is detached. It keeps its replica throughout, and a
// failover finds what was written to the new parts.
//
//test:long
func TestDisksGrowAndGo(t *testing.T) {
	confirmFailovers(t)
	const goes, grows = "/var/lib/libvirt/images/goes.img", "/var/lib/libvirt/images/grows.img"
	remove := func() {
		for _, h := range hosts {
			_ = labErr("exec", string(h), "rm", "-f", goes, grows)
		}
	}
	lab(t, "mend")
	t.Cleanup(remove)
	lab(t, "exec", "host-b", "qemu-img", "create", "-q", "-f", "raw", goes, "4M")
	p := newProtectedGuest(t, "host-b", false, "--disk", goes+":raw:scsi")
	lab(t, "exec", "host-b", "qemu-img", "create", "-q", "-f", "raw", grows, "4M")
	lab(t, "virsh", "host-b", "attach-disk", "web", grows, "sde", "--targetbus", "scsi", "--subdriver", "raw", "--alias", "ua-sde", "--persistent")
	w := probe(t)
	grow := func(at ft.HostID, disk string) (is wire.Resized) {
		t.Helper()
		began := time.Now()
		if err := json.Unmarshal([]byte(p.ftctl(t, "resize", "web", disk, "+4MiB", "--yes", "-o", "json")), &is); err != nil || is.Bytes != is.FromBytes+4<<20 {
			t.Fatalf("%+v, %v", is, err)
		}
		t.Logf("%s has grown in %v; longest silence %d ms", disk, time.Since(began).Round(10*time.Millisecond), silence(w, began))
		if disk == "sde" {
			lab(t, "virsh", string(at), "qemu-monitor-command", "web", "--hmp", fmt.Sprintf(`qemu-io -d ua-sde "write -P 5 %d 4M"`, is.FromBytes))
		}
		return is
	}
	grow("host-b", "sde") // before it is protected
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	first := p.line(t, "web").Protection.Generation
	grow("host-b", "vda")
	grow("host-b", "sde")

	lab(t, "virsh", "host-b", "detach-disk", "web", "sdc", "--persistent")
	eventually(t, time.Minute, "the replica without the disk", func() error { return labErr("exec", "host-c", "test", "!", "-e", goes) })
	grow("host-b", "sde")
	p.ftctl(t, "verify", "web", "--yes")
	p.ftctl(t, "switch", "web", "--yes")
	p.mirrored(t, "host-b")
	is := grow("host-c", "sde")
	if p.mirrored(t, "host-b"); p.line(t, "web").Protection.Generation != first {
		t.Error("it has got a new replica")
	}
	w.goesOn(t)

	last := lastState(w)
	lab(t, "crash", "host-c")
	p.failsOver(t, "host-b", last)
	if out := lab(t, "exec", "host-b", "qemu-io", "-r", "-U", "-f", "raw", "-c", fmt.Sprintf("read -P 5 4M %d", is.Bytes-4<<20), grows); strings.Contains(out, "failed") {
		t.Errorf("the new parts differ:\n%s", out)
	}
}
