package ctl

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// twoMoves is a plan of two moves.
var twoMoves = ft.Plan{
	Version: 1, ID: "p-1", Approach: ft.ApproachSwap,
	Compliance: ft.BeforeAfter{Before: ft.Compliance{Pairs: 2, NonCompliant: 2}, After: ft.Compliance{Pairs: 2, Compliant: 2}},
	Moves: []ft.Move{
		{ID: 1, Pair: "vm-1", Domain: "vm-1s", From: "host-b", To: "host-c", Kind: ft.KindSwap, With: "vm-2", Wave: 1, Reason: "vm-1 has both instances in fd1", Brief: "both instances there"},
		{ID: 2, Pair: "vm-2", Domain: "vm-2s", From: "host-c", To: "host-b", Kind: ft.KindSwap, With: "vm-1", After: []int{1}, Wave: 2, Reason: "vm-2 has both instances in fd2", Brief: "both instances there"},
	},
}

// at returns a state of twoMoves with these phases. A percentage above 0 is the progress of the move's running
// migration.
func at(outcome ft.RunOutcome, one, two ft.MovePhase, percent int) wire.RunView {
	v := wire.RunView{Run: ft.Run{Plan: twoMoves, By: "ann@host-a", Outcome: outcome, Moves: []ft.MoveRun{{Move: 1, Phase: one, Attempt: 1}, {Move: 2, Phase: two, Attempt: 1}}}}
	for i, ph := range []ft.MovePhase{one, two} {
		switch ph {
		case ft.MoveWaiting:
			v.Run.Moves[i].Attempt = 0
		case ft.MoveIntent:
			v.Orders = append(v.Orders, ft.OrderStatus{ID: ft.OrderID(&v.Run, i+1, 1), Phase: ft.OrderMigrating, Progress: ft.Progress{
				TotalBytes: 100, RemainingBytes: uint64(100 - percent), BytesPerSecond: 118 << 20, Elapsed: 3 * time.Second,
			}})
		case ft.MoveFailed, ft.MoveSkipped:
			v.Run.Moves[i].Code, v.Run.Moves[i].Detail = "no-room", "memory 2 GiB short"
		case ft.MoveDone:
		}
	}
	return v
}

const (
	waiting = ft.MoveWaiting
	moving  = ft.MoveIntent
	done    = ft.MoveDone
)

// streams returns a Follow that yields one slice of states per call. Each stream but the last ends with an error; after
// them every call fails.
func streams(all ...[]wire.RunView) func(context.Context, func(wire.RunView) error) error {
	return func(_ context.Context, each func(wire.RunView) error) error {
		if len(all) == 0 {
			return &ft.Fault{Code: ft.FaultUnavailable, Text: "connection refused"}
		}
		views := all[0]
		all = all[1:]
		for _, v := range views {
			if err := each(v); err != nil {
				return err
			}
		}
		if views[len(views)-1].Run.Outcome != ft.RunRunning {
			return nil
		}
		return io.ErrUnexpectedEOF
	}
}

// running returns a cluster in which twoMoves is running, and has the given stream.
func running(follow func(context.Context, func(wire.RunView) error) error) *fake {
	return &fake{Current: at(ft.RunRunning, moving, waiting, 0), Stream: follow}
}

func TestRebalanceTellsTheStory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{Proposal: twoMoves, Reported: overview.Status{Summary: ft.Compliance{Pairs: 2, Compliant: 2}}}
		f.Stream = streams(
			[]wire.RunView{at(ft.RunRunning, moving, waiting, 0), at(ft.RunRunning, moving, waiting, 3), at(ft.RunRunning, moving, waiting, 42)},
			// The leader has changed: the new one begins with the present state.
			[]wire.RunView{at(ft.RunRunning, moving, waiting, 42), at(ft.RunRunning, done, moving, 99), at(ft.RunDone, done, done, 0)},
		)
		got := ftctl(t.Context(), f, "rebalance", "--yes")
		_, story, _ := strings.Cut(got.stdout, "both instances there; swaps with vm-1\n")
		want := `
move 1 vm-1s host-b -> host-c: migrating 0 %
move 1 vm-1s host-b -> host-c: migrating 42 %
move 1 vm-1s host-b -> host-c: done
move 2 vm-2s host-c -> host-b: migrating 99 %
move 2 vm-2s host-c -> host-b: done
2 moves done, 0 failed; 2 of 2 guests compliant
`
		if diff := cmp.Diff(want, story); diff != "" || got.code != 0 || got.stderr != "" {
			t.Errorf("exit %d, stderr %q, stdout (-want +got):\n%s", got.code, got.stderr, diff)
		}
		if diff := cmp.Diff([]agenttest.Applied{{Plan: "p-1", By: "ann@host-a"}}, agenttest.Sent[agenttest.Applied](f)); diff != "" {
			t.Errorf("applied (-want +got):\n%s", diff)
		}
	})
}

