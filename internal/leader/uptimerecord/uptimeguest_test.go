package uptimerecord

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader/assess"
)

func TestAFrozenGuestHasAnOutage(t *testing.T) {
	web := &overview.GuestStatus{Name: "web", Pair: "web", UUID: "uuid-web", Host: "host-e", State: overview.ServiceDown}
	web.SetReason(ft.Verbatim("web is frozen"))
	web.AddReason(ft.Verbatim("it will be restarted"))
	web.Recovery = overview.RecoveryRepair
	v := &ft.View{Hosts: []ft.HostView{{Host: "host-e", Known: true, Fresh: true, ReportVersion: ft.ReportVersion{Epoch: 1, Seq: 1}}}}
	r := &recorder{Cluster: &assess.Cluster{Now: time.Unix(1e9, 0), View: v}, status: &overview.Status{}}
	if p := r.periodOf(web); p.State != uptime.Down || p.Cause != "web is frozen" {
		t.Errorf("the record gets %+v", p)
	}
}
