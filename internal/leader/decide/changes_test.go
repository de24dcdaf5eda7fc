package decide

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/leader/moves"
)

// Changes lists everything that the plan relied on and that has changed.
func TestChangesNamesThemAll(t *testing.T) {
	w := newWorld(t)
	plan := ft.Plan{ID: "p-1", Moves: []ft.Move{
		move(1, "vm-1", "host-b", "host-c"),
		move(2, "vm-2", "host-d", "host-e"),
		move(3, "vm-6", "host-e", "host-d"),
		move(4, "vm-4", "host-a", "host-c"),
		move(5, "vm-5", "host-c", "host-a"),
		move(6, "vm-3", "host-e", "host-a"),
	}}
	plan.Moves[5].After = []int{1}
	pairs := w.pairs()
	v := w.view()
	if got := moves.Changes(&v, plan, pairs); len(got) != 0 {
		t.Fatalf("a fresh plan: %q", got)
	}
	w.put("vm-1s", "host-d")               // moved by hand
	w.hosts["host-e"].rack = "fd1"         // vm-2's primary is on host-b, in fd1
	w.hosts["host-d"].state = ft.StateDead // the destination of move 3
	w.hosts["host-c"].free = ft.Resources{CPU: 8, MemoryMiB: 512}
	w.hosts["host-a"].free = ft.Resources{CPU: 8, MemoryMiB: 1024} // enough for one guest; move 6 waits for another one
	v = w.view()
	want := []string{
		"vm-1s is on host-d, not on host-b as planned: move 1 (vm-1s host-b -> host-c)",
		"host-d, where vm-2s runs, is dead: move 2 (vm-2s host-d -> host-e)",
		"host-d is dead: move 3 (vm-6s host-e -> host-d)",
		"host-c has too little free capacity: memory 512 MiB short: move 4 (vm-4s host-a -> host-c)",
		"host-d, where the primary of vm-5 runs, is dead: move 5 (vm-5s host-c -> host-a)",
	}
	if diff := cmp.Diff(ft.JoinReasons("\n", moves.Changes(&v, plan, pairs)...).String(), strings.Join(want, "\n")); diff != "" {
		t.Errorf("(-got +want):\n%s", diff)
	}
	w.hosts["host-d"].state = ft.StateAlive
	v = w.view()
	if got := ft.JoinReasons("\n", moves.Changes(&v, plan, pairs)...).String(); !strings.Contains(got, "host-e is in rack fd1, and so is the primary of vm-2: move 2") {
		t.Errorf("a label has changed: %q", got)
	}
}

// Moves without dependencies may run at the same time, so there must be capacity for all of them.
func TestChangesCountsCapacityOnce(t *testing.T) {
	w := newWorld(t)
	plan := ft.Plan{ID: "p-1", Moves: []ft.Move{move(1, "vm-4", "host-a", "host-c"), move(2, "vm-1", "host-b", "host-c")}}
	w.hosts["host-c"].free = ft.Resources{CPU: 8, MemoryMiB: 1536}
	v := w.view()
	if got := moves.Changes(&v, plan, w.pairs()); len(got) != 1 || !strings.Contains(got[0].String(), "512 MiB short: move 2") {
		t.Errorf("got %q, want the second move short of 512 MiB", got)
	}
	plan.Moves[1].After = []int{1}
	if got := moves.Changes(&v, plan, w.pairs()); len(got) != 0 {
		t.Errorf("got %q, want nothing: what waits is asked when it starts", got)
	}
}

// A lost host takes one line, and the number of lines is limited.
func TestChangesStayReadable(t *testing.T) {
	w := newWorld(t)
	plan := ft.Plan{ID: "p-1"}
	for i := range 15 {
		pair := fmt.Sprintf("db-%02d", i)
		w.add("host-a", pair, ft.RolePrimary)
		w.add("host-c", pair, ft.RoleSecondary)
		plan.Moves = append(plan.Moves, move(i+1, pair, "host-c", "host-f"))
	}
	pairs := w.pairs()
	w.hosts["host-f"].state = ft.StateDead
	v := w.view()
	if got := moves.Changes(&v, plan, pairs); len(got) != 1 || strings.Count(got[0].String(), "->") != 15 {
		t.Errorf("got %q, want one line with 15 moves", got)
	}
	w.hosts["host-f"].state = ft.StateAlive
	for i := range 15 {
		w.put(fmt.Sprintf("db-%02ds", i), "host-e")
	}
	v = w.view()
	if got := moves.Changes(&v, plan, pairs); len(got) != 11 || got[10].String() != "and 5 more" {
		t.Errorf("got %q, want ten lines and how many more", got)
	}
}
