package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func lineOf(pair, guest string) overview.PairStatus {
	half := func(h ft.HostID) *overview.InstanceStatus {
		return &overview.InstanceStatus{Instance: ft.Instance{Host: h, Domain: guest}}
	}
	return overview.PairStatus{Name: pair, Mechanism: ft.MechanismMirror, Primary: half("host-a"), Secondaries: []overview.InstanceStatus{*half("host-b")}}
}

// asked writes down the pairs that requests name.
type asked struct {
	*fake
	pairs []string
}

func (a *asked) Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error) {
	a.pairs = append(a.pairs, r.Pair)
	return a.fake.Suspend(ctx, r)
}

func (a *asked) Verify(ctx context.Context, r wire.VerifyRequest) (ft.Verification, error) {
	a.pairs = append(a.pairs, r.Pair)
	return a.fake.Verify(ctx, r)
}

func (a *asked) StartTestBoot(ctx context.Context, r wire.TestBootRequest) (wire.TestBoot, error) {
	a.pairs = append(a.pairs, r.Pair)
	return a.fake.StartTestBoot(ctx, r)
}

func (a *asked) FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error) {
	a.pairs = append(a.pairs, pair)
	return a.fake.FailoverStatus(ctx, pair)
}

func (a *asked) Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error) {
	a.pairs = append(a.pairs, r.Unprotect)
	return a.fake.Propose(ctx, r)
}

func (a *asked) Preflight(_ context.Context, r wire.PreflightRequest) (ft.Preflight, error) {
	a.pairs = append(a.pairs, r.Pair)
	return ft.Preflight{}, nil
}

func (a *asked) UnsetPair(_ context.Context, pair string) error {
	a.pairs = append(a.pairs, pair)
	return nil
}

func TestCommandsAcceptTheNameOfAGuest(t *testing.T) {
	for _, command := range []string{
		"suspend-mirror X -- true", "switch X --dry-run", "unprotect X --dry-run", "failover X --dry-run", "test-boot X", "verify X --dry-run",
		"preflight X host-c", "pair unset X --yes", "pairs X", "explain X", "history X",
	} {
		run := func(pairs ...overview.PairStatus) (code int, said string, named []string) {
			c := &asked{fake: &fake{Reported: overview.Status{Pairs: pairs}, Layout: ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}}}
			c.Layout.Hosts = []ft.Host{{Name: "host-a"}, {Name: "host-b"}}
			for _, p := range pairs {
				c.Layout.Pairs = append(c.Layout.Pairs, ft.Pair{Name: p.Name, Mechanism: p.Mechanism, Primary: &p.Primary.Instance, Secondaries: []ft.Instance{p.FirstSecondary().Instance}})
			}
			args := strings.Fields(command)
			args[slices.Index(args, "X")] = "my vm"
			got := ftctl(t.Context(), c, args...)
			return got.code, got.stdout + got.stderr, c.pairs
		}
		if _, said, named := run(lineOf("my-vm", "my vm")); slices.Contains(named, "my vm") || len(named) == 0 && (!strings.Contains(said, "my-vm") && !strings.Contains(said, "my vm  ") || strings.Contains(said, "did you mean")) {
			t.Errorf("%s: asked for %q, and said %q", command, named, said)
		}
		if code, said, named := run(lineOf("one", "my vm"), lineOf("two", "my vm")); code != exit.Usage || !strings.Contains(said, "one, two") || len(named) > 0 {
			t.Errorf("%s of two guests: exit %d, %q, asked for %q", command, code, said, named)
		}
	}
}
