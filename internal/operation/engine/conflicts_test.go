package engine

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/operation"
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
	cancelled := taskOn("t-old", operation.ActionRestore, "web")
	cancelled.Cancel = &ledger.TaskCancel{}
	released := taskOn("t-old", operation.ActionRestore, "web", "db")
	released.Released = []string{"web"}
	for _, test := range []struct {
		action string
		older  ledger.Task
		want   string
	}{
		{operation.ActionSwitchover, taskOn("t-old", operation.ActionRestore, "web"), "refused"},
		{operation.ActionSwitchover, taskOn("t-old", operation.ActionRestore, "db"), "beside"},
		{operation.ActionSwitchover, cancelled, "waits"},
		{operation.ActionSwitchover, released, "beside"},
		{operation.ActionSwitchover, taskOn("t-old", operation.ActionResize, "web"), "waits"},
		{operation.ActionDrain, taskOn("t-old", operation.ActionSwitchover, "web"), "waits"},
		{operation.ActionUnprotect, taskOn("t-old", operation.ActionProtect, "web"), "replaces"},
		{operation.ActionUnprotect, taskOn("t-old", operation.ActionApply, "web"), "takes web"},
		{operation.ActionRestore, taskOn("t-old", operation.ActionRestore, "db", "web"), "takes web"},
		{operation.ActionApply, taskOn("t-old", operation.ActionApply, "db", "web"), "takes web"},
		{operation.ActionProtect, taskOn("t-old", operation.ActionProtect, "db", "web"), "takes web"},
		{operation.ActionEndRestore, taskOn("t-old", operation.ActionRestore, "web"), "replaces"},
		{operation.ActionEndRestore, taskOn("t-old", operation.ActionRestore, "db", "web"), "takes web"},
		{operation.ActionSwitchover, taskOn("t-old", operation.ActionMaintain, "web"), "refused"},
		{operation.ActionSwitchover, taskOn("t-old", operation.ActionMaintain, "db"), "beside"},
		{operation.ActionFailback, taskOn("t-old", operation.ActionMaintain, "web"), "refused"},
		{operation.ActionDrain, taskOn("t-old", operation.ActionMaintain, "web"), "refused"},
		{operation.ActionRestore, taskOn("t-old", operation.ActionMaintain, "web"), "refused"},
		{operation.ActionMaintain, taskOn("t-old", operation.ActionRestore, "web"), "waits"},
		{operation.ActionMaintain, taskOn("t-old", operation.ActionDrain, "web"), "waits"},
		{operation.ActionMaintain, taskOn("t-old", operation.ActionMaintain, "db"), "replaces"},
		{operation.ActionReboot, taskOn("t-old", operation.ActionStop, "web"), "refused"},
		{operation.ActionStop, taskOn("t-old", operation.ActionStart, "db", "web"), "takes web"},
		{operation.ActionStop, taskOn("t-old", operation.ActionStop, "db", "web"), "beside"},
		{operation.ActionRebalance, taskOn("t-old", operation.ActionSwitchover, "web"), "waits"},
		{operation.ActionRebalance, taskOn("t-old", operation.ActionMaintain, "web"), "refused"},
		{operation.ActionRebalance, taskOn("t-old", operation.ActionRestore, "web"), "refused"},
		{operation.ActionRebalance, taskOn("t-old", operation.ActionShutdown, "web"), "refused"},
		{operation.ActionSwitchover, taskOn("t-old", operation.ActionRebalance, "web"), "waits"},
		{operation.ActionDrain, taskOn("t-old", operation.ActionRebalance, "web"), "waits"},
		{operation.ActionRestore, taskOn("t-old", operation.ActionRebalance, "web"), "refused"},
		{operation.ActionShutdown, taskOn("t-old", operation.ActionSwitchover, "web"), "replaces"},
		{operation.ActionShutdown, taskOn("t-old", operation.ActionFailback, "db", "web"), "takes web"},
		{operation.ActionShutdown, taskOn("t-old", operation.ActionDrain, "db", "web"), "takes web"},
		{operation.ActionShutdown, taskOn("t-old", operation.ActionMaintain, "db", "web"), "replaces"},
		{operation.ActionShutdown, taskOn("t-old", operation.ActionMaintain, "db"), "beside"},
		{operation.ActionShutdown, taskOn("t-old", operation.ActionRebalance, "db", "web"), "replaces"},
		{operation.ActionSwitchover, taskOn("t-old", operation.ActionShutdown, "web"), "refused"},
		{operation.ActionFailback, taskOn("t-old", operation.ActionShutdown, "web"), "refused"},
		{operation.ActionMaintain, taskOn("t-old", operation.ActionShutdown, "web"), "waits"},
	} {
		if got := fateOf(taskOn("t-new", test.action, "web"), test.older); got != test.want {
			t.Errorf("%s of web during %+v: got %q, want %q", test.action, test.older, got, test.want)
		}
	}
}

func TestNoOperationDelaysAFailoverAStopOrAShutdown(t *testing.T) {
	for older := range actions {
		for _, urgent := range []string{operation.ActionFailover, operation.ActionStop, operation.ActionShutdown} {
			if got := fateOf(taskOn("t-new", urgent, "web"), taskOn("t-old", older, "web")); got != "beside" && got != "replaces" {
				t.Errorf("%s during %s: %s", urgent, older, got)
			}
		}
	}
}

// A guest on shared storage would stay unprotected if its switch left the last step to the shutdown.
func TestAShutdownWaitsOnlyForAClosingStep(t *testing.T) {
	for _, kind := range []operation.Kind{operation.Stoppable, operation.Final, operation.UnderWay, operation.Closing} {
		if got, want := actions[operation.ActionShutdown].precedence.endsWatchOf(kind), kind != operation.Closing; got != want {
			t.Errorf("a step of kind %d is left unwatched: got %t, want %t", kind, got, want)
		}
	}
}
