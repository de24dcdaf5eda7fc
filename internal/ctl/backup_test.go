package ctl

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
)

func mirroredWeb(kind ft.Mechanism) *fake {
	return &fake{status: ft.Status{Pairs: []ft.PairLine{{Name: "web", Mechanism: kind}}}}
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
		{name: "end", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--end"}, stdout: "the resync of web begins", want: []int64{0}},
		{name: "nothing", c: mirroredWeb(ft.MechanismMirror), args: []string{"web"}, code: exit.Usage, stderr: "say what to do"},
		{name: "too much", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--end", "--", "true"}, code: exit.Usage, stderr: "give one of them"},
		{name: "too long", c: mirroredWeb(ft.MechanismMirror), args: []string{"web", "--begin", "--for", "2d"}, code: exit.Usage, stderr: "want 1s to 24h"},
		{name: "no leader", c: &fake{err: &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader"}}, args: []string{"web", "--", "echo", "web"}, code: exit.Unavailable, stderr: "no leader"},
		{
			name: "refused", args: []string{"web", "--", "echo", "web"}, code: exit.Refused, stderr: "echo was not run: no", want: []int64{begins, 0},
			c: func() *fake {
				c := mirroredWeb(ft.MechanismMirror)
				c.suspendErr = &ft.Fault{Code: ft.FaultRefused, Text: "no"}
				return c
			}(),
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := ftctl(t.Context(), tt.c, append([]string{"backup"}, tt.args...)...)
			if got.code != tt.code || !strings.HasPrefix(got.stdout, tt.stdout) || tt.stdout == "" && got.stdout != "" || !strings.Contains(got.stderr, tt.stderr) {
				t.Errorf("%d, %q, %q; want %d, %q, %q", got.code, got.stdout, got.stderr, tt.code, tt.stdout, tt.stderr)
			}
			if !slices.Equal(tt.c.suspended, tt.want) {
				t.Errorf("suspended for %v s, want %v", tt.c.suspended, tt.want)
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
	got := ftctl(ctx, c, "backup", "web", "--", "sh", "-c", "trap 'echo ended >"+file+"; exit 0' TERM; echo runs >"+file+"; while :; do sleep 0.01; done")
	if b, _ := os.ReadFile(file); got.code != exit.Interrupted || string(b) != "ended\n" || len(c.suspended) != 2 || c.suspended[1] != 0 {
		t.Errorf("%+v, the command has %s, suspended for %v s", got, b, c.suspended)
	}
}
