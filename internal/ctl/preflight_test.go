package ctl

import (
	"context"
	"errors"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// Capacity that is missing now may become free after the earlier moves. A missing bridge will still be missing.
func TestAMoveThatWaitsFindsCapacity(t *testing.T) {
	for _, tt := range []struct {
		code  string
		after []int
		exit  int
	}{{ft.RefusedCapacity, nil, 5}, {ft.RefusedCapacity, []int{1}, 0}, {ft.RefusedNetwork, []int{1}, 5}} {
		c := partly{fake: &fake{Proposal: ft.Plan{Moves: []ft.Move{{ID: 2, Pair: "web", From: "host-a", To: "host-c", After: tt.after}}}}}
		c.checks = []ft.Check{{Code: tt.code, Result: ft.CheckFails, Host: "host-c", Text: "there is none"}}
		got := ftctl(t.Context(), c, "rebalance", "--dry-run", "--preflight")
		if got.code != tt.exit || strings.Contains(got.stdout, "WOULD BE REFUSED") != (tt.exit != 0) {
			t.Errorf("%s after %v: %+v", tt.code, tt.after, got)
		}
	}
}

// partly is a cluster in which the hosts of one pair do not answer.
type partly struct {
	*fake
	silent string
	checks []ft.Check // what the other hosts find
}

func (c partly) Preflight(_ context.Context, r wire.PreflightRequest) (ft.Preflight, error) {
	if r.Pair == c.silent {
		return ft.Preflight{}, errors.New("preflight on host-a: no answer")
	}
	return ft.Preflight{Pair: r.Pair, From: "host-b", To: r.To, Checks: c.checks}, nil
}

// A host that cannot be asked hides neither the plan nor the answers of the others.
func TestAHostThatIsNotAsked(t *testing.T) {
	plan := ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "web", From: "host-a", To: "host-c"}, {ID: 2, Pair: "db", From: "host-b", To: "host-c"}}}
	for _, line := range []string{"rebalance", "drain host-1"} {
		c := partly{fake: &fake{Proposal: plan, Layout: numbered(2, 2, 2)}, silent: "web"}
		args := append(strings.Fields(line), "--dry-run", "--preflight")
		got := ftctl(t.Context(), c, args...)
		for _, want := range []string{"PLAN p-1", "NOT CHECKED, BECAUSE A HOST IS NOT RESPONDING: 1 of 2 moves", "move 1, web host-a → host-c: preflight on host-a; no answer (unreachable)", "nothing was moved"} {
			if got.code != exit.Refused || !strings.Contains(got.stdout, want) || strings.Contains(got.stdout, "WOULD BE REFUSED") {
				t.Errorf("%s: exit %d, %q; want %q", line, got.code, got.stdout+got.stderr, want)
			}
		}
		if got := ftctl(t.Context(), c, append(args, "-o", "json")...); got.code != exit.Refused || strings.Count(got.stdout, `"unreachable"`) != 1 {
			t.Errorf("%s in JSON: exit %d, %s", line, got.code, got.stdout)
		}
	}
}
