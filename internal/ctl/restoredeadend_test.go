package ctl

import (
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func closesRestores(f *fake, r wire.RestoreRequest) error {
	if r.Do == wire.RestoreClose {
		f.Reported.Restores = nil
	}
	return nil
}

func TestAGuestThatHasStoppedSinceItsRestoreCanBeRestoredAgain(t *testing.T) {
	for name, tt := range map[string]struct {
		state         overview.Service
		isNew, halted bool
		args, says    string
	}{
		"it is shut off":   {state: overview.ServiceOff, args: "db", says: "repeat this command to restore it again"},
		"it has crashed":   {state: overview.ServiceDown, args: "db", says: "repeat this command to restore it again"},
		"it never started": {state: overview.ServiceOff, halted: true, args: "db", says: "repeat this command to restore it again"},
		"it was recreated": {state: overview.ServiceOff, isNew: true, args: "db --at 8", says: "if you keep it, run ftctl protect db"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				done := restoreFrom(8, "earlier", ft.RestoreDone)
				done.New, done.Halted = tt.isNew, tt.halted
				f := restoreCluster(closesRestores)
				f.Reported.Restores = []ft.RestoreProgress{done}
				f.Reported.Guests[0].State = tt.state
				wantRestore(t, f, tt.args+" --yes", exit.Failed, "was restored by an earlier command, but is not running", tt.says)
				wantRestore(t, f, tt.args+" --dry-run --no-undo", exit.Done, "The disks of db will be restored from restore point 8")
			})
		})
	}
}

func TestRepeatingTheRestoreOfARunningGuestOnlyCompletesIt(t *testing.T) {
	f := restoreCluster(closesRestores)
	f.Reported.Restores = []ft.RestoreProgress{restoreFrom(6, "earlier", ft.RestoreDone)}
	wantRestore(t, f, "db --yes", exit.Done, "only completes that restore", "first run ftctl restore db --cancel", "db is running on host-a")
}

func TestAnUnfinishedRestoreWhosePointHasExpired(t *testing.T) {
	f := restoreCluster(acceptAll)
	f.Reported.Restores = []ft.RestoreProgress{restoreFrom(5, "earlier", ft.RestoreReady)}
	wantRestore(t, f, "db --dry-run", exit.Refused, "restore point 5 has expired or is damaged", "choose another one with --at")
	wantRestore(t, f, "db --at 6 --dry-run --no-undo", exit.Done, "from restore point 6")
}

func TestAnEarlierRestoreDoesNotTieAGuestToAHostThatIsRefused(t *testing.T) {
	for stage, tt := range map[ft.RestoreStage]struct {
		code int
		says string
	}{
		ft.RestoreReady: {exit.Refused, "to choose a host again, first run ftctl restore db --cancel"},
		ft.RestoreDone:  {exit.Done, "db will be recreated"},
	} {
		f := restoreCluster(func(_ *fake, r wire.RestoreRequest) error {
			if r.Host == "host-z" {
				return &ft.Fault{Code: ft.FaultRefused, Text: "host-z is not allowed"}
			}
			return nil
		})
		earlier := restoreFrom(8, "earlier", stage)
		earlier.New, earlier.Host = true, "host-z"
		f.Reported.Restores = []ft.RestoreProgress{earlier}
		f.Reported.Guests = nil
		wantRestore(t, f, "db --dry-run", tt.code, tt.says)
	}
}