// If a plan leaves something undone, the leader continues with another plan, which is watched too.
func TestFollowUpIsWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{Proposal: twoMoves, Reported: overview.Status{Summary: ft.Compliance{Pairs: 2, Compliant: 2}}}
		first, second := at(ft.RunPartly, done, ft.MoveFailed, 0), at(ft.RunDone, done, done, 0)
		second.Run.Plan.ID, second.Run.Follows = "p-2", first.Run.Name()
		second.Run.Started = time.Now()
		second.Run.Ended = second.Run.Started.Add(90 * time.Second)
		f.Stream, f.Current = streams([]wire.RunView{first}, []wire.RunView{second}), second
		got := ftctl(t.Context(), f, "rebalance", "--yes")
		if got.code != 0 || !strings.Contains(got.stdout, "1 move done, 1 failed; plan p-2 continues with the rest: 2 moves\n") ||
			!strings.HasSuffix(got.stdout, "2 moves done, 0 failed; 2 of 2 guests compliant; it took 1m30s\n") {
			t.Errorf("exit %d, stderr %q, stdout %q", got.code, got.stderr, got.stdout)
		}
	})
}

// If no other plan can be made yet, the leader goes on trying for some minutes. One of these tries is waited for, and
// then the end says what goes on.
func TestWhatTheLeaderStillDoesIsTold(t *testing.T) {
	for _, tt := range []struct {
		name   string
		after  time.Duration // until the plan that follows begins, between two checks of the operation; 0: none does
		until  bool          // the leader tries again
		code   int
		stdout string
		stderr string
		took   time.Duration
	}{
		{"it finds another way", 29500 * time.Millisecond, true, 0, "1 move done, 1 failed; plan p-2 continues with the rest: 2 moves\n", "", 30 * time.Second},
		{
			"it has not yet", 0, true, 1, "1 move done, 1 failed; waiting for the leader to plan the remaining moves\n",
			"1 of 2 moves not completed yet\nftctl: hint: the leader will plan the remaining moves as soon as it can, and keeps trying until ", 35 * time.Second,
		},
		{"it does not try", 0, false, 1, "", "1 of 2 moves not completed\nftctl: hint: fix the cause, then run ftctl rebalance to plan again from the current state\n", 3 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fake{Proposal: twoMoves, Reported: overview.Status{Summary: ft.Compliance{Pairs: 2, Compliant: 2}}}
				first, second := at(ft.RunPartly, done, ft.MoveFailed, 0), at(ft.RunDone, done, done, 0)
				second.Run.Plan.ID, second.Run.Follows = "p-2", first.Run.Name()
				f.Stream, f.Current = streams([]wire.RunView{first}, []wire.RunView{second}), first
				if tt.until {
					f.Current.RepairedUntil = time.Now().Add(10 * time.Minute)
				}
				if tt.after > 0 {
					time.AfterFunc(tt.after, func() {
						f.Lock()
						defer f.Unlock()
						f.Current = second
					})
				}
				start := time.Now()
				got := ftctl(t.Context(), f, "rebalance", "--yes")
				if got.code != tt.code || !strings.Contains(got.stdout, tt.stdout) || !strings.Contains(got.stderr, tt.stderr) {
					t.Errorf("exit %d, stderr %q, stdout %q; want %d, %q, %q", got.code, got.stderr, got.stdout, tt.code, tt.stderr, tt.stdout)
				}
				if took := time.Since(start).Round(time.Second); took != tt.took {
					t.Errorf("it took %v by the simulated clock, want %v", took, tt.took)
				}
			})
		})
	}
}

func TestFailedMoveFailsTheCommand(t *testing.T) {
	synctest.Test(t, failedMove)
}

