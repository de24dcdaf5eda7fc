package ctl

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation/client"
)

func mirroredWeb(kind ft.Mechanism) *fake {
	return &fake{Reported: overview.Status{Pairs: []overview.PairStatus{{Name: "web", Mechanism: kind}}}}
}

func suspendedWeb() *fake {
	c := mirroredWeb(ft.MechanismMirror)
	p := &c.Reported.Pairs[0]
	p.Status, p.Protection = ft.PairUnprotected, &ft.PairProtection{Suspended: &ft.Suspension{}}
	return c
}

// failingSuspension returns a cluster in which the mirroring of web can be resumed, but not suspended.
func failingSuspension(err error) *fake {
	c := mirroredWeb(ft.MechanismMirror)
	c.Before = agenttest.On(func(r wire.SuspendRequest) error {
		if r.ForS == 0 {
			return nil
		}
		return err
	})
	return c
}

// suspensions returns the seconds of each request.
func suspensions(c *fake) (all []int64) {
	for _, r := range agenttest.Sent[wire.SuspendRequest](c) {
		all = append(all, r.ForS)
	}
	return all
}

// The command runs while the mirroring is suspended, and its exit code is ftctl's.
func TestBackup(t *testing.T) {
	const begins = 15 * 60 // seconds
	for _, tt := range []struct {
		name   string
		c      *fake
		args   []string
		code   int
		stdout string
		stderr string
		want   []int64
	}{
		{name: "a command", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--", "echo", "--active", "a b"}, stdout: "--active a b\n", want: []int64{begins, 0}},
		{name: "one that fails", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--", "sh", "-c", "exit 7"}, code: 7, want: []int64{begins, 0}},
		{name: "one that is not there", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--", "/no/such"}, code: exit.Failed, stderr: "/no/such", want: []int64{begins, 0}},
		{name: "a guest in no pair", c: mirroredWeb(ft.MechanismMirror), args: []string{"db", "--", "echo", "db"}, stdout: "db\n"},
		{name: "a replicated pair", c: mirroredWeb(ft.MechanismReplicated), args: []string{"web", "--", "echo", "web"}, stdout: "web\n"},
		{name: "a COLO pair", c: mirroredWeb(ft.MechanismCOLO), args: []string{"web", "--", "echo", "web"}, code: exit.Refused, stderr: "COLO pair"},
		{name: "begin", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--begin", "--for", "1h"}, stdout: "web: mirroring is suspended until ", want: []int64{3600}},
		{name: "end", c: suspendedWeb(), args: []string{"web", "--end"}, stdout: "the resync of web is starting", want: []int64{0}},
		{name: "end of none", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--end"}, stdout: "the mirroring of web is not suspended", want: []int64{0}},
		{
			name: "its host does not answer", args: []string{"web", "--", "echo", "web"}, code: exit.Unavailable, stderr: "echo was not run: away", want: []int64{begins},
			c: failingSuspension(&ft.Fault{Code: ft.FaultUnavailable, Text: "away", NotApplied: true}),
		},
		{name: "nothing", c: mirroredWeb(ft.MechanismMirror), args: []string{"web"}, code: exit.Usage, stderr: "specify -- COMMAND, --begin or --end"},
		{name: "too much", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--end", "--", "true"}, code: exit.Usage, stderr: "give only one of -- COMMAND, --begin and --end"},
		{name: "too long", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--begin", "--for", "2d"}, code: exit.Usage, stderr: "want 1s to 24h"},
		{name: "no leader", c: &fake{Err: &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader"}}, args: []string{"web", "--", "echo", "web"}, code: exit.Unavailable, stderr: "no leader"},
		{
			name: "refused", args: []string{"web", "--", "echo", "web"}, code: exit.Refused, stderr: "echo was not run: no", want: []int64{begins, 0},
			c: failingSuspension(&ft.Fault{Code: ft.FaultRefused, Text: "no"}),
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := ftctl(t.Context(), tt.c, append([]string{"suspend-mirror"}, tt.args...)...)
			if got.code != tt.code || !strings.HasPrefix(got.stdout, tt.stdout) || tt.stdout == "" && got.stdout != "" || !strings.Contains(got.stderr, tt.stderr) {
				t.Errorf("%d, %q, %q; want %d, %q, %q", got.code, got.stdout, got.stderr, tt.code, tt.stdout, tt.stderr)
			}
			if !slices.Equal(suspensions(tt.c), tt.want) {
				t.Errorf("suspended for %v s, want %v", suspensions(tt.c), tt.want)
			}
		})
	}
}

// An interrupted command is asked to end. The mirroring resumes after it has ended.
func TestBackupIsInterrupted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state")
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		for {
			if b, _ := os.ReadFile(file); string(b) == "runs\n" {
				interrupt()
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	c := mirroredWeb(ft.MechanismMirror)
	got := ftctl(ctx, c, "suspend-mirror", "web", "--", "sh", "-c", "trap 'echo ended >"+file+"; exit 0' TERM; echo runs >"+file+"; while :; do sleep 0.01; done")
	if b, _ := os.ReadFile(file); got.code != exit.Interrupted || string(b) != "ended\n" || len(suspensions(c)) != 2 || suspensions(c)[1] != 0 {
		t.Errorf("%+v, the command has %s, suspended for %v s", got, b, suspensions(c))
	}
}

// A command that does not end is left running, with the mirroring suspended, and ftctl says how that ends.
func TestBackupDoesNotWaitForItsCommand(t *testing.T) {
	tier.Long(t)
	file := filepath.Join(t.TempDir(), "runs") // it ends when that is removed
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		for _, err := os.Stat(file); err != nil; _, err = os.Stat(file) {
			time.Sleep(time.Millisecond)
		}
		interrupt()
	}()
	c := &fake{Reported: overview.Status{Pairs: []overview.PairStatus{lineOf("my-vm", "my vm")}}}
	got := ftctl(ctx, c, "suspend-mirror", "my vm", "--", "sh", "-c", `exec >&- 2>&-; trap '' TERM; : >"$0"; while [ -e "$0" ]; do sleep 0.1; done`, file)
	if got.code != exit.Interrupted || len(suspensions(c)) != 1 || !strings.Contains(got.stderr, "is still running") || !strings.Contains(got.stderr, "ftctl suspend-mirror 'my vm' --end") {
		t.Errorf("%+v, suspended for %v s", got, suspensions(c))
	}
}

// leaderless answers no suspension.
type leaderless struct{ *fake }

func (leaderless) Suspend(ctx context.Context, _ wire.SuspendRequest) (ft.Suspension, error) {
	if api.IsDryRun(ctx) {
		return ft.Suspension{}, nil
	}
	<-ctx.Done()
	return ft.Suspension{}, noLeader
}

// After an interrupt ftctl does not wait for a leader to resume the mirroring.
func TestBackupDoesNotWaitForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, interrupt)
		ended := make(chan result, 1)
		go func() {
			ended <- ftctl(ctx, leaderless{mirroredWeb(ft.MechanismMirror)}, "suspend-mirror", "web", "--", "true")
		}()
		select {
		case got := <-ended:
			if got.code != exit.Interrupted || !strings.Contains(got.stderr, "ftctl suspend-mirror web --end") {
				t.Errorf("%+v", got)
			}
		case <-time.After(2 * client.CleanupTimeout):
			t.Errorf("it has waited: %+v", <-ended)
		}
	})
}

func TestBackupSaysUntilWhenItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, until := failingSuspension(ft.BusyWith("web", "a backup")), ft.ZonedDate(time.Now().Add(30*time.Minute))
		if got := ftctl(t.Context(), c, "suspend-mirror", "web", "--", "true"); got.code == exit.Done || strings.Count(got.stderr, "true is waiting, until "+until) != 1 {
			t.Errorf("%+v", got)
		}
	})
}

func TestSuspendMirrorAcceptsAGuestThatLooksLikeAFlag(t *testing.T) {
	for args, want := range map[string]int{"--begin -- -x": exit.Done, "--dry-run -- -x -- true": exit.Done, "-- -x true": exit.Usage, "-- true": exit.Usage} {
		c := &fake{Reported: overview.Status{Pairs: []overview.PairStatus{lineOf("x", "-x")}}}
		if got := ftctl(t.Context(), c, strings.Fields("suspend-mirror "+args)...); got.code != want {
			t.Errorf("%s: %+v, want exit code %d", args, got, want)
		}
	}
}
