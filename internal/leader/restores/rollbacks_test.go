package restores

import (
	"testing"

	"ftagent/internal/ft"
)

func TestWhatARollbackRefusesInEachStage(t *testing.T) {
	for _, tt := range []struct {
		name                  string
		progress              ft.RestoreProgress
		host                  ft.HostView
		stopsMove, stopsPower bool
	}{
		{name: "fetching", progress: ft.RestoreProgress{Stage: ft.RestoreFetching}, stopsMove: true},
		{name: "fetching has failed", progress: ft.RestoreProgress{Stage: ft.RestoreFetching, Halted: true}},
		{name: "fetching on a host that shuts down", progress: ft.RestoreProgress{Stage: ft.RestoreFetching}, host: ft.HostView{ShutsDown: true}},
		{name: "ready", progress: ft.RestoreProgress{Stage: ft.RestoreReady}},
		{name: "stopping", progress: ft.RestoreProgress{Stage: ft.RestoreStopping}, stopsMove: true, stopsPower: true},
		{name: "saving", progress: ft.RestoreProgress{Stage: ft.RestoreSaving}, stopsMove: true, stopsPower: true},
		{name: "completing", progress: ft.RestoreProgress{Stage: ft.RestoreCompleting}, stopsMove: true, stopsPower: true},
		{name: "writing", progress: ft.RestoreProgress{Stage: ft.RestoreWriting, Mixed: true}, stopsMove: true, stopsPower: true},
		{name: "writing on a dead host", progress: ft.RestoreProgress{Stage: ft.RestoreWriting, Mixed: true}, host: ft.HostView{State: ft.StateDead}},
		{name: "halted with partly written disks", progress: ft.RestoreProgress{Stage: ft.RestoreReady, Mixed: true, Halted: true}, stopsMove: true},
		{name: "starting", progress: ft.RestoreProgress{Stage: ft.RestoreStarting}, stopsMove: true, stopsPower: true},
		{name: "done", progress: ft.RestoreProgress{Stage: ft.RestoreDone}},
		{name: "a new guest", progress: ft.RestoreProgress{Stage: ft.RestoreStarting, New: true}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.progress.UUID = "uuid-web"
			tt.host.Host, tt.host.Restores = "host-a", []ft.RestoreProgress{tt.progress}
			v := &ft.View{Hosts: []ft.HostView{tt.host}}
			if err := CheckNoRollback(v, "host-a", "uuid-web"); (err != nil) != tt.stopsMove {
				t.Errorf("a move gets %v, want a refusal: %v", err, tt.stopsMove)
			}
			if err := CheckPowerDuringRollback(v, "host-a", "uuid-web"); (err != nil) != tt.stopsPower {
				t.Errorf("a power action gets %v, want a refusal: %v", err, tt.stopsPower)
			}
			if err := CheckNoRollback(v, "host-a", "uuid-db"); err != nil {
				t.Errorf("another guest gets %v", err)
			}
		})
	}
}
