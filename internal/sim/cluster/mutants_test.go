package cluster

import (
	"slices"
	"testing"

	"ftagent/internal/base/tier"
)

// Each test case removes one safety measure. The checks must detect that within 200 seeds, or passing them would prove nothing.
func TestMutants(t *testing.T) {
	tier.Long(t)
	const within = 200
	tests := []struct {
		name   string
		broken Mutants
		want   []Check // any of these
	}{
		{name: "a host admits every term", broken: Mutants{Term: true}, want: []Check{checkTerm}},
		{name: "open moves take no room", broken: Mutants{Capacity: true}, want: []Check{checkCapacity}},
		{name: "a new leader does not find out", broken: Mutants{Settle: true}, want: []Check{checkResult, checkOnce}},
		{name: "orders leave before their intent", broken: Mutants{Intent: true}, want: []Check{checkIntent}},
		{name: "the source checks nothing again", broken: Mutants{Recheck: true}, want: []Check{checkApart, checkRole}},
		{name: "the destination grants whatever is asked", broken: Mutants{Destination: true}, want: []Check{checkCapacity, checkApart}},
		{name: "a promotion asks no generation", broken: Mutants{Generation: true}, want: []Check{checkStale, checkServe}},
		{name: "a promotion leaves before its failover is committed", broken: Mutants{Promotion: true}, want: []Check{checkWritten}},
		{name: "a primary leaves its secondary without the leader's permission", broken: Mutants{Unconfirmed: true}, want: []Check{checkServe}},
		{name: "a primary pauses before its time", broken: Mutants{Heard: true}, want: []Check{checkPaused}},
		{name: "a watchdog is late", broken: Mutants{Late: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft}},
		{name: "a fence that has failed counts", broken: Mutants{Fenced: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft, checkData}},
		{name: "disks on shared storage are used while their host may be on", broken: Mutants{Shared: true, Mirrored: true}, want: []Check{checkData}},
		{name: "a permission to promote never ends", broken: Mutants{Permission: true}, want: []Check{checkStale}},
		{name: "a voter whose ledger is damaged votes on", broken: Mutants{Damaged: true}, want: []Check{checkRaft, checkLedger, checkLive, checkIntent}},
		{name: "voters change, whoever is alive", broken: Mutants{Majority: true}, want: []Check{checkVoters}},
		{name: "an order that comes twice is taken twice", broken: Mutants{Once: true}, want: []Check{checkOnce, checkOneMove, checkResult, checkKept}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for seed := uint64(1); seed <= within; seed++ {
				r := Run(Options{Seed: seed, Mutants: tt.broken})
				if r.Violation == nil {
					continue
				}
				t.Logf("noticed at seed %d: %v", seed, r.Violation)
				if slices.Contains(tt.want, r.Violation.Check) {
					return
				}
			}
			t.Errorf("not noticed as one of %q within %d seeds", tt.want, within)
		})
	}
}

// Each safeguard of mirrored guests is needed: without it, a check fails in a scenario that passes otherwise (TestScenarios). The seed
// chooses the moments.
func TestSafeguards(t *testing.T) {
	tier.Check(t)
	const within = 20
	tests := []struct {
		without  Safeguard
		scenario string
		want     Check
	}{
		{RequiredReplica, "scenarios/replication-network-cut", checkLeft},
		{AloneBeforeOpen, "scenarios/replication-network-cut", checkLeft},
		{AnswerNamesGeneration, "scenarios/replication-network-cut", checkLeft},
		{NoAloneAfterTakeover, "scenarios/takeover", checkWriters},
		{TakeoverNeedsInSync, "scenarios/outdated-replica", checkLacks},
		{OrderNamesGeneration, "scenarios/replica-made-again", checkLacks},
		{LateInSyncRefused, "scenarios/late-in-sync", checkLacks},
		{RevokeBeforeStart, "scenarios/takeover-without-an-agent", checkWriters},
		{NoOutdateAfterRevoke, "scenarios/sealed-replica", checkWriters},
		{NoRevokeAfterOutdate, "scenarios/no-majority", checkLeft},
		{NoSecondExport, "scenarios/replica-killed", checkData},
		{ShutBeforeInSync, "scenarios/replication-network-cut", checkLeft},
		{BootNeedsLedger, "scenarios/quick-reboot", checkLeft},
		{NoAbortOnSilence, "scenarios/target-falls-silent", checkWriters},
		{AbortOnRefusal, "operations/given-up", checkLive},
		{NoWithdrawalAfterStart, "scenarios/killed-after-its-start", checkWriters},
		{WaitForLease, "scenarios/takeover", checkServe},
		{LeaseFromCopy, "scenarios/no-majority", checkLinked},
		{WaitForWatchdog, "scenarios/watchdog-required", checkServe},
		{HeartbeatBeforeShut, "scenarios/relay-restarts-in-a-cut", checkServe},
		{WriteToEveryCopy, "scenarios/cut-in-a-move", checkLeft},
		{LeaseFromEveryCopy, "scenarios/cut-in-a-move", checkServe},
		{KernelIsSilent, "scenarios/no-agent-no-relay", checkKernel},
		{NoteHasTimes, "scenarios/changed-before-its-start", checkData},
		{NoteHasTimes, "scenarios/changed-replica", checkData},
		{NoteHasTimes, "scenarios/changed-while-off", checkOffline},
		{LeaseNeedsPromise, "scenarios/tolerance-raised-on-one-host", checkServe},
		{PromiseIsKept, "scenarios/tolerance-lowered", checkServe},
		{PauseAtStart, "scenarios/restart-in-a-cut", checkLeft},
		{TrimLooksAgain, "operations/trim", checkZeroes},
		{FlushBeforeRequire, "scenarios/both-lose-power", checkLacks},
		{RotationFlushes, "scenarios/replica-loses-power", checkData},
		{RecentUntilFlushed, "scenarios/failback", checkData},
		{RecentAreSent, "scenarios/failback", checkData},
		{CompareAfterCatchUp, "scenarios/failback", checkCompared},
		{NoteHasTimes, "scenarios/failback-to-changed-images", checkData},
		{CommitBeforeRun, "sets/two-takeovers", checkLeft},
		{CommitOutdatesOthers, "sets/two-takeovers", checkLeft},
		{NoGiveUpAfterCommit, "sets/target-cut-off-after-commit", checkWriters},
		{NextWaitsForLease, "sets/next-target", checkServe},
		{KeptStaysRequired, "sets/newer-lost", checkLeft},
		{SiblingRecentAreSent, "sets/two-takeovers", checkData},
		{WriteToEveryCopy, "sets/older-lost", checkLeft},
		{OldCopyIsStopped, "scenarios/old-copy-started", checkServe},
		{OldCopyIsStopped, "scenarios/old-copy-and-a-returning-agent", checkServe},
		{OldCopyIsStopped, "scenarios/old-copy-beside-a-redefined-guest", checkServe},
	}
	for _, tt := range tests {
		t.Run(string(tt.without), func(t *testing.T) {
			sc := readScene(t, "testdata/"+tt.scenario+".txt")
			var last *Violation
			for seed := uint64(1); seed <= within; seed++ {
				if last = runScene(sc, Options{Seed: seed, Mutants: Mutants{Without: tt.without}}).Violation; last != nil && last.Check == tt.want {
					return
				}
			}
			t.Errorf("not noticed as %q within %d seeds; the last one: %v", tt.want, within, last)
		})
	}
}
