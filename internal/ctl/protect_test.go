package ctl

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// inTime runs f in fake time, because the commands wait.
func inTime(t *testing.T, f func(*testing.T)) { t.Helper(); synctest.Test(t, f) }

func standing(phase ft.FailoverPhase, detail string) wire.FailoverView {
	f := &ft.Failover{Pair: "web", From: "host-a", To: "host-b", Generation: 3, Phase: phase, Detail: detail}
	return wire.FailoverView{Pair: "web", Mode: "confirm", To: "host-b", Record: ft.FailoverRecord{Pair: "web", Failover: f}}
}

func TestFailoverCommand(t *testing.T) {
	stuck := standing(ft.FailoverIntent, "")
	stuck.Trouble = "network 'lab' is missing"
	unsafe := &ft.Fault{Code: ft.FaultRefused, Text: "web was not failed over: its primary is running on host-a"}
	tests := []struct {
		name   string
		c      *fake
		args   string
		code   int
		stdout string
		stderr string
		want   wire.FailoverRequest
	}{
		{
			name: "it takes a moment", args: "failover web --reason fire",
			c:      &fake{FailoverViews: []wire.FailoverView{standing(ft.FailoverIntent, ""), standing(ft.FailoverIntent, ""), standing(ft.FailoverDone, "")}},
			stdout: "web is running on host-b after a failover from host-a\nit is not protected again yet; see ftctl status\n",
			want:   wire.FailoverRequest{Pair: "web", Reason: "fire", By: "ann@host-a"},
		},
		{
			name: "it fails", args: "failover web --force", code: 1,
			c:      &fake{FailoverViews: []wire.FailoverView{standing(ft.FailoverFailed, "it is fenced")}},
			stderr: "ftctl: the failover of web to host-b failed: it is fenced\n",
			want:   wire.FailoverRequest{Pair: "web", Force: true, By: "ann@host-a"},
		},
		{
			name: "a script gets the reason's code", args: "failover web -o json", code: 5,
			c:      &fake{FailoverViews: []wire.FailoverView{{}}, Before: agenttest.Failing[wire.FailoverRequest](reasons.ProtectionHasEnded.With("web").Fault(ft.FaultRefused))},
			stderr: "ftctl: web is no longer protected\n" + `{"code":"refused","error":"web is no longer protected","reason_codes":["protection-has-ended"]}` + "\n",
			want:   wire.FailoverRequest{Pair: "web", By: "ann@host-a"},
		},
		{
			name: "it is unsafe", args: "failover web", code: 5,
			c:      &fake{FailoverViews: []wire.FailoverView{{}}, Before: agenttest.Failing[wire.FailoverRequest](unsafe)},
			stderr: "ftctl: web was not failed over: its primary is running on host-a\n",
			want:   wire.FailoverRequest{Pair: "web", By: "ann@host-a"},
		},
		{
			name: "nobody answers with the result", args: "failover web", code: 4,
			c:      &fake{FailoverViews: []wire.FailoverView{standing(ft.FailoverIntent, "")}},
			stderr: "ftctl: the failover of web has started, but its result is not known\n",
			want:   wire.FailoverRequest{Pair: "web", By: "ann@host-a"},
		},
		{
			name: "it does not start", args: "failover web", code: 4, c: &fake{FailoverViews: []wire.FailoverView{stuck}},
			stdout: "web: it has not started yet, and the leader keeps trying; network 'lab' is missing\n",
			stderr: "ftctl: web failed to start on host-b: network 'lab' is missing\nftctl: hint: fix the cause on that host; the leader keeps trying\n",
			want:   wire.FailoverRequest{Pair: "web", By: "ann@host-a"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inTime(t, func(t *testing.T) {
				got := ftctl(t.Context(), tt.c, strings.Fields(tt.args)...)
				if got.code != tt.code || got.stdout != tt.stdout || !strings.HasPrefix(got.stderr, tt.stderr) {
					t.Errorf("%d, %q, %q; want %d, %q, %q", got.code, got.stdout, got.stderr, tt.code, tt.stdout, tt.stderr)
				}
				if diff := cmp.Diff(agenttest.Sent[wire.FailoverRequest](tt.c), []wire.FailoverRequest{tt.want}); diff != "" {
					t.Errorf("asked (-got +want):\n%s", diff)
				}
			})
		})
	}
}

