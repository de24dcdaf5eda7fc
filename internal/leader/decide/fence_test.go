package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// off records that host-e was switched off. seen is the newest stamp of its reports at that time.
func (w *world) off(seen ft.ReportVersion) {
	w.commit(ledger.Entry{Kind: ledger.EntryFenceResult, Target: "host-e", Detail: "fence_test", Seen: &seen})
}

// reportedVersion is the stamp of all reports in a world.
var reportedVersion = ft.ReportVersion{Epoch: 1, Seq: 1}

// No guest runs on a host that was switched off. A failover then does not wait for a clock or for the
// membership, even if the agent had left the cluster.
func TestFailoverFromAFencedHost(t *testing.T) {
	for name, become := range map[string]func(*worldHost){
		"dead":                      func(*worldHost) {},
		"not yet":                   func(h *worldHost) { h.state = ft.StateSuspect },
		"goodbye":                   func(h *worldHost) { h.state, h.left = ft.StateAlive, true },
		"unheard of by this leader": func(h *worldHost) { h.mute = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := webWorld(t, leader.FailoverAuto)
			w.dies("host-e")
			become(w.hosts["host-e"])
			w.want()
			w.off(reportedVersion)
			w.want(begins)
			w.want("promote web at host-b")
		})
	}
}

// If the host is still heard, the fence device alone does not count.
func TestAHostThatIsSeenIsNotOff(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.off(reportedVersion)
	v := w.view()
	if hv := v.Host("host-e"); hv.Off || hv.State != ft.StateAlive {
		t.Errorf("membership has it alive: %v, off %v", hv.State, hv.Off)
	}
	w.off(ft.ReportVersion{Epoch: 1}) // the host has reported since then
	w.dies("host-e")
	if v = w.view(); v.Host("host-e").Off {
		t.Error("it counts as off, and has reported since")
	}
	w.want("host-back")
	if len(w.ledger.Controls.Fenced) > 0 {
		t.Errorf("%+v", w.ledger.Controls.Fenced)
	}
	w.after(19 * time.Second)
	w.want()
	w.after(time.Second)
	w.want(begins)
}
