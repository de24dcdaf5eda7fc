package operation

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

func taskOn(id, action string, guests ...string) ledger.Task {
	return ledger.Task{ID: id, Action: action, Claims: ledger.Claims{Guests: guests}}
}

// fateOf says what happens when a task arrives during an older one.
func fateOf(task, older ledger.Task) string {
	updates, err := resolveConflicts(task, []ledger.Task{older})
	switch {
	case err != nil && ft.CauseOf(err) == ft.CauseInProgress && strings.Contains(err.Error(), older.ID):
		return "refused"
	case err != nil:
		return err.Error()
	case len(updates) == 1 && updates[0].Cancel != nil:
		return "replaces"
	case len(updates) == 1:
		return "takes " + strings.Join(updates[0].Released, " ")
	case mustWaitFor(task, older):
		return "waits"
	}
	return "beside"
}

func TestConflicts(t *testing.T) {
	cancelled := taskOn("t-old", actionRestore, "web")
	cancelled.Cancel = &ledger.TaskCancel{}
	released := taskOn("t-old", actionRestore, "web", "db")
	released.Released = []string{"web"}
	for _, test := range []struct {
		action string
		older  ledger.Task
		want   string
	}{
		{actionSwitchover, taskOn("t-old", actionRestore, "web"), "refused"},
		{actionSwitchover, taskOn("t-old", actionRestore, "db"), "beside"},
		{actionSwitchover, cancelled, "waits"},
		{actionSwitchover, released, "beside"},
		{actionSwitchover, taskOn("t-old", actionResize, "web"), "waits"},
		{actionDrain, taskOn("t-old", actionSwitchover, "web"), "waits"},
		{actionUnprotect, taskOn("t-old", actionProtect, "web"), "replaces"},
		{actionUnprotect, taskOn("t-old", actionApply, "web"), "takes web"},
		{actionRestore, taskOn("t-old", actionRestore, "db", "web"), "takes web"},
		{actionApply, taskOn("t-old", actionApply, "db", "web"), "takes web"},
		{actionProtect, taskOn("t-old", actionProtect, "db", "web"), "takes web"},
		{actionEndRestore, taskOn("t-old", actionRestore, "web"), "replaces"},
		{actionEndRestore, taskOn("t-old", actionRestore, "db", "web"), "takes web"},
		{actionSwitchover, taskOn("t-old", actionMaintain, "web"), "refused"},
		{actionSwitchover, taskOn("t-old", actionMaintain, "db"), "beside"},
		{actionFailback, taskOn("t-old", actionMaintain, "web"), "refused"},
		{actionDrain, taskOn("t-old", actionMaintain, "web"), "refused"},
		{actionRestore, taskOn("t-old", actionMaintain, "web"), "refused"},
		{actionMaintain, taskOn("t-old", actionRestore, "web"), "waits"},
		{actionMaintain, taskOn("t-old", actionDrain, "web"), "waits"},
		{actionMaintain, taskOn("t-old", actionMaintain, "db"), "replaces"},
		{actionReboot, taskOn("t-old", actionStop, "web"), "refused"},
		{actionStop, taskOn("t-old", actionStart, "db", "web"), "takes web"},
		{actionStop, taskOn("t-old", actionStop, "db", "web"), "beside"},
	} {
		if got := fateOf(taskOn("t-new", test.action, "web"), test.older); got != test.want {
			t.Errorf("%s of web during %+v: got %q, want %q", test.action, test.older, got, test.want)
		}
	}
}

func TestNoOperationDelaysAFailoverOrAStop(t *testing.T) {
	for older := range actions {
		for _, urgent := range []string{actionFailover, actionStop} {
			if got := fateOf(taskOn("t-new", urgent, "web"), taskOn("t-old", older, "web")); got != "beside" && got != "replaces" {
				t.Errorf("%s during %s: %s", urgent, older, got)
			}
		}
	}
}
