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
		{name: "a leader does not wait for the watchdog", broken: Mutants{Watchdog: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft}},
		{name: "a replica is started although nothing has stopped its guest", broken: Mutants{Blind: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft}},
		{name: "a guest continues without what it wrote on a host that is lost", broken: Mutants{LostTarget: true, Mirrored: true}, want: []Check{checkLacks, checkLeft}, from: 60},
		{name: "a watchdog is late", broken: Mutants{Late: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft}},
		{name: "an agent that crashes again and again counts anew", broken: Mutants{Crashes: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft}, from: 240},
		{name: "writes do not wait for the watchdog", broken: Mutants{Brief: true, Mirrored: true}, want: []Check{checkLacks, checkLeft}, from: 175},
		{name: "writes do not wait for a silent replica", broken: Mutants{Unheld: true, Mirrored: true}, want: []Check{checkLacks, checkLeft}},
		{name: "a fence that has failed counts", broken: Mutants{Fenced: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft, checkData}},
		{name: "disks on shared storage are used while their host may be on", broken: Mutants{Shared: true, Mirrored: true}, want: []Check{checkData}},
		{name: "a permission to promote never ends", broken: Mutants{Permission: true}, want: []Check{checkStale}},
		{name: "a permission to start a replica never ends", broken: Mutants{Permission: true, LostTarget: true, Mirrored: true}, want: []Check{checkStale}, from: 78}, // otherwise only an operator gives the failover up
		{name: "a mirrored guest without a leader does not pause", broken: Mutants{Lease: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft}, from: 90},
		{name: "a mirrored guest leaves its replica without the leader's permission", broken: Mutants{Unconfirmed: true, Mirrored: true}, want: []Check{checkLacks, checkLeft}},
		{name: "a replica is started, whatever the clocks say", broken: Mutants{Wait: true, Mirrored: true}, want: []Check{checkServe, checkLacks, checkLeft, checkPromised}},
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
