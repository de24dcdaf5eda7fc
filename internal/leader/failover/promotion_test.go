package failover

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/round"
)

// Both hosts were shut down in a switchover, after the guest had left its replica. Its own disks have the newest writes.
func TestASwitchoverWithoutAHandOverDoesNotSucceed(t *testing.T) {
	f := ft.Failover{Pair: "web", UUID: "uuid-web", From: "host-e", To: "host-b", Generation: 3, Copied: true, Planned: true, Switch: true}
	withoutMetadata := ft.Guest{UUID: f.UUID, Name: "web", State: ft.GuestShutOff}
	primary := withoutMetadata
	primary.Pair = &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 3, Peer: ft.Peer{Host: f.To}}}
	v := ft.View{Hosts: []ft.HostView{
		{Host: f.To, Known: true, Fresh: true, Guests: []ft.Guest{withoutMetadata}},
		{Host: f.From, Known: true, Fresh: true, Guests: []ft.Guest{primary}},
	}}
	if newPromoter(round.Begin(time.Time{}, leader.State{}, &v)).promotedWithoutMetadata(f, &leader.Attempt{MaybeAsked: true}) {
		t.Error("the guest counts as moved")
	}
}