// A switchover has no time limit, so the command must notice that nothing is left to wait for.
func TestASwitchEndsWhenItsGuestIsUnprotected(t *testing.T) {
	inTime(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		f, switching := withPoints(), standing(ft.FailoverIntent, "")
		switching.Record.Failover.Switch = true
		f.FailoverViews = append(slices.Repeat([]wire.FailoverView{switching}, 10), wire.FailoverView{Pair: "web"})
		if got := ftctl(ctx, f, "switch", "web", "--leave-snapshots", "--yes"); got.code != exit.Unavailable || !strings.Contains(got.stderr, "web was unprotected in the meantime") {
			t.Errorf("got %+v", got)
		}
	})
}

// protects returns a cluster that plans web's secondary, and makes it immediately.
func protects() *fake {
	plan := ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "web", Domain: "web", To: "host-c", Kind: ft.KindProtect, After: []int{}, Reason: "web has no secondary"}}}
	run := ft.Run{Plan: plan, Pairs: []ft.Pair{}, Moves: []ft.MoveRun{{Move: 1, Phase: ft.MoveDone, Attempt: 1}}, Outcome: ft.RunDone}
	c := &fake{Proposal: plan, Protecting: wire.Protecting{Pair: "web", Host: "host-a"}}
	c.Stream = func(_ context.Context, yield func(wire.RunView) error) error {
		return yield(wire.RunView{Run: run, Orders: []ft.OrderStatus{}})
	}
	return c
}

// realProtections returns the requests to protect a guest that were not only checks.
func realProtections(f *fake) []wire.ProtectRequest {
	return slices.DeleteFunc(agenttest.Sent[wire.ProtectRequest](f), func(r wire.ProtectRequest) bool { return r.Check })
}

func TestProtectCommand(t *testing.T) {
	t.Run("a guest that can be", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			got := ftctl(t.Context(), c, "protect", "web", "--to", "host-c", "--strict", "--yes")
			if changes := realProtections(c); got.code != 0 || !agenttest.Sent[wire.ProtectRequest](c)[0].Check || len(changes) != 1 || !changes[0].Strict {
				t.Fatalf("%+v, asked %+v: want it checked, then marked", got, agenttest.Sent[wire.ProtectRequest](c))
			}
			if diff := cmp.Diff(wantedReplicas(c), []ft.ReplicaSpec{{Pair: "web", Host: "host-c", HostRequired: true}}); diff != "" {
				t.Errorf("requested (-got +want):\n%s", diff)
			}
			if !strings.Contains(got.stdout, " + host-c ") {
				t.Errorf("%q does not show where the secondary goes", got.stdout)
			}
		})
	})
	t.Run("a host that answers late", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c, lost := protects(), 0
			c.Before = agenttest.On(func(r wire.ProtectRequest) error {
				if r.Check || lost == 3 {
					return nil
				}
				lost++
				return &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer in time"}
			})
			if got := ftctl(t.Context(), c, "protect", "web", "--yes"); got.code != 0 || lost != 3 || len(wantedReplicas(c)) != 1 {
				t.Errorf("%+v after %d lost answers: want it protected", got, lost)
			}
		})
	})
	t.Run("within a rack", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			got := ftctl(t.Context(), c, "protect", "web", "--separate-by", "host", "--yes")
			if got.code != 0 || agenttest.Sent[wire.ProtectRequest](c)[1].SeparateBy.String() != "host" {
				t.Errorf("%+v, asked %+v: want another host to be enough", got, agenttest.Sent[wire.ProtectRequest](c))
			}
		})
	})
	t.Run("one that needs another process", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			c.Protecting.Restart = true
			got := ftctl(t.Context(), c, "protect", "web", "--yes")
			if got.code != 5 || len(agenttest.Sent[wire.ProtectRequest](c)) != 1 || len(wantedReplicas(c)) > 0 || !strings.Contains(got.stderr, "needs a new QEMU process") || !strings.Contains(got.stderr, "ftctl protect web --restart") {
				t.Errorf("%+v, asked %+v: want it said, and nothing changed", got, agenttest.Sent[wire.ProtectRequest](c))
			}
			got = ftctl(t.Context(), c, "protect", "web", "--yes", "--restart")
			if got.code != 0 || !wantedReplicas(c)[len(wantedReplicas(c))-1].Restart {
				t.Errorf("%+v: want it allowed", got)
			}
		})
	})
	t.Run("one that is", func(t *testing.T) {
		c := protects()
		c.Protecting.Secondary = &ft.Instance{Host: "host-b"}
		if got := ftctl(t.Context(), c, "protect", "web"); got.code != 0 || got.stdout != "web has its secondary on host-b (already)\n" || len(wantedReplicas(c)) > 0 {
			t.Errorf("%+v: want nothing done", got)
		}
		c.Protecting.Kind = ft.MechanismMirror
		if got := ftctl(t.Context(), c, "protect", "web", "--to", "host-c"); got.code != 0 || !strings.Contains(got.stdout, "ftctl protect web --to host-c --move") {
			t.Errorf("%+v: want it said that the secondary stays", got)
		}
	})
	t.Run("nobody to ask", func(t *testing.T) {
		c := protects()
		if got := ftctl(t.Context(), c, "protect", "web"); got.code != 2 || len(realProtections(c)) != 0 {
			t.Errorf("%+v, asked %+v: want nothing changed without a yes", got, agenttest.Sent[wire.ProtectRequest](c))
		}
	})
	t.Run("nowhere to go", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			c.Proposal = ft.Plan{ID: "p-2", Unresolved: []ft.Problem{{Pair: "web", Reason: "no host has enough capacity", Remedy: "free up capacity"}}}
			got := ftctl(t.Context(), c, "protect", "web", "--yes")
			if got.code != 1 || got.stderr != "ftctl: web cannot be protected: no host has enough capacity\nftctl: hint: free up capacity\n" {
				t.Errorf("%+v", got)
			}
		})
	})
}

