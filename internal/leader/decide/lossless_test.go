package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/assess"
)

func TestAFailoverIsNotCleanIfTheGuestCanBeRevertedToBeforeIt(t *testing.T) {
	snapshots := ft.NewLibvirtSnapshots([]string{"before-upgrade"}, nil)
	checkpoints := ft.NewLibvirtSnapshots(nil, []string{"monday"})
	for _, tt := range []struct {
		name   string
		host   ft.HostID
		points *ft.LibvirtSnapshots
		want   bool
	}{
		{name: "no snapshots", host: "host-d", want: true},
		{name: "one replica has a snapshot", host: "host-d", points: snapshots, want: false},
		{name: "the other replica has a snapshot", host: "host-f", points: snapshots, want: false},
		{name: "a replica has only a checkpoint", host: "host-d", points: checkpoints, want: true},
		{name: "the lost host has a snapshot", host: "host-b", points: snapshots, want: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := twoReplicas(t)
			w.webOn(tt.host).LibvirtSnapshots = tt.points
			w.dies("host-b")
			w.step()
			w.after(time.Minute)
			if got := assess.Judge(w.now, w.state, new(w.view()), "web"); got.Failover.Clean != tt.want {
				t.Errorf("got %+v, want Clean to be %v", got, tt.want)
			}
		})
	}
}
