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

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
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
			c:      &fake{standing: []wire.FailoverView{standing(ft.FailoverIntent, ""), standing(ft.FailoverIntent, ""), standing(ft.FailoverDone, "")}},
			stdout: "web is running on host-b after a failover from host-a\nit is not protected again yet; see ftctl status\n",
			want:   wire.FailoverRequest{Pair: "web", Reason: "fire", By: "ann@host-a"},
		},
		{
			name: "it fails", args: "failover web --force", code: 1,
			c:      &fake{standing: []wire.FailoverView{standing(ft.FailoverFailed, "it is fenced")}},
			stderr: "ftctl: the failover of web to host-b failed: it is fenced\n",
			want:   wire.FailoverRequest{Pair: "web", Force: true, By: "ann@host-a"},
		},
		{
			name: "it is unsafe", args: "failover web", code: 5,
			c:      &fake{failoverErr: &ft.Fault{Code: ft.FaultRefused, Text: "web was not failed over: its primary is running on host-a"}},
			stderr: "ftctl: web was not failed over: its primary is running on host-a\n",
			want:   wire.FailoverRequest{Pair: "web", By: "ann@host-a"},
		},
		{
			name: "nobody answers with the result", args: "failover web", code: 4,
			c:      &fake{standing: []wire.FailoverView{standing(ft.FailoverIntent, "")}},
			stderr: "ftctl: the failover of web has started, but its result is not known\n",
			want:   wire.FailoverRequest{Pair: "web", By: "ann@host-a"},
		},
		{
			name: "it does not start", args: "failover web", code: 4, c: &fake{standing: []wire.FailoverView{stuck}},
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
				if diff := cmp.Diff(tt.c.failovers, []wire.FailoverRequest{tt.want}); diff != "" {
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
		f.standing = append(slices.Repeat([]wire.FailoverView{switching}, 10), wire.FailoverView{Pair: "web"})
		if got := ftctl(ctx, f, "switch", "web", "--leave-snapshots", "--yes"); got.code != exit.Unavailable || !strings.Contains(got.stderr, "web was unprotected in the meantime") {
			t.Errorf("got %+v", got)
		}
	})
}

// protects returns a cluster that plans web's secondary, and makes it immediately.
func protects() *fake {
	plan := ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "web", Domain: "web", To: "host-c", Kind: ft.KindProtect, After: []int{}, Reason: "web has no secondary"}}}
	run := ft.Run{Plan: plan, Pairs: []ft.Pair{}, Moves: []ft.MoveRun{{Move: 1, Phase: ft.MoveDone, Attempt: 1}}, Outcome: ft.RunDone}
	c := &fake{plan: plan, protecting: wire.Protecting{Pair: "web", Host: "host-a"}}
	c.follow = func(_ context.Context, yield func(wire.RunView) error) error {
		return yield(wire.RunView{Run: run, Orders: []ft.OrderStatus{}})
	}
	return c
}

// realProtections returns the requests to protect a guest that were not only checks.
func (f *fake) realProtections() []wire.ProtectRequest {
	return slices.DeleteFunc(slices.Clone(f.protections), func(r wire.ProtectRequest) bool { return r.Check })
}

// late is a cluster of which the first answers to a change do not come in time.
type late struct {
	*fake
	lost *int
}

func (l late) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	if !r.Check && *l.lost < 3 {
		*l.lost++
		return wire.Protecting{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer in time"}
	}
	return l.fake.Protect(ctx, r)
}