func failedMove(t *testing.T) {
	f := &fake{Proposal: twoMoves, Reported: overview.Status{Summary: ft.Compliance{Pairs: 2, Compliant: 1, NonCompliant: 1}}}
	f.Stream = streams([]wire.RunView{at(ft.RunPartly, done, ft.MoveFailed, 0)})
	got := ftctl(t.Context(), f, "rebalance", "--yes")
	want := "move 2 vm-2s host-c -> host-b: failed (no-room); memory 2 GiB short\n1 move done, 1 failed; 1 of 2 guests compliant\n"
	if got.code != 1 || !strings.HasSuffix(got.stdout, want) || !strings.Contains(got.stderr, "ftctl: plan p-1: 1 of 2 moves not completed\n") {
		t.Errorf("exit %d, stderr %q, stdout %q; want 1, the reason", got.code, got.stderr, got.stdout)
	}
}

// Ctrl-C ends the watching, not the plan, and the message says so.
func TestInterruptStopsOnlyTheWatching(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	f := running(nil)
	f.Stream = func(ctx context.Context, each func(wire.RunView) error) error {
		if err := each(at(ft.RunRunning, moving, waiting, 10)); err != nil {
			return err
		}
		cancel()
		<-ctx.Done()
		return ctx.Err()
	}
	got := ftctl(ctx, f, "plan", "show", "--follow")
	want := "ftctl: stopped watching; plan p-1 continues\nftctl: hint: run ftctl plan show --follow to watch it again, or ftctl cancel to stop it\n"
	if got.code != 130 || got.stderr != want {
		t.Errorf("exit %d, stderr %q; want 130, %q", got.code, got.stderr, want)
	}
}

func TestFollowGivesUpWhenNobodyAnswers(t *testing.T) {
	silent := func(ctx context.Context, _ func(wire.RunView) error) error {
		<-ctx.Done() // the connection is half open: no answer and no error
		return ctx.Err()
	}
	for name, follow := range map[string]func(context.Context, func(wire.RunView) error) error{
		"refused": streams(), "silent": silent,
		"broken": streams([]wire.RunView{at(ft.RunRunning, moving, waiting, 10)}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				got := ftctl(t.Context(), running(follow), "plan", "show", "--follow", "--timeout", "5s")
				if got.code != 4 || !strings.Contains(got.stderr, "which continues") || !strings.Contains(got.stderr, "ftctl plan show") {
					t.Errorf("exit %d, stderr %q; want 4, that the plan continues", got.code, got.stderr)
				}
				if took := time.Since(start); took < 5*time.Second || took > 8*time.Second {
					t.Errorf("gave up after %v, want 5s and a little", took)
				}
			})
		})
	}
}

// If nothing changes in a run for a long time, the cluster is not gone: it answers when it is asked again.
func TestFollowBearsALongSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := 0
		f := running(nil)
		f.Stream = func(ctx context.Context, each func(wire.RunView) error) error {
			if n++; n == 10 {
				return each(at(ft.RunDone, done, done, 0))
			}
			if err := each(at(ft.RunRunning, moving, waiting, 10)); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		}
		if got := ftctl(t.Context(), f, "plan", "show", "--follow", "--timeout", "5s"); got.code != 0 {
			t.Errorf("exit %d, stderr %q; want 0", got.code, got.stderr)
		}
	})
}

// A definite answer from the cluster ends the watching.
func TestFollowStopsAtAFinalAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		f := running(func(context.Context, func(wire.RunView) error) error {
			return &ft.Fault{Code: ft.FaultForbidden, Text: "certificate is for no operator"}
		})
		got := ftctl(t.Context(), f, "plan", "show", "--follow")
		if got.code != 1 || time.Since(start) != 0 {
			t.Errorf("exit %d after %v, want 1 at once", got.code, time.Since(start))
		}
	})
}

// Without an answer to Apply the plan may be running: the result is unknown, not failed.
func TestApplyWithoutAnswerIsUnknown(t *testing.T) {
	for _, err := range []error{io.ErrUnexpectedEOF, &ft.Fault{Code: ft.FaultUnavailable, Text: "connection reset"}} {
		got := ftctl(t.Context(), &fake{Proposal: twoMoves, Before: agenttest.Failing[agenttest.Applied](err)}, "rebalance", "--yes")
		if got.code != 4 || !strings.Contains(got.stderr, "may have started") {
			t.Errorf("%v: exit %d, stderr %q; want 4 and that it may have started", err, got.code, got.stderr)
		}
	}
	stale := &ft.Fault{Code: ft.FaultRefused, Text: "stale plan", Hint: "plan again"}
	got := ftctl(t.Context(), &fake{Proposal: twoMoves, Before: agenttest.Failing[agenttest.Applied](stale)}, "rebalance", "--yes")
	if want := "ftctl: stale plan\nftctl: hint: plan again\n"; got.code != 5 || got.stderr != want {
		t.Errorf("exit %d, stderr %q; want 5, %q", got.code, got.stderr, want)
	}
}

