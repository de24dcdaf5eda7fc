package uptimerecord

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader/assess"
)

func TestAFrozenGuestHasAnOutage(t *testing.T) {
	web := &ft.GuestStatus{Name: "web", Pair: "web", UUID: "uuid-web", Host: "host-e", State: ft.ServiceDown, Reason: "web is frozen"}
	web.Recovery = ft.RecoveryRepair
	v := &ft.View{Hosts: []ft.HostView{{Host: "host-e", Known: true, Fresh: true}}}
	r := &recorder{Cluster: &assess.Cluster{View: v}, status: &ft.Status{Hosts: []ft.HostStatus{{Host: ft.Host{Name: "host-e"}}}}}
	if p := r.periodOf(web); p.State != uptime.Down || p.Cause != "web is frozen" {
		t.Errorf("the record gets %+v", p)
	}
}