func TestProtectCommand(t *testing.T) {
	t.Run("a guest that can be", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			got := ftctl(t.Context(), c, "protect", "web", "--to", "host-c", "--strict", "--yes")
			if changes := c.realProtections(); got.code != 0 || !c.protections[0].Check || len(changes) != 1 || !changes[0].Strict {
				t.Fatalf("%+v, asked %+v: want it checked, then marked", got, c.protections)
			}
			if diff := cmp.Diff(c.wanted, []ft.ReplicaSpec{{Pair: "web", Host: "host-c", HostRequired: true}}); diff != "" {
				t.Errorf("requested (-got +want):\n%s", diff)
			}
			if !strings.Contains(got.stdout, " + host-c ") {
				t.Errorf("%q does not show where the secondary goes", got.stdout)
			}
		})
	})
	t.Run("a host that answers late", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := late{protects(), new(int)}
			if got := ftctl(t.Context(), c, "protect", "web", "--yes"); got.code != 0 || *c.lost != 3 || len(c.wanted) != 1 {
				t.Errorf("%+v after %d lost answers: want it protected", got, *c.lost)
			}
		})
	})
	t.Run("within a rack", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			got := ftctl(t.Context(), c, "protect", "web", "--separate-by", "host", "--yes")
			if got.code != 0 || c.protections[1].SeparateBy.String() != "host" {
				t.Errorf("%+v, asked %+v: want another host to be enough", got, c.protections)
			}
		})
	})
	t.Run("one that needs another process", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			c.protecting.Restart = true
			got := ftctl(t.Context(), c, "protect", "web", "--yes")
			if got.code != 5 || len(c.protections) != 1 || len(c.wanted) > 0 || !strings.Contains(got.stderr, "needs a new QEMU process") || !strings.Contains(got.stderr, "ftctl protect web --restart") {
				t.Errorf("%+v, asked %+v: want it said, and nothing changed", got, c.protections)
			}
			got = ftctl(t.Context(), c, "protect", "web", "--yes", "--restart")
			if got.code != 0 || !c.wanted[len(c.wanted)-1].Restart {
				t.Errorf("%+v: want it allowed", got)
			}
		})
	})
	t.Run("one that is", func(t *testing.T) {
		c := protects()
		c.protecting.Secondary = &ft.Instance{Host: "host-b"}
		if got := ftctl(t.Context(), c, "protect", "web"); got.code != 0 || got.stdout != "web has its secondary on host-b (already)\n" || len(c.wanted) > 0 {
			t.Errorf("%+v: want nothing done", got)
		}
		c.protecting.Kind = ft.MechanismMirror
		if got := ftctl(t.Context(), c, "protect", "web", "--to", "host-c"); got.code != 0 || !strings.Contains(got.stdout, "ftctl protect web --to host-c --move") {
			t.Errorf("%+v: want it said that the secondary stays", got)
		}
	})
	t.Run("nobody to ask", func(t *testing.T) {
		c := protects()
		if got := ftctl(t.Context(), c, "protect", "web"); got.code != 2 || len(c.realProtections()) != 0 {
			t.Errorf("%+v, asked %+v: want nothing changed without a yes", got, c.protections)
		}
	})
	t.Run("nowhere to go", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			c := protects()
			c.plan = ft.Plan{ID: "p-2", Unresolved: []ft.Problem{{Pair: "web", Reason: "no host has enough capacity", Remedy: "free up capacity"}}}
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

func (c outdatedAtFirst) Status(context.Context) (ft.Status, error) {
	s := c.status
	if !c.hasAnswered.Swap(true) {
		s.Pairs = []ft.PairStatus{s.Pairs[0]}
		s.Pairs[0].Secondaries, s.Pairs[0].Protection = s.Pairs[0].Secondaries[:1], &ft.PairProtection{}
	}
	return withGuestList(s), nil
}

func TestProtectNamesTheDeletionsThatItsCheckHasFound(t *testing.T) {
	on := func(host ft.HostID) ft.InstanceStatus {
		return ft.InstanceStatus{Instance: ft.Instance{Domain: "web", Host: host}}
	}
	c := protects()
	c.protecting.Kind, c.protecting.Secondary = ft.MechanismMirror, &ft.Instance{Host: "host-b"}
	c.status.Pairs = []ft.PairStatus{{
		Name: "web", Mechanism: ft.MechanismMirror, Protection: &ft.PairProtection{Wanted: 2},
		Primary: new(on("host-a")), Secondaries: []ft.InstanceStatus{on("host-b"), on("host-c")},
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
		c.protecting.Restart, c.protecting.Why, c.protecting.Migrate = true, "its packets use vhost", "host-b"
		protect := c.follow
		c.follow = func(ctx context.Context, yield func(wire.RunView) error) error {
			if !c.protecting.Restart {
				return protect(ctx, yield)
			}
			if phase == ft.MoveDone {
				c.protecting.Restart, c.protecting.Host = false, "host-b"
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
				marked := slices.ContainsFunc(c.protections, func(r wire.ProtectRequest) bool { return !r.Check })
				if got.code != tt.code || len(c.applied) != tt.applied || marked != tt.marked || !strings.Contains(got.stdout+got.stderr, tt.says) {
					t.Errorf("%+v, applied %q, marked %v", got, c.applied, marked)
				}
				if strings.Contains(tt.args, "json") && !json.Valid([]byte(got.stdout)) {
					t.Errorf("%q is not one JSON value", got.stdout)
				}
			})
		})
	}
}

