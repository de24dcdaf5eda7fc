package webui

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// withOperations is a Source with a list of operations.
type withOperations struct {
	Source
	all []wire.OperationStatus
	err error
}

func (w withOperations) Operations(context.Context) (wire.OperationList, error) {
	return wire.OperationList{Operations: w.all}, w.err
}

func someOperations() []wire.OperationStatus {
	return []wire.OperationStatus{
		{ID: "t-1", Action: "stop", Text: "shut down web", Guest: "web", State: wire.OperationFailed, Error: &ft.Fault{Text: "web still runs"}, Ended: today},
		{ID: "t-2", Action: "protect", Text: "protect mail", Guest: "mail", State: wire.OperationRunning, Progress: "copying its disks", By: "ann", Reason: "it earns money"},
		{ID: "t-3", Action: "resize", Text: "grow disk vda of shop", Guest: "shop", State: wire.OperationWaiting},
	}
}

// serving makes the web UI show the given operations, of which only an admin may cancel a resize.
func (d *testActions) serving(all ...wire.OperationStatus) *testActions {
	d.Source = withOperations{Source: d.Source, all: all}
	d.site.source = d.Source
	d.RoleToCancel = func(action string) wire.Access {
		if action == "resize" {
			return wire.AccessAdmin
		}
		return wire.AccessOperator
	}
	return d
}

func wantNone(t *testing.T, page string, unwanted ...string) {
	t.Helper()
	for _, text := range unwanted {
		if strings.Contains(page, text) {
			t.Errorf("the page has %s", text)
		}
	}
}

func TestTheReadOnlyPageListsOperations(t *testing.T) {
	o := Options{Source: withOperations{Source: guests(6, 3, 12), all: someOperations()}}
	for _, path := range []string{"/", "/?host=host-1"} {
		_, _, page := get(t, o, path, "")
		_, list, _ := strings.Cut(page, `id="work"`)
		wantAll(t, list, "protect mail", "copying its disks", `value="41"`, "by ann (it earns money)", ">waiting<", ">failed<", "web still runs", "is moving to")
		wantNone(t, list, "Cancel operation", "is getting a replica")
	}
	_, _, page := get(t, o, "/?guest=web", "")
	wantAll(t, page, "shut down web")
	wantNone(t, page, "protect mail", "is moving to")
}

func TestOnlyEndedOperationsAreLeftOut(t *testing.T) {
	var all []wire.OperationStatus
	for i := range 20 {
		all = append(all, wire.OperationStatus{Text: fmt.Sprintf("running %d.", i)}, wire.OperationStatus{Text: fmt.Sprintf("ended %d.", i), Ended: today})
	}
	_, _, page := get(t, Options{Source: withOperations{Source: guests(6, 3, 12), all: all}}, "/", "")
	wantAll(t, page, "running 0.", "running 19.", "ended 19.", "ended 15.", "and 15 more")
	wantNone(t, page, "ended 14.")
}

func TestAPageWithoutTheListOfOperations(t *testing.T) {
	source := withOperations{Source: guests(6, 3, 12), err: errors.New("it took too long")}
	_, _, page := get(t, Options{Source: source}, "/", "")
	wantAll(t, page, "is getting a replica, 41 %", "The operations could not be read", "it took too long")
}

func TestAnOperationIsText(t *testing.T) {
	typed := hostile("web")
	d := newTestActions(t, wire.AccessAdmin).serving(wire.OperationStatus{ID: "t-1", Text: typed, Progress: typed, By: typed, Reason: typed})
	wantNone(t, d.click("", "Cancel operation", ""), "<script>doc", "<img src=x", "\x1b", "\u202e")
}

func TestARunningOperationCanBeCancelled(t *testing.T) {
	for role, want := range map[wire.Access]int{wire.AccessViewer: 0, wire.AccessOperator: 1, wire.AccessAdmin: 2} {
		page := newTestActions(t, role).serving(someOperations()...).view("")
		if got := strings.Count(page, `data-key="Cancel operation"`); got != want {
			t.Errorf("%v sees %d buttons, want %d", role, got, want)
		}
	}
	d := newTestActions(t, wire.AccessOperator).serving(someOperations()...)
	for _, id := range []string{"t-1", "t-3", "t-4"} {
		wantAll(t, d.post("preview", url.Values{"do": {"run=cancel+" + id}}), "is no longer available")
	}
	d.click("?guest=mail", "Cancel operation", "")
	d.answer("")
	d.wantRan("cancel t-2 --dry-run", "cancel t-2 --yes")
}

func TestAFailedRollbackCanBeCancelled(t *testing.T) {
	for name, c := range map[string]struct {
		restore   ft.RestoreProgress
		isRunning bool // isRunning is true if its operation has not ended.
		want      bool
	}{
		"fetched":        {restore: ft.RestoreProgress{Stage: ft.RestoreReady}, want: true},
		"halted":         {restore: ft.RestoreProgress{Stage: ft.RestoreFetching, Halted: true, Error: "far is silent"}, want: true},
		"between steps":  {restore: ft.RestoreProgress{Stage: ft.RestoreReady}, isRunning: true},
		"writing":        {restore: ft.RestoreProgress{Stage: ft.RestoreWriting}},
		"partly written": {restore: ft.RestoreProgress{Stage: ft.RestoreReady, Halted: true, Mixed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			d := newTestActions(t, wire.AccessAdmin)
			if c.isRunning {
				d.serving(wire.OperationStatus{ID: "t-1", Guest: "web", State: wire.OperationRunning})
			}
			c.restore.Guest, c.restore.UUID = "web", "uuid-0"
			d.edit = func(s *overview.Status) { s.Restores = []ft.RestoreProgress{c.restore} }
			page := d.view("?guest=web")
			wantAll(t, page, `id="work"`, c.restore.Error)
			if !c.want {
				wantNone(t, page, "Cancel restore")
				return
			}
			wantNone(t, page, "<progress")
			d.click("?guest=web", "Cancel restore", "")
			d.wantRan("restore uuid-0 --cancel --dry-run")
		})
	}
}

func TestACancellationDuringAnElectionCanBeRepeated(t *testing.T) {
	d := newTestActions(t, wire.AccessOperator)
	d.Source = withOperations{Source: d.Source, err: errors.New("no leader is known")}
	page := d.post("preview", url.Values{"do": {"run=cancel+t-2"}})
	wantAll(t, page, "No leader has answered", "Try again")
	wantNone(t, page, "is no longer available")
}

func TestAnOperationOnSeveralGuestsHasAResultForEach(t *testing.T) {
	results := []wire.GuestResult{{Guest: "web", Text: "web is off on host-a"}, {Guest: "mail", Text: "mail is off on host-b"}}
	stop := wire.OperationStatus{ID: "t-1", Text: "shut down web, mail", State: wire.OperationDone, Ended: time.Now(), Results: results, Done: []string{results[1].Text}}
	d := newTestActions(t, wire.AccessOperator).serving(stop)
	wantAll(t, d.view(""), "is off on host-a", "is off on host-b")
	page := d.view("?guest=web")
	wantAll(t, page, "shut down web, mail", "is off on host-a")
	wantNone(t, page, "is off on host-b")
}