// outdatedAtFirst is a cluster whose first status does not show the replicas that another operator has just added.
type outdatedAtFirst struct {
	*fake
	hasAnswered *atomic.Bool
}

func (c outdatedAtFirst) Status(context.Context) (overview.Status, error) {
	s := c.Reported
	if !c.hasAnswered.Swap(true) {
		s.Pairs = []overview.PairStatus{s.Pairs[0]}
		s.Pairs[0].Secondaries, s.Pairs[0].Protection = s.Pairs[0].Secondaries[:1], &ft.PairProtection{}
	}
	return agenttest.WithGuestList(s), nil
}

func TestProtectNamesTheDeletionsThatItsCheckHasFound(t *testing.T) {
	on := func(host ft.HostID) overview.InstanceStatus {
		return overview.InstanceStatus{Instance: ft.Instance{Domain: "web", Host: host}}
	}
	c := protects()
	c.Protecting.Kind, c.Protecting.Secondary = ft.MechanismMirror, &ft.Instance{Host: "host-b"}
	c.Reported.Pairs = []overview.PairStatus{{
		Name: "web", Mechanism: ft.MechanismMirror, Protection: &ft.PairProtection{Wanted: 2},
		Primary: new(on("host-a")), Secondaries: []overview.InstanceStatus{on("host-b"), on("host-c")},
	}}
	got := ftctl(t.Context(), outdatedAtFirst{c, new(atomic.Bool)}, "protect", "web", "--replicas", "1", "--dry-run")
	if want := "this would give web 1 replica, and delete"; !strings.Contains(got.stdout, want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}

// A guest that needs a new QEMU process is migrated first, if its operator allows it.
func TestProtectByMigration(t *testing.T) {
	asks := func(phase ft.MovePhase) *fake {
		c := protects()
		c.Protecting.Restart, c.Protecting.Why, c.Protecting.Migrate = true, "its packets use vhost", "host-b"
		protect := c.Stream
		c.Stream = func(ctx context.Context, yield func(wire.RunView) error) error {
			if !c.Protecting.Restart {
				return protect(ctx, yield)
			}
			if phase == ft.MoveDone {
				c.Protecting.Restart, c.Protecting.Host = false, "host-b"
			}
			run := ft.Run{
				Plan:  ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "web", Domain: "web", From: "host-a", To: "host-b", Unpaired: true}}},
				Moves: []ft.MoveRun{{Move: 1, Phase: phase, Detail: "connection reset"}}, Outcome: ft.RunDone,
			}
			return yield(wire.RunView{Run: run, Orders: []ft.OrderStatus{}})
		}
		return c
	}
	tests := []struct {
		name, args string
		phase      ft.MovePhase
		code       int
		applied    int
		marked     bool
		says       string
	}{
		{name: "nobody said how", args: "--yes", code: 5, says: "ftctl protect web --migrate host-b migrates it live; ftctl protect web --restart shuts it down"},
		{name: "dry run", args: "--migrate host-b --dry-run", says: "nothing was changed"},
		{name: "nobody said yes", args: "--migrate host-b", code: 2, says: "nothing was changed"},
		{name: "done", args: "--migrate host-b --yes -o json", phase: ft.MoveDone, applied: 1, marked: true, says: `"outcome": "done"`},
		{name: "it stays", args: "--migrate host-b --yes", phase: ft.MoveFailed, code: 1, applied: 1, says: "web was not migrated to host-b: connection reset; it is on host-a and unprotected"},
		{name: "two ways", args: "--migrate host-b --restart", code: 2, says: "cannot be combined"},
		{name: "only back", args: "--back", code: 2, says: "--migrate HOST"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inTime(t, func(t *testing.T) {
				c := asks(tt.phase)
				got := ftctl(t.Context(), c, append([]string{"protect", "web"}, strings.Fields(tt.args)...)...)
				marked := slices.ContainsFunc(agenttest.Sent[wire.ProtectRequest](c), func(r wire.ProtectRequest) bool { return !r.Check })
				if got.code != tt.code || len(agenttest.Sent[agenttest.Applied](c)) != tt.applied || marked != tt.marked || !strings.Contains(got.stdout+got.stderr, tt.says) {
					t.Errorf("%+v, applied %q, marked %v", got, agenttest.Sent[agenttest.Applied](c), marked)
				}
				if strings.Contains(tt.args, "json") && !json.Valid([]byte(got.stdout)) {
					t.Errorf("%q is not one JSON value", got.stdout)
				}
			})
		})
	}
}

