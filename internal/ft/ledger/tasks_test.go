package ledger

import (
	"fmt"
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
	store(Task{ID: "slow", Text: "protect web", Ended: time.Unix(1000, 0), Error: &ft.Fault{Text: "replaced"}})
	store(Task{ID: "slow", Ended: time.Unix(1001, 0)})
	store(Task{ID: "0", Ended: time.Unix(1002, 0)})
	if first := l.Tasks[0]; first.Error == nil || len(l.Tasks) != endedTasksMax || l.Tasks[len(l.Tasks)-1].ID == "0" {
		t.Errorf("late results have changed the tasks: %d begin with %+v", len(l.Tasks), first)
	}
	if len(l.Events) != 1 || l.Events[0].Outcome != ft.OutcomeFailed || l.Events[0].Text != "the request to protect web was not completed; replaced" {
		t.Errorf("got the events %+v, want one about the failure", l.Events)
	}
	if got := (Entry{Tasks: []Task{{}}}).Needs(); got != ft.LedgerMinimum {
		t.Errorf("a task needs the version %d, want %d", got, ft.LedgerMinimum)
	}
}
