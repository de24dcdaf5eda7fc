package ctl

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
)

func TestWhatAPlanCopies(t *testing.T) {
	pair := func(name string, memory, disk int64) ft.Pair {
		return ft.Pair{Name: name, Demand: ft.Resources{MemoryMiB: memory}, CopyGiB: disk}
	}
	pairs := []ft.Pair{pair("vm-1", 2048, 0), pair("vm-2", 4096, 6), pair("other", 1<<20, 0)}
	if got, want := copies(twoMoves, pairs, ft.Run{}, 0), "12 GiB to copy: about 12s if a move copies 1 GiB/s"; got != want {
		t.Errorf("two waves: got %q, want %q", got, want)
	}
	at := time.Date(2026, 1, 5, 14, 30, 0, 0, time.UTC)
	took := func(phase ft.MovePhase, s int) ft.MoveRun {
		return ft.MoveRun{Phase: phase, Started: at, Ended: at.Add(time.Duration(s) * time.Second)}
	}
	last := ft.Run{Plan: twoMoves, Pairs: pairs, Moves: []ft.MoveRun{took(ft.MoveDone, 4), took(ft.MoveFailed, 1)}}
	if got, want := copies(twoMoves, pairs, last, 1024), "12 GiB to copy: about 24s at 512 MiB/s a move, as the last plan"; got != want {
		t.Errorf("measured: got %q, want %q", got, want)
	}
	for _, r := range []ft.Run{last, {}} {
		if got, want := copies(twoMoves, pairs, r, 256), "12 GiB to copy: about 48s at 256 MiB/s a move, the limit of migration.bandwidth"; got != want {
			t.Errorf("limited: got %q, want %q", got, want)
		}
	}
	if got := copies(twoMoves, nil, last, 0); got != "" {
		t.Errorf("sizes that nobody knows: got %q", got)
	}
}

// Whoever is asked whether to carry out a plan has read how much it copies.
func TestCopyingIsToldBeforeTheQuestion(t *testing.T) {
	s := numbered(2, 2, 2)
	for _, line := range []string{"drain host-1", "rebalance"} {
		c := &fake{snapshot: s, plan: ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "vm-1", From: "host-1", To: "host-2", Wave: 1}}}}
		got := ftctl(t.Context(), c, strings.Fields(line)...) // its question fails without a terminal
		if got.code != exit.Usage || !strings.Contains(got.stdout, "8 GiB to copy: about ") || len(c.applied)+len(c.said) > 0 {
			t.Errorf("%s: exit %d, %q, %q, sent %v %v", line, got.code, got.stdout, got.stderr, c.applied, c.said)
		}
	}
}
