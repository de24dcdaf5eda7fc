package membership

import (
	"context"
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
)

// The first host of a cluster may have no libvirt. It leads after some seconds. If libvirt only hangs or restarts, the
// host waits: its guests may have replicas on other hosts.
func TestTheFirstHostHasNoLibvirt(t *testing.T) {
	for _, tt := range []struct {
		err  error
		up   time.Duration
		want bool
	}{
		{driver.ErrNoSocket, time.Second, false},
		{driver.ErrNoSocket, 6 * time.Second, true},
		{driver.ErrNotConnected, 30 * time.Second, false},
		{driver.ErrNotConnected, 2 * time.Minute, true},
		{errors.New("no answer in time"), 30 * time.Second, false},
		{errors.New("no answer in time"), 2 * time.Minute, true},
	} {
		a := &Cluster{sole: soleVoter{startedAt: time.Now().Add(-tt.up), guests: func(context.Context) ([]ft.Guest, error) { return nil, tt.err }}}
		if got := a.replicaHostsReachable(nil); got != tt.want {
			t.Errorf("%v, up for %v: may begin %v, want %v", tt.err, tt.up, got, tt.want)
		}
	}
}