func TestUnprotectCommand(t *testing.T) {
	status := overview.PairStatus{Name: "web", Mechanism: ft.MechanismCOLO}
	c := protects()
	if got := ftctl(t.Context(), c, "unprotect", "web", "--yes"); got.code != 0 || got.stdout != "web is not protected (already)\n" {
		t.Errorf("%+v: want a pair that is none to be no error", got)
	}
	c.Reported.Pairs = []overview.PairStatus{status}
	if got := ftctl(t.Context(), c, "unprotect", "web", "--dry-run"); got.code != 0 || len(endedPairs(c)) > 0 || !strings.HasSuffix(got.stdout, "dry run: nothing was changed\n") {
		t.Errorf("%+v, ended %q", got, endedPairs(c))
	}
	if got := ftctl(t.Context(), c, "unprotect", "web", "--yes"); got.code != 0 || !slices.Equal(endedPairs(c), []string{"web"}) {
		t.Errorf("%+v, ended %q", got, endedPairs(c))
	}
	c.Reported.Pairs[0].Protection = &ft.PairProtection{RestartAfter: true} // its disk is in QEMU's arguments
	const restart = "Afterwards, shut down and start web"
	for _, args := range [][]string{{"web"}, {"--all"}} { // it is said before the question, which nobody answers
		if got := ftctl(t.Context(), c, append([]string{"unprotect"}, args...)...); got.code == 0 || !strings.Contains(got.stdout, restart) {
			t.Errorf("%q: %+v, want %q", args, got, restart)
		}
	}
}

func TestWhyOfACOLOPair(t *testing.T) {
	tests := []struct {
		line overview.PairStatus
		want string
	}{
		{overview.PairStatus{Reason: "both instances in rack r1"}, "both instances in rack r1"},
		{overview.PairStatus{Protection: &ft.PairProtection{State: ft.ProtectionProtected}}, ""},
		{overview.PairStatus{Status: ft.PairCompliant, Protection: &ft.PairProtection{State: ft.ProtectionMoving}}, "moving"},
		{overview.PairStatus{Status: ft.PairUnprotected, Reason: "it has no secondary", Protection: &ft.PairProtection{State: ft.ProtectionUnprotected, Reason: "no replica"}}, "unprotected: no replica"},
		{overview.PairStatus{Status: ft.PairNonCompliant, Reason: "both instances in rack r1", Protection: &ft.PairProtection{State: ft.ProtectionDegraded, Reason: "no checkpoint"}}, "both instances in rack r1; degraded: no checkpoint"},
	}
	for _, tt := range tests {
		if got := tt.line.Why(); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.line, got, tt.want)
		}
	}
}
