package mirror

import "testing"

func TestNextReplaceStep(t *testing.T) {
	type facts = replaceFacts
	// Unless a row says otherwise, the guest is protected by generation 2 on x, and the order wants y.
	syncing := func(f *facts) { f.Next, f.Replicas = "y", append(f.Replicas, joinedReplica{3, "y", false, true}) }
	required := func(f *facts) { f.Next, f.Replicas = "y", append(f.Replicas, joinedReplica{3, "y", true, false}) }
	lost := func(f *facts) { f.Protected, f.Replicas = false, nil }
	restarted := func(f *facts) { f.Attached, f.Replicas = false, nil }
	for _, tt := range []struct {
		name string
		is   func(*facts)
		want replaceStep
	}{
		{"first protection", func(f *facts) { *f = facts{To: "y"} }, stepSync},
		{"a move", func(*facts) {}, stepSync},

		{"interrupted before the replica has joined", func(f *facts) { f.Next = "y" }, stepSync},
		{"interrupted in the resync", syncing, stepResume},
		{"the same, but the replica has failed", func(f *facts) { syncing(f); f.Replicas[1].Syncing = false }, stepDiscard},
		{"the same, but the order is for another host", func(f *facts) { syncing(f); f.To = "z" }, stepDiscard},
		{"interrupted after the new replica was latched", required, stepCommit},
		{"the same, but another host is wanted now", func(f *facts) { required(f); f.To = "z" }, stepDiscard},
		{"the same, but the old host is wanted now", func(f *facts) { required(f); f.To = "x" }, stepDiscard},
		{"a replica that was rolled back is never committed", func(f *facts) { required(f); f.Next = "" }, stepDiscard},
		{"nor one that the ledger has outdated", func(f *facts) { lost(f); required(f); f.Generation = 3 }, stepDiscard},
		{"interrupted after the commit", func(f *facts) { f.To, f.Replicas = "x", []joinedReplica{{1, "z", true, false}, {2, "x", true, false}} }, stepDiscard},
		{"interrupted after the old replica was released", func(f *facts) { f.To = "x" }, stepCleanUp},
		{"interrupted while going standalone", func(f *facts) { f.Protected = false }, stepDiscard},
		{"a disk bypasses the replica", func(f *facts) { f.To, f.Replicas[0].Required = "x", false }, stepDiscard},

		{"the replica's host has died", lost, stepSync},
		{"it is back", func(f *facts) { lost(f); f.To = "x" }, stepSync},
		{"it is back before the metadata have followed", func(f *facts) { f.To, f.Replicas = "x", nil }, stepSync},
		{"it has died after the next one was latched", func(f *facts) { lost(f); required(f) }, stepCommit},
		{"the guest was restarted", restarted, stepSync},
		{"the guest was restarted in a move", func(f *facts) { restarted(f); f.Next = "y" }, stepOutdateUnseen},

		{"suspended", func(f *facts) { lost(f); f.Suspended = true }, stepRefuseSuspended},

		{"the end of the pair", func(f *facts) { f.To = "" }, stepUnprotect},
		{"the end, suspended", func(f *facts) { lost(f); f.To, f.Suspended = "", true }, stepUnprotect},
		{"the end, in a resync", func(f *facts) { syncing(f); f.To = "" }, stepUnprotect},
	} {
		f := facts{To: "y", Generation: 2, Current: []int{2}, Protected: true, Attached: true, Replicas: []joinedReplica{{2, "x", true, false}}}
		tt.is(&f)
		if got := nextReplaceStep(f); got != tt.want {
			t.Errorf("%s: got %q, want %q; facts %+v", tt.name, got, tt.want, f)
		}
	}
}
