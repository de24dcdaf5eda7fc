package ctl

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"strings"
	"sync"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// result is the output and the exit code of a command.
type result struct {
	code           int
	stdout, stderr string
}

// output can be written by several goroutines, like a file.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// ftctl runs a command against a cluster.
func ftctl(ctx context.Context, c Cluster, args ...string) result {
	var stdout, stderr output
	code := runWithLeader(ctx, Options{
		Version: "1.2.3", Args: args, Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr,
		By: "ann@host-a", ConfigFile: "/nonexistent/ftagent.toml",
		Connect: func(Target) (Cluster, error) { return c, nil },
	})
	return result{code, stdout.String(), stderr.String()}
}

func TestFaultsHaveTheirExitCode(t *testing.T) {
	tests := []struct {
		name   string
		err    error
		code   int
		stderr string
	}{
		{"failed", &ft.Fault{Code: ft.FaultFailed, Text: "disk full"}, 1, "ftctl: disk full\n"},
		{"forbidden", &ft.Fault{Code: ft.FaultForbidden, Text: "not you"}, 1, "ftctl: not you\n"},
		{"input", &ft.Fault{Code: ft.FaultInput, Text: "no pair vm-9", Hint: "ftctl pairs"}, 2, "ftctl: no pair vm-9\nftctl: hint: ftctl pairs\n"},
		{"unavailable", &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader", Hint: "wait"}, 4, "ftctl: no leader\nftctl: hint: wait\n"},
		{"refused", &ft.Fault{Code: ft.FaultRefused, Text: "stale plan"}, 5, "ftctl: stale plan\n"},
		{"too late", context.DeadlineExceeded, 4, "ftctl: no response within 10s\n"},
		{"anything else", errors.New("a\nb"), 1, "ftctl: a\nftctl: b\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := ftctl(t.Context(), &fake{Err: tt.err}, "status")
			if got.code != tt.code || got.stdout != "" || !strings.HasPrefix(got.stderr, tt.stderr) {
				t.Errorf("got %d, stdout %q, stderr %q; want %d, nothing, %q", got.code, got.stdout, got.stderr, tt.code, tt.stderr)
			}
		})
	}
}

func TestInterruptedReadIs130(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	got := ftctl(ctx, &fake{Err: &ft.Fault{Code: ft.FaultUnavailable, Text: "gone"}}, "status")
	if got.code != 130 || got.stderr != "ftctl: interrupted\n" {
		t.Errorf("got %d, %q; want 130, interrupted", got.code, got.stderr)
	}
}

func TestPairSetSendsWhatWasAsked(t *testing.T) {
	f := &fake{}
	got := ftctl(t.Context(), f, "pair", "set", "db", "--primary", "host-a/db-p", "--secondary", "host-f/db-s",
		"--separation", "pod", "--mechanism", "colo", "--pinned")
	want := wire.PairSet{
		Name: "db", Primary: ft.Instance{Host: "host-a", Domain: "db-p"}, Secondary: ft.Instance{Host: "host-f", Domain: "db-s"},
		Mechanism: ft.MechanismCOLO, Separation: ft.LevelPod, Pinned: true,
	}
	if got.code != 0 || len(agenttest.Sent[wire.PairSet](f)) != 1 || !reflect.DeepEqual(agenttest.Sent[wire.PairSet](f)[0], want) {
		t.Errorf("exit %d, stderr %q, set %+v; want %+v", got.code, got.stderr, agenttest.Sent[wire.PairSet](f), want)
	}
	if want := "pair db is set: primary db-p on host-a, secondary db-s on host-f\n"; got.stdout != want {
		t.Errorf("stdout %q, want %q", got.stdout, want)
	}
}

// A command line with a mistake must send nothing to the cluster.
func TestMistakesReachNoCluster(t *testing.T) {
	for _, line := range []string{
		"pair set db", "pair set db --primary a/p", "pair set db --primary a --secondary b/s", "pair set db --primary a/p/q --secondary b/s",
		"pair set db --primary a/p --secondary a/p", "pair set d/b --primary a/p --secondary b/s", "pair set db --primary a/p --secondary b/s --separation rock",
		"pair set db --primary a/p --secondary b/s --mechanism magic", "pair set", "pair set a b", "pair unset", "pair", "pair st",
		"rebalance --approach best", "rebalance --from-dump x", "rebalance --exit-code", "status --socket a --host b", "status --host=", "status --from-dump=",
		"status --tls-ca x", "status --timeout -1s", "status -o xml", "status --frob", "plan show --from-dump x", "cluster dump -o yaml", "version --from-dump x",
		"status --from-dump x --socket y",
	} {
		t.Run(line, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			code := Run(t.Context(), Options{
				Args: strings.Fields(line), Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr,
				Connect: func(Target) (Cluster, error) { t.Error("the cluster was asked"); return nil, errors.New("no") },
			})
			if line == "pair" {
				if code != 0 || !strings.Contains(stdout.String(), "Available Commands") {
					t.Errorf("exit %d, stdout %q; want the help", code, stdout.String())
				}
				return
			}
			if code != 2 || !strings.HasPrefix(stderr.String(), "ftctl: ") || strings.Count(stderr.String(), "\n") != 2 || stdout.Len() > 0 {
				t.Errorf("exit %d, stdout %q, stderr %q; want 2, nothing, an error and a hint", code, stdout.String(), stderr.String())
			}
		})
	}
}