func TestUnprotectCommand(t *testing.T) {
	status := ft.PairStatus{Name: "web", Mechanism: ft.MechanismCOLO}
	c := protects()
	if got := ftctl(t.Context(), c, "unprotect", "web", "--yes"); got.code != 0 || got.stdout != "web is not protected (already)\n" {
		t.Errorf("%+v: want a pair that is none to be no error", got)
	}
	c.status.Pairs = []ft.PairStatus{status}
	if got := ftctl(t.Context(), c, "unprotect", "web", "--dry-run"); got.code != 0 || len(c.ended) > 0 || !strings.HasSuffix(got.stdout, "dry run: nothing was changed\n") {
		t.Errorf("%+v, ended %q", got, c.ended)
	}
	if got := ftctl(t.Context(), c, "unprotect", "web", "--yes"); got.code != 0 || !slices.Equal(c.ended, []string{"web"}) {
		t.Errorf("%+v, ended %q", got, c.ended)
	}
	c.status.Pairs[0].Protection = &ft.PairProtection{RestartAfter: true} // its disk is in QEMU's arguments
	const restart = "Afterwards, shut down and start web"
	for _, args := range [][]string{{"web"}, {"--all"}} { // it is said before the question, which nobody answers
		if got := ftctl(t.Context(), c, append([]string{"unprotect"}, args...)...); got.code == 0 || !strings.Contains(got.stdout, restart) {
			t.Errorf("%q: %+v, want %q", args, got, restart)
		}
	}
}

func TestWhyOfACOLOPair(t *testing.T) {
	tests := []struct {
		line ft.PairStatus
		want string
	}{
		{ft.PairStatus{Reason: "both instances in rack r1"}, "both instances in rack r1"},
		{ft.PairStatus{Protection: &ft.PairProtection{State: ft.ProtectionProtected}}, ""},
		{ft.PairStatus{Status: ft.PairCompliant, Protection: &ft.PairProtection{State: ft.ProtectionMoving}}, "moving"},
		{ft.PairStatus{Status: ft.PairUnprotected, Reason: "it has no secondary", Protection: &ft.PairProtection{State: ft.ProtectionUnprotected, Reason: "no replica"}}, "unprotected: no replica"},
		{ft.PairStatus{Status: ft.PairNonCompliant, Reason: "both instances in rack r1", Protection: &ft.PairProtection{State: ft.ProtectionDegraded, Reason: "no checkpoint"}}, "both instances in rack r1; degraded: no checkpoint"},
	}
	for _, tt := range tests {
		if got := tt.line.Why(); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.line, got, tt.want)
		}
	}
}

// WantReplicas answers from the fake's plan: a request is unplaced if the plan cannot resolve its pair, and otherwise its move has
// begun.
func (f *fake) WantReplicas(_ context.Context, r wire.WantReplicas) (all []wire.ReplicaProgress, err error) {
	f.wanted = append(f.wanted, r.Specs...)
	for _, spec := range r.Specs {
		all = append(all, f.progressOf(spec.Pair, ft.RequestOpen))
	}
	return all, f.err
}

// ReplicaProgress reports that every request with a move is met.
func (f *fake) ReplicaProgress(_ context.Context, q wire.ReplicaQuery) (all []wire.ReplicaProgress, err error) {
	for _, pair := range q.Pairs {
		all = append(all, f.progressOf(pair, ft.RequestMet))
	}
	return all, f.err
}

func (f *fake) progressOf(pair string, state ft.RequestState) (p wire.ReplicaProgress) {
	p.Pair = pair
	if i := slices.IndexFunc(f.plan.Unresolved, func(u ft.Problem) bool { return u.Pair == pair }); i >= 0 {
		p.State, p.Why, p.Remedy = ft.RequestUnplaced, f.plan.Unresolved[i].Reason, f.plan.Unresolved[i].Remedy
		return p
	}
	p.State, p.Plan = state, f.plan.ID
	p.Move.Move = 1 + slices.IndexFunc(f.plan.Moves, func(m ft.Move) bool { return m.Pair == pair })
	return p
}
