package ledger

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestTheLedgerKeepsRunningTasksAndTheLatestResults(t *testing.T) {
	var l Ledger
	store := func(task Task) {
		t.Helper()
		if err := l.Apply(3, Entry{Kind: EntryObserved, Term: 3, Tasks: []Task{task}}); err != nil {
			t.Fatal(err)
		}
	}
	store(Task{ID: "slow"})
	for i := range endedTasksMax + 1 {
		store(Task{ID: fmt.Sprint(i)})
		store(Task{ID: fmt.Sprint(i), Ended: time.Unix(int64(i), 0)})
	}
	if len(l.Tasks) != endedTasksMax+1 || l.Tasks[0].Term != 3 || l.Tasks[1].ID != "1" {
		t.Fatalf("got %d tasks that begin with %+v, want the running one and all but the oldest result", len(l.Tasks), l.Tasks[:2])
	}
	if last := l.Events[len(l.Events)-1]; len(l.Events) != endedTasksMax+1 || last.Outcome != ft.OutcomeDone {
		t.Errorf("got %d events that end with %+v, want one for each result", len(l.Events), last)
	}
	l.Events = nil
	store(Task{ID: "slow", Text: "protect web", Ended: time.Unix(1000, 0), Error: &TaskError{Text: "replaced"}})
	store(Task{ID: "slow", Ended: time.Unix(1001, 0)})
	store(Task{ID: "0", Ended: time.Unix(1002, 0)})
	if first := l.Tasks[0]; first.Error == nil || len(l.Tasks) != endedTasksMax || l.Tasks[len(l.Tasks)-1].ID == "0" {
		t.Errorf("late results have changed the tasks: %d begin with %+v", len(l.Tasks), first)
	}
	if len(l.Events) != 1 || l.Events[0].Outcome != ft.OutcomeFailed || l.Events[0].Text != "the request to protect web was not completed; replaced" {
		t.Errorf("got the events %+v, want one about the failure", l.Events)
	}
}

// A voter of version 0.7 replaces a task with its update, and derives the event from the update's text and error.
func TestTheEndOfATaskOfVersion5IsAppliedAsAReplacement(t *testing.T) {
	all, begun := WithTask(nil, Task{ID: "t", Action: "stop", Guest: "web", Request: "{}", State: "{}", Text: "stop web", Notes: []string{"a note"}}, 1)
	update := all[0]
	update.Ended, update.Error = time.Unix(1, 0), &TaskError{Text: "not resumed"}
	all, ended := WithTask(all, update, 2)
	if !reflect.DeepEqual(all, []Task{update}) {
		t.Errorf("got %+v, want %+v", all, update)
	}
	if begun != nil || ended.Text != "the request to stop web was not completed; not resumed" {
		t.Errorf("got the events %+v and %+v, want only the result", begun, ended)
	}
}

func TestUpdatesOfATaskDoNotOverwriteEachOther(t *testing.T) {
	all, begun := WithTask(nil, Task{ID: "t", Goal: "{}", Text: "drain a", Claims: Claims{Guests: []string{"a", "b"}}}, 1)
	for _, update := range []Task{{Cancel: &TaskCancel{Text: "no"}}, {Released: []string{"a"}}, {State: "s", Done: []string{"d"}}, {Released: []string{"b"}}} {
		update.ID = "t"
		var event *ft.Event
		if all, event = WithTask(all, update, 1); event != nil {
			t.Errorf("the update %+v has the event %+v", update, event)
		}
	}
	if got := all[0]; begun == nil || got.Cancel == nil || len(got.Released) != 2 || got.State != "s" || got.Goal != "{}" || len(got.Done) != 1 {
		t.Errorf("got %+v with the event %+v", got, begun)
	}
	all, ended := WithTask(all, Task{ID: "t", Text: "drain a", Ended: time.Unix(1, 0)}, 2)
	if got := all[0]; ended == nil || got.Goal != "" || len(got.Claims.Guests) > 0 {
		t.Errorf("the ended task is %+v, with the event %+v", got, ended)
	}
}

func TestOnlyAnUpdateThatReclaimsChangesTheClaims(t *testing.T) {
	first, second := Claims{Guests: []string{"a"}}, Claims{Hosts: []ft.HostID{"host-b"}}
	all, _ := WithTask(nil, Task{ID: "t", Claims: first}, 1)
	for _, step := range []struct {
		update Task
		want   Claims
	}{{Task{ID: "t", State: "s"}, first}, {Task{ID: "t", Claims: second, Reclaims: true}, second}, {Task{ID: "t", Reclaims: true}, Claims{}}} {
		if all, _ = WithTask(all, step.update, 1); !reflect.DeepEqual(all[0].Claims, step.want) {
			t.Errorf("after %+v: got %+v, want %+v", step.update, all[0].Claims, step.want)
		}
	}
}
