//go:build lab

package lab

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// The disk with the leader's data is full. The agent continues to lead with its reserve, and can be restarted. When the disk has free
// space, the alarm clears.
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
	must(t, "cordon", "host-f", "--reason", "something to write")
	alarm(t, ft.AlarmDisk, data)
	eventually(t, time.Minute, "the leader writes", func() error {
		if _, errs, code := ftctl(t, "host-b", "uncordon", "host-f"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	if is := lab(t, "exec", old, "pidof", "ftagent"); is != pid {
		t.Errorf("its agent has ended: process %q, was %q", is, pid)
	}
	if at := leaderOf(t, "host-b"); string(at) != old {
		t.Errorf("%s leads instead of %s", at, old)
	}
	lab(t, "agent", old, "stop")
	lab(t, "agent", old, "start")
	alarm(t, ft.AlarmDisk, data)
	lab(t, "exec", old, "rm", data+"/fill")
	eventually(t, time.Minute, "it can lead again", func() error {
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
