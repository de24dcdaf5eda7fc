package decide

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/switchover"
)

func TestARollbackPreventsASwitchoverAndAFailbackButNoFailover(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.bind(3)
	w.hosts["host-e"].restores = []ft.RestoreProgress{{
		Guest: "web", UUID: uuidOf("web"), Host: "host-e", Stage: ft.RestoreStopping, Source: ft.RestoreSource{Archive: "far", Point: 4},
	}}
	d := switchover.NewChecker(&assess.Cluster{Now: w.now, State: leader.State{Ledger: w.ledger, Settings: w.with}, View: new(w.view())})
	_, switchErr := d.To("web", "host-b")
	const want = "the rollback of web to restore point 4 of the archive far is in progress on host-e"
	for what, err := range map[string]error{"switchover": switchErr, "failback": d.CheckMovable(w.ledger.FailoverRecord("web"))} {
		if !ft.HasCode(err, ft.FaultRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("a %s gets %v, want %q", what, err, want)
		}
	}
	w.dies("host-e")
	w.want(begins)
}
