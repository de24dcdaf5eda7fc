package cluster

import (
	"slices"
	"testing"
)

// Each test case removes one safety measure. The checks must notice within 200 seeds. Otherwise their silence would
// prove nothing.
func TestMutants(t *testing.T) {
	const within = 200
	tests := []struct {
		name   string
		broken Mutants
		want   []Check // any of these
		from   uint64  // the first seed; set to save time if the one that notices is far from 1
	}{
		{name: "a host admits every term", broken: Mutants{Term: true}, want: []Check{checkTerm}},
		{name: "open moves take no room", broken: Mutants{Room: true}, want: []Check{checkRoom}},
		{name: "a new leader does not find out", broken: Mutants{Settle: true}, want: []Check{checkResult, checkOnce}},
		{name: "orders leave before their intent", broken: Mutants{Intent: true}, want: []Check{checkIntent}},
		{name: "the source checks nothing again", broken: Mutants{Recheck: true}, want: []Check{checkApart, checkRole}},
		{name: "the destination grants whatever is asked", broken: Mutants{Destination: true}, want: []Check{checkRoom, checkApart}},
		{name: "a promotion asks no generation", broken: Mutants{Generation: true}, want: []Check{checkStale, checkServe}},
		{name: "a primary without a leader does not pause", broken: Mutants{Lease: true}, want: []Check{checkServe}, from: 80},
		{name: "a failover waits for no clock", broken: Mutants{Wait: true}, want: []Check{checkServe, checkStale}, from: 35},
		{name: "a promotion leaves before its failover is committed", broken: Mutants{Promotion: true}, want: []Check{checkWritten}},
		{name: "a primary leaves its secondary without the leader's permission", broken: Mutants{Unconfirmed: true}, want: []Check{checkServe}},
		{name: "a primary pauses before its time", broken: Mutants{Heard: true}, want: []Check{checkPaused}},
		{name: "a watchdog is late", broken: Mutants{Late: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft}},
		{name: "a fence that has failed counts", broken: Mutants{Fenced: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft, checkData}},
		{name: "disks on shared storage are used while their host may be on", broken: Mutants{Shared: true, Mirrored: true}, want: []Check{checkData}},
		{name: "a permission to promote never ends", broken: Mutants{Permission: true}, want: []Check{checkStale}},
		{name: "a voter whose ledger is damaged votes on", broken: Mutants{Damaged: true}, want: []Check{checkRaft, checkLedger, checkLive, checkIntent}},
		{name: "voters change, whoever is alive", broken: Mutants{Majority: true}, want: []Check{checkVoters}},
		{name: "an older voter does not know an entry", broken: Mutants{Newer: true}, want: []Check{checkLedger}},
		{name: "a leader with an older ledger gives it to all", broken: Mutants{Ahead: true}, want: []Check{checkLedger}},
		{name: "an order that comes twice is taken twice", broken: Mutants{Once: true}, want: []Check{checkOnce, checkOneMove, checkResult, checkKept}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for seed := max(1, tt.from); seed < max(1, tt.from)+within; seed++ {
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

// Each safeguard of mirrored guests is needed. Random seeds notice that, or the seeds of a scenario if they reach it too rarely.
func TestSafeguards(t *testing.T) {
	const within = 100
	lost := []Check{checkLacks, checkWriters, checkLeft}
	tests := []struct {
		without  Safeguard
		scenario string
		want     []Check // any of these
		from     uint64
	}{
		{without: Latch, want: lost},
		{without: AloneBeforeOpen, want: lost},
		{without: AnswerNamesGeneration, want: lost},
		{without: NoAloneAfterTakeover, want: lost},
		{without: TakeoverNeedsInSync, want: lost},
		{without: NoResignAfterSeal, want: lost},
		{without: NoSealAfterResign, want: lost},
		{without: NoSecondExport, want: []Check{checkData}},
		{without: ShutBeforeInSync, want: lost},
		{without: BootNeedsLedger, want: lost},
		{without: NoAbortOnSilence, want: lost},
		{without: AbortOnRefusal, want: []Check{checkLive}},
		{without: WaitForLease, want: []Check{checkServe}},
		{without: LeaseFromCopy, want: []Check{checkLinked}},
		{without: WaitForWatchdog, want: []Check{checkServe}},
		{without: BeatBeforeShut, want: []Check{checkServe}},
		{without: ShutBeforeLatched, want: lost},
		{without: WriteToEveryCopy, want: lost},
		{without: LeaseFromEveryCopy, want: []Check{checkServe}},
		{without: KernelIsSilent, want: []Check{checkKernel}},
	}
	for _, tt := range tests {
		t.Run(string(tt.without), func(t *testing.T) {
			t.Parallel()
			run := Run
			if tt.scenario != "" {
				sc := readScene(t, "testdata/scenarios/"+tt.scenario+".txt")
				run = func(o Options) Result { return runScene(sc, o) }
			}
			for seed := max(1, tt.from); seed < max(1, tt.from)+within; seed++ {
				if v := run(Options{Seed: seed, Mutants: Mutants{Without: tt.without}}).Violation; v != nil {
					if t.Logf("noticed at seed %d: %v", seed, v); slices.Contains(tt.want, v.Check) {
						return
					}
				}
			}
			t.Errorf("not noticed as one of %q within %d seeds", tt.want, within)
		})
	}
}
