package mirror

import "testing"

func TestNextReplaceStep(t *testing.T) {
	type (
		facts = replaceFacts
		steps = []replaceStep
	)
	// Unless a row says otherwise, the guest is protected by generation 2 on x, and the order wants y.
	first := func(f *facts) { *f = facts{To: "y", Standalone: true, OnQuorums: f.OnQuorums} }
	attached := func(f *facts) { f.Next, f.Attached, f.Newest = "y", []int{2, 3}, 3 }
	lost := func(f *facts) { f.Standalone, f.Attached = true, nil }
	resumable := func(f *facts) { lost(f); f.Suspended, f.Resumable, f.OnQuorums = true, true, false }
	for _, tt := range []struct {
		name  string
		is    func(*facts)
		taken steps
		want  replaceStep
	}{
		{"first protection", func(f *facts) { first(f); f.OnQuorums = false }, nil, stepInsertQuorums},
		{"first protection, on quorums", first, nil, stepSync},
		{"a move", func(*facts) {}, nil, stepSync},
		{"a move of a guest with a new disk", func(f *facts) { f.OnQuorums = false }, nil, stepInsertQuorums},
		{"a move after a disk was detached", func(f *facts) { f.DiskGone = true }, nil, stepRenumber},

		{"interrupted before the resync", func(f *facts) { f.Next = "y" }, nil, stepSync},
		{"interrupted in the resync", func(f *facts) { f.Next, f.Partial, f.Newest = "y", []int{3}, 3 }, nil, stepAbortPartial},
		{"QEMU keeps a node of that", func(f *facts) { f.Next, f.Partial, f.Newest = "y", []int{3}, 3 }, steps{stepAbortPartial}, stepSync},
		{"interrupted after the new replica was attached", attached, nil, stepCommit},
		{"the same, but another host is wanted now", func(f *facts) { attached(f); f.To = "z" }, nil, stepRollBack},
		{"the same, but the old host is wanted now", func(f *facts) { attached(f); f.To = "x" }, nil, stepRollBack},
		{"the same, but the guest has a disk that it lacks", func(f *facts) { attached(f); f.OnQuorums = false }, nil, stepRollBack},
		{"interrupted in a rollback", func(f *facts) { attached(f); f.Next = "" }, nil, stepDetachLeftovers},
		{"a replica that was rolled back is never committed", func(f *facts) { attached(f); f.Next = "" }, steps{stepDetachLeftovers}, stepSync},
		{"interrupted after the commit", func(f *facts) { f.To, f.Attached = "x", []int{1, 2} }, nil, stepDetachLeftovers},
		{"interrupted after the old replica was detached", func(f *facts) { f.To = "x" }, nil, stepCleanUp},
		{"interrupted while going standalone", func(f *facts) { f.Standalone = true }, nil, stepLeaveAll},

		{"the replica's host has died", lost, nil, stepOutdateLost},
		{"the same, outdated", lost, steps{stepOutdateLost}, stepSync},
		{"the replica's host is back", func(f *facts) { lost(f); f.To = "x" }, steps{stepOutdateLost}, stepSync},
		{"it has died after the next one was attached", func(f *facts) { attached(f); f.Attached = []int{3} }, nil, stepOutdateLost},
		{"the same, outdated", func(f *facts) { attached(f); f.Attached = []int{3} }, steps{stepOutdateLost}, stepCommit},
		{"the guest was restarted", func(f *facts) { f.Attached, f.OnQuorums = nil, false }, nil, stepInsertQuorums},
		{"the same, on quorums", func(f *facts) { f.Attached = nil }, nil, stepOutdateLost},
		{"the guest was restarted in a move", func(f *facts) { f.Attached, f.Next = nil, "y" }, nil, stepOutdateUnseen},

		{"suspended", func(f *facts) { resumable(f); f.Resumable = false }, nil, stepRefuse},
		{"the suspension has ended", resumable, nil, stepUnsuspend},
		{"the same, on quorums", func(f *facts) { resumable(f); f.OnQuorums = true }, steps{stepUnsuspend}, stepOutdateLost},

		{"the end of the pair", func(f *facts) { f.To = "" }, nil, stepUnprotect},
		{"the end, suspended", func(f *facts) { resumable(f); f.To, f.Resumable = "", false }, nil, stepUnprotect},
		{"the end, after a disk was detached", func(f *facts) { f.To, f.DiskGone = "", true }, nil, stepUnprotect},
		{"the end, in a resync", func(f *facts) { f.To, f.Next, f.Partial = "", "y", []int{3} }, nil, stepAbortPartial},
	} {
		f := facts{To: "y", Generation: 2, Peer: "x", Attached: []int{2}, Newest: 2, OnQuorums: true}
		tt.is(&f)
		f.Taken = tt.taken
		if got := nextReplaceStep(f); got != tt.want {
			t.Errorf("%s: got %q, want %q; facts %+v", tt.name, got, tt.want, f)
		}
	}
}
