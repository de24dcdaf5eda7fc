// Package selftest implements ftctl selftest, which uses a temporary guest to check that the hosts can protect a guest. See
// DESIGN.md.
package selftest

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Hosts is the part of an agent's API that only a self-test needs. api.Selftest describes the methods.
type Hosts interface {
	SelftestHost(ctx context.Context, host ft.HostID) (wire.SelftestHost, error)
	ChangeSelftest(ctx context.Context, o wire.SelftestOrder) error
	CommandSelftest(ctx context.Context, o wire.SelftestOrder) error
	ReadSelftest(ctx context.Context, host ft.HostID, uuid string) (wire.SelftestReading, error)
	SelftestStatus(ctx context.Context) (overview.Status, error)
	ForgetSelftests(ctx context.Context) error
}

// Cluster is the whole API that a self-test uses.
type Cluster interface {
	operation.Cluster
	Hosts
	Version(ctx context.Context) (wire.VersionInfo, error)
	Checkups(ctx context.Context) (wire.Round, error)
}

// Options select what is tested. Cluster, Say and Number are required.
type Options struct {
	Cluster Cluster
	By      string // By identifies the operator, as user@host.
	// Hosts lists host names and fault domains. If it is empty, all hosts that accept guests are tested.
	Hosts []string
	// Pool is the storage pool for the guest's disk. If it is empty, each host uses its pool with the most disks.
	Pool string
	// PowerCut is the host whose power the operator will cut. If it is empty, the ordinary rounds are run.
	PowerCut ft.HostID
	// Say shows a line of progress.
	Say func(format string, args ...any)
	// Number returns a random number, from which a test guest's UUID and name are derived.
	Number func() uint32
}

// Test is one run of ftctl selftest.
type Test struct {
	o Options
	// cluster wraps o.Cluster, so that the status includes the test guests.
	cluster     Cluster
	hostReports map[ft.HostID]wire.SelftestHost // hostReports holds the hardware, pools and test guests of each host that has responded.
	result      Result
}

// reason is recorded in events and in the audit log as the reason for the test's requests.
const reason = "selftest"

// withTestGuests wraps a Cluster so that its status includes test guests, which the ordinary status omits. The operations of
// package operation can then find them.
type withTestGuests struct{ Cluster }

func (c withTestGuests) Status(ctx context.Context) (overview.Status, error) {
	return c.SelftestStatus(ctx)
}

// New queries the hosts, and plans the rounds. It changes nothing. An error means that no test can run now.
func New(ctx context.Context, o Options) (*Test, error) {
	t := &Test{o: o, cluster: withTestGuests{o.Cluster}, result: Result{Version: 1, Hosts: []Host{}, Rounds: []Round{}, Failures: []Failure{}}}
	return t, t.plan(ctx)
}

// Plan returns the planned hosts and rounds. Call it before Run.
func (t *Test) Plan() Result { return t.result }

// Run removes the guests of earlier tests, and runs the rounds. If ctx ends, it still removes its own guest. Failures of the
// test are reported in the result. An error means that the test could not begin.
func (t *Test) Run(ctx context.Context) (Result, error) {
	began := time.Now()
	if err := t.removeAbandoned(ctx); err != nil {
		return t.result, err
	}
	for i := range t.result.Rounds {
		if ctx.Err() != nil {
			break
		}
		r := t.newRound(i+1, &t.result.Rounds[i])
		t.o.Say("Round %d of %d: the guest on %s, its replica on %s", i+1, len(t.result.Rounds), r.Host, r.Replica)
		r.run(ctx)
	}
	incomplete := slices.ContainsFunc(t.result.Rounds, func(r Round) bool { return r.Outcome != Passed })
	t.result.Passed = len(t.result.Failures) == 0 && !incomplete
	t.result.TookS = seconds(time.Since(began))
	return t.result, nil
}
