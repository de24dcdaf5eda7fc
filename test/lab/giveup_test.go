//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// The guest's host is cut off, and the host of its replica lacks its bridge. When the first is back, the second withdraws, and the guest
// continues in its old process.
//
//test:long
//test:long-debian13
func TestAFailoverIsGivenUp(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	r := &row{name: "web", host: firstHost, shape: &shape{
		drives:  []drive{vda("qcow2")},
		devices: "<interface type='bridge'><source bridge='br0'/><model type='virtio'/><rom enabled='no'/></interface>",
	}}
	must := r.must(t)
	must("create", r.create())
	must("protect", soon(func() error {
		return typed("protect", r.name, "--kind", "mirror", "--to", string(replicaHost), "--yes")
	}))
	must("write", errors.Join(r.inSync(0), r.write()))
	process := lab(t, "virsh", string(firstHost), "domid", r.name)

	lab(t, "link", string(firstHost), "down")
	lab(t, "exec", string(replicaHost), "ip", "link", "set", "br0", "down", "name", "br1")
	failed := make(chan error, 1)
	go func() { failed <- typed("failover", r.name, "--force", "--yes") }()
	must("the alarm", soon(func() error {
		s, err := status(t, "host-a")
		for _, a := range s.Alarms {
			if a.Code == ft.AlarmFailover && strings.Contains(a.Text, "fails to start on host-d") {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("alarms: %v", s.Alarms))
	}))

	lab(t, "link", string(firstHost), "up")
	must("it continues", soon(func() error {
		if state, err := r.virsh("domstate", r.name); err != nil || state != "running" {
			return errors.Join(err, fmt.Errorf("it is %s", state))
		}
		return nil
	}))
	if err := <-failed; err == nil || !strings.Contains(err.Error(), "host-d could not start it") {
		t.Errorf("ftctl failover: %v, want why it was given up", err)
	}
	if now := lab(t, "virsh", string(firstHost), "domid", r.name); now != process {
		t.Errorf("its id is %s, and was %s: it was restarted", now, process)
	}
	lab(t, "exec", string(replicaHost), "ip", "link", "set", "br1", "name", "br0", "up")
	must("protected again", errors.Join(r.inSync(r.generation), r.write(), r.compare()))
}
