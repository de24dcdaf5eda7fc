//go:build lab

package lab

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A guest's host loses power, with writes that it has not flushed, and one that has reached no replica. Its images catch up, and the
// comparison finds only that one. The second time the guest's new host is lost during the comparison: only --outdated starts the guest, and
// it has every write.
//
//test:long
func TestFailback(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	withSettings(t, "FTLAB_RESTORE=false", "FTLAB_COLO_BANDWIDTH=1MiB/s")
	raw := drive{target: "sda", bus: "scsi", device: "scsi0-0-0-0", format: "raw"}
	r := &row{name: "web", host: firstHost, shape: &shape{drives: []drive{vda("qcow2"), raw}, devices: "<controller type='scsi' model='virtio-scsi'/>"}}
	must := r.must(t)
	must("create", r.create())
	must("protect", soon(func() error {
		return typed("protect", r.name, "--kind", "mirror", "--to", string(replicaHost), "--yes")
	}))
	must("protected", r.inSync(0))

	r.failsBack(t, func() {
		stray := fmt.Sprintf("dd if=/dev/urandom of=%s bs=512 count=1 seek=%d conv=notrunc,fsync", r.image(raw, raw.format), (r.disks[1].size()-mib)/sector)
		lab(t, "exec", string(r.host), "sh", "-c", stray)
	})
	must("protected again", r.inSync(r.generation))
	log := lab(t, "exec", string(r.host), "grep", "compared with the replica that has caught up", "/var/log/ftagent.log")
	if !regexp.MustCompile(`different_bytes=(\S*m)?512 `).MatchString(log) { // it has colours
		t.Errorf("want only the unacknowledged sector to differ: %s", log)
	}
	if all := alarms(settled(t, "host-a")); len(all) > 0 {
		t.Errorf("got the alarms %+v", all)
	}

	r.failsBack(t, func() {})
	must("write", r.write())
	lab(t, "crash", string(r.host))
	must("the dry run", soon(func() error {
		out, errs, code := ftctl(t, "host-a", "failover", r.name, "--outdated", "--force", "--dry-run")
		if code != 0 || !strings.Contains(strings.Join(strings.Fields(out), " "), "has every acknowledged write") {
			return fmt.Errorf("exit %d: %s%s", code, out, errs)
		}
		t.Log(out)
		return nil
	}))
	if _, errs, code := ftctl(t, "host-a", "failover", r.name, "--force", "--yes"); code != 5 || !strings.Contains(errs, "--outdated") {
		t.Errorf("--force alone: exit %d, want a refusal that names the flag: %s", code, errs)
	}
	must("failover", typed("failover", r.name, "--outdated", "--force", "--yes"))
	r.host = r.replica
	must("it has every write", r.compare())
}

// An external snapshot gives the guest's disk another path. Its replica stays in its image after a cut, and gets only the changes.
//
//test:long
func TestACatchUpAfterASnapshot(t *testing.T) {
	emptyLab(t)
	r := &row{name: "web", host: firstHost, shape: &shape{drives: []drive{vda("qcow2")}}}
	must := r.must(t)
	must("create", r.create())
	must("protect", soon(func() error {
		return typed("protect", r.name, "--kind", "mirror", "--to", string(replicaHost), "--yes")
	}))
	must("protected", r.inSync(0))
	must("snapshot", r.do([]string{"snapshot-create-as", r.name, "night", "--disk-only", "--no-metadata"}))
	lab(t, "link", string(r.replica), "down")
	must("write", r.write())
	lab(t, "link", string(r.replica), "up")
	must("protected again", r.inSync(r.generation))
	lab(t, "exec", string(r.host), "grep", "the resync sends only the changes", "/var/log/ftagent.log")
	must("switch", typed("switch", r.name, "--yes"))
	r.host = r.replica
	must("it has every write", r.compare())
}

// knowRecentWrites waits until the guest's replicas do.
func (r *row) knowRecentWrites() error {
	return soon(func() error {
		for _, h := range r.replicas {
			nodes, err := virshOn(h, "qemu-monitor-command", r.name, `{"execute":"query-named-block-nodes"}`)
			if !strings.Contains(nodes, `"ftagent-recent-`) || strings.Contains(nodes, `"ftagent-recent"`) {
				return cmp.Or(err, fmt.Errorf("not yet on %s", h))
			}
		}
		return nil
	})
}

// failsBack cuts the power of the guest's host, fails the guest over, and returns when its old images have caught up.
func (r *row) failsBack(t *testing.T, beforeTheCut func()) {
	t.Helper()
	must := r.must(t)
	must("the replica knows its recent writes", r.knowRecentWrites())
	must("write", r.write())
	beforeTheCut()
	lab(t, "crash", string(r.host))
	must("failover", soon(func() error { return typed("failover", r.name, "--yes") }))
	r.host, r.replica = r.replica, r.host
	must("write after the failover", r.write())
	powerOn(t, r.replica)
	settled(t, "host-a")
	began := time.Now()
	must("protect", soon(func() error { return typed("protect", r.name, "--to", string(r.replica), "--yes", "--wait=false") }))
	must("caught up", soon(func() error {
		l, err := r.pair()
		if err == nil && (!l.Protection.Uncompared || l.Protection.State != ft.ProtectionSeeding) {
			err = fmt.Errorf("it is %+v", *l.Protection)
		}
		return err
	}))
	out, _, _ := ftctl(t, "host-a", "status", r.name)
	t.Logf("caught up %v after ftctl protect:\n%s", time.Since(began).Round(100*time.Millisecond), out)
}
