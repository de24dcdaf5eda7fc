//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// The disk of a mirrored guest's host is full: the guest is paused, as it would be without a replica. It continues from
// its replica, with every acknowledged write, and is protected again when there is room.
//
//test:long
func TestMirrorOnAFullDisk(t *testing.T) {
	const images = "/var/lib/libvirt/images"
	clearProtected()
	lab(t, "exec", "host-b", "mount", "-t", "tmpfs", "-o", "size=40M", "tmpfs", images)
	t.Cleanup(func() { _ = labErr("exec", "host-b", "umount", images) })
	p := newProtectedGuest(t, "host-b", false)
	w := probe(t)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	lab(t, "exec", "host-b", "sh", "-c", "cat /dev/zero > "+images+"/web-fill 2>/dev/null; true")
	alarm(t, ft.AlarmDisk, "accepts no writes")
	if is := lab(t, "virsh", "host-b", "domstate", "web", "--reason"); !strings.Contains(is, "paused") {
		t.Errorf("the guest is %s, want it to stand", strings.TrimSpace(is))
	}
	last := lastState(w)
	began := time.Now()
	p.ftctl(t, "switch", "web", "--yes")
	t.Logf("the guest goes to its replica: %v", time.Since(began).Round(10*time.Millisecond))
	w.goesOn(t)
	if at := p.line(t, "web").Primary.Host; at != "host-c" {
		t.Errorf("it is on %s, want host-c", at)
	}
	p.has(t, "host-c", last)
	steady(t, w.seen())
	p.alone(t) // its old disk, which is now its replica, is still full
	lab(t, "exec", "host-b", "rm", images+"/web-fill")
	eventually(t, 2*time.Minute, "protected again", func() error {
		if _, errs, code := ftctl(t, p.at, "protect", "web", "--yes"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	p.mirrored(t, "")
	eventually(t, 2*time.Minute, "no alarm", func() error {
		s, err := status(t, p.at)
		if err == nil && len(alarms(s)) > 0 {
			err = fmt.Errorf("%+v", alarms(s))
		}
		return err
	})
	w.goesOn(t)
	steady(t, w.stop())
}

// The disk with the leader's data is full: another voter leads, and the agent goes on, also after a restart. When there
// is room, it votes again.
//
//test:long
func TestTheLeadersDiskIsFull(t *testing.T) {
	const data = "/var/lib/ftagent"
	placed(t, "swap")
	old := string(leaderOf(t, "host-b"))
	lab(t, "agent", old, "stop")
	change := func(how string) {
		lab(t, "exec", old, "sh", "-ec", "d=$(mktemp -d); cp -a "+data+"/. $d; "+how+" "+data+"; cp -a $d/. "+data+"; rm -r $d")
	}
	change("mount -t tmpfs -o size=16M tmpfs")
	t.Cleanup(func() {
		lab(t, "agent", old, "stop")
		change("umount")
		lab(t, "agent", old, "start")
	})
	lab(t, "agent", old, "start")
	settled(t, "host-b")
	must(t, "leader", "transfer", old)
	settled(t, "host-b")
	pid := lab(t, "exec", old, "pidof", "ftagent")
	lab(t, "exec", old, "sh", "-c", "cat /dev/zero >"+data+"/fill 2>/dev/null; true")
	ftctl(t, "host-b", "cordon", "host-f", "--reason", "something to write") // the leader may not be able to
	alarm(t, ft.AlarmDisk, data)
	eventually(t, time.Minute, "the others write", func() error {
		if _, errs, code := ftctl(t, "host-b", "uncordon", "host-f"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	if is := lab(t, "exec", old, "pidof", "ftagent"); is != pid {
		t.Errorf("its agent has ended: process %q, was %q", is, pid)
	}
	if at := leaderOf(t, "host-b"); string(at) == old {
		t.Errorf("%s still leads", old)
	}
	lab(t, "agent", old, "stop")
	lab(t, "agent", old, "start")
	alarm(t, ft.AlarmDisk, data)
	lab(t, "exec", old, "rm", data+"/fill")
	eventually(t, time.Minute, "it votes again", func() error {
		s, err := status(t, ft.HostID(old))
		if err == nil && len(alarms(s)) > 0 {
			err = fmt.Errorf("%+v", alarms(s))
		}
		if _, errs, code := ftctl(t, "host-b", "leader", "transfer", old); err == nil && code != 0 {
			err = errors.New(errs)
		}
		return err
	})
}
