//go:build lab

package lab

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

// A guest has cache='unsafe' on one disk, and libvirt's default on the other. Each process that is its replica bypasses the page cache
// and honours flushes. The guest keeps its page cache through a switchover, and has its owner's modes after a failover. Its images are
// written back before the relay is inserted or taken out, and before its memory is sent.
//
//test:long
func TestMirrorCacheModes(t *testing.T) {
	confirmFailovers(t)
	p := newProtectedGuest(t, "host-b", false)
	lab(t, "exec", "host-b", "sh", "-c", `virsh -q destroy web && virsh dumpxml web | sed "/type='qcow2'/s/cache='none'/cache='unsafe'/; s/ cache='none'//" >/run/web.xml &&
		virsh -q define /run/web.xml && virsh -q start web`)
	serves(t)
	p.own = ownXML(t, "host-b")
	w := probe(t)
	before := map[ft.HostID]int{"host-b": writeBacks(t, "host-b"), "host-c": writeBacks(t, "host-c")}
	wantWriteBack := func(at ft.HostID, when string) {
		t.Helper()
		now := writeBacks(t, at)
		if now == before[at] {
			t.Errorf("%s has not written the images back before %s", at, when)
		}
		before[at] = now
	}

	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	wantWriteBack("host-b", "it inserted the relay")
	wantCaches(t, "host-b", "unsafe", "cached")
	wantCaches(t, "host-c", "direct", "direct")

	p.switches(t, w, "host-c")
	wantWriteBack("host-b", "the switchover")
	wantCaches(t, "host-c", "cached", "cached")
	wantCaches(t, "host-b", "direct", "direct")
	p.ftctl(t, "verify", "web")

	w.goesOn(t)
	last := lastState(w)
	lab(t, "crash", "host-c")
	p.failsOver(t, "host-b", last)
	wantCaches(t, "host-b", "unsafe", "cached")

	p.mirrored(t, "")
	before["host-b"] = writeBacks(t, "host-b")
	p.ftctl(t, "unprotect", "web", "--yes")
	wantWriteBack("host-b", "it took the relay out")
}

func writeBacks(t *testing.T, at ft.HostID) int {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(dir, "host", string(at), "log", "ftagent.log"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(log), "images were written back")
}

// wantCaches checks how the QEMU of web on a host has opened its two images.
func wantCaches(t *testing.T, at ft.HostID, system, data string) {
	t.Helper()
	var nodes struct{ Return []qmp.NodeInfo }
	out := lab(t, "virsh", string(at), "qemu-monitor-command", "web", `{"execute":"query-named-block-nodes","arguments":{"flat":true}}`)
	if err := json.Unmarshal([]byte(out), &nodes); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, n := range nodes.Return {
		switch {
		case n.Driver != "file":
		case n.Cache.NoFlush:
			got[n.File] = "unsafe"
		case n.Cache.Direct:
			got[n.File] = "direct"
		default:
			got[n.File] = "cached"
		}
	}
	if got["/var/lib/libvirt/images/web.qcow2"] != system || got[dataImage] != data {
		t.Errorf("%s has %v, want %s and %s", at, got, system, data)
	}
}