// Nothing is moved unless a person, or --yes, has confirmed it.
func TestNoTerminalNoMove(t *testing.T) {
	f := &fake{Proposal: twoMoves}
	got := ftctl(t.Context(), f, "rebalance")
	if got.code != 2 || len(agenttest.Sent[agenttest.Applied](f)) != 0 || !strings.Contains(got.stderr, "--yes") {
		t.Errorf("exit %d, stderr %q, applied %v; want 2, a hint, nothing", got.code, got.stderr, agenttest.Sent[agenttest.Applied](f))
	}
}

func TestRebalanceJSONIsTheRunAlone(t *testing.T) {
	f := &fake{Proposal: twoMoves, Reported: overview.Status{Summary: ft.Compliance{Pairs: 2, Compliant: 2}}}
	f.Stream = streams([]wire.RunView{at(ft.RunDone, done, done, 0)})
	got := ftctl(t.Context(), f, "rebalance", "--yes", "-o", "json")
	want, err := ui.EncodeJSON(struct {
		wire.RunView
		Changed bool `json:"changed"`
	}{at(ft.RunDone, done, done, 0), true})
	if diff := cmp.Diff(string(want), got.stdout); diff != "" || err != nil || got.code != 0 {
		t.Errorf("exit %d, error %v, stdout (-want +got):\n%s", got.code, err, diff)
	}
	if !strings.Contains(got.stderr, "move 1 vm-1s host-b -> host-c: done\n") {
		t.Errorf("stderr %q lacks the progress", got.stderr)
	}
}

// staleOnce is a cluster that changes between the check of the first plan and its start.
type staleOnce struct{ *fake }

func (c staleOnce) Apply(ctx context.Context, plan string, r wire.ApplyRequest) error {
	if len(agenttest.Sent[wire.PlanRequest](c.fake)) == 1 && !api.IsDryRun(ctx) {
		return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseStalePlan, Text: "plan p-1 is stale"}
	}
	return c.fake.Apply(ctx, plan, r)
}

func TestRebalanceShowsANewPlanInsteadOfAStaleOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{Proposal: twoMoves, Stream: streams([]wire.RunView{at(ft.RunDone, done, done, 0)})}
		got := ftctl(t.Context(), staleOnce{f}, "rebalance", "--yes")
		if got.code != 0 || strings.Count(got.stdout, "PLAN p-1") != 2 || len(agenttest.Sent[agenttest.Applied](f)) != 1 {
			t.Errorf("got %+v after applying %v", got, agenttest.Sent[agenttest.Applied](f))
		}
	})
}

// oldLeader is a cluster whose leader does not know the action.
type oldLeader struct{ *fake }

func (oldLeader) Submit(context.Context, wire.Submission) (wire.OperationStatus, error) {
	return wire.OperationStatus{}, &ft.Fault{Code: ft.FaultRefused, Text: `the leader's ftagent does not know the action "rebalance"`}
}

func TestRebalanceWorksWithALeaderThatDoesNotKnowIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{Proposal: twoMoves, Stream: streams([]wire.RunView{at(ft.RunRunning, moving, waiting, 0), at(ft.RunDone, done, done, 0)})}
		var out strings.Builder
		code := Run(t.Context(), Options{
			Args: []string{"rebalance", "--yes"}, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" },
			Connect: func(Target) (Cluster, error) { return oldLeader{f}, nil },
		})
		if code != 0 || len(agenttest.Sent[agenttest.Applied](f)) != 1 || !strings.HasSuffix(out.String(), "2 moves done, 0 failed\n") {
			t.Errorf("exit %d after applying %v: %s", code, agenttest.Sent[agenttest.Applied](f), out.String())
		}
	})
}

func TestWriteErrorEndsTheWatching(t *testing.T) {
	f := &fake{Stream: streams([]wire.RunView{at(ft.RunRunning, moving, waiting, 1), at(ft.RunDone, done, done, 0)})}
	a := newApp(Options{Stdout: full{}})
	a.target.Timeout = time.Second
	if _, err := a.followRun(t.Context(), f, "p-1", a.Progress()); !errors.Is(err, errFull) {
		t.Errorf("got %v, want %v", err, errFull)
	}
}

var errFull = errors.New("no space left on device")

type full struct{}

func (full) Write([]byte) (int, error) { return 0, errFull }
