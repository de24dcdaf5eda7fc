package ui

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// twoMoves is a plan of two moves.
var twoMoves = ft.Plan{
	Version: 1, ID: "p-1", Approach: ft.ApproachSwap,
	Compliance: ft.BeforeAfter{Before: ft.Compliance{Pairs: 2, NonCompliant: 2}, After: ft.Compliance{Pairs: 2, Compliant: 2}},
	Moves: []ft.Move{
		{ID: 1, Pair: "vm-1", Domain: "vm-1s", From: "host-b", To: "host-c", Kind: ft.KindSwap, With: "vm-2", Wave: 1, Reason: "vm-1 has both instances in fd1", Brief: "both instances there"},
		{ID: 2, Pair: "vm-2", Domain: "vm-2s", From: "host-c", To: "host-b", Kind: ft.KindSwap, With: "vm-1", After: []int{1}, Wave: 2, Reason: "vm-2 has both instances in fd2", Brief: "both instances there"},
	},
}

// at returns a state of twoMoves with these phases. A percentage above 0 is the progress of the move's running
// migration.
func at(outcome ft.RunOutcome, one, two ft.MovePhase, percent int) wire.RunView {
	v := wire.RunView{Run: ft.Run{Plan: twoMoves, By: "ann@host-a", Outcome: outcome, Moves: []ft.MoveRun{{Move: 1, Phase: one, Attempt: 1}, {Move: 2, Phase: two, Attempt: 1}}}}
	for i, ph := range []ft.MovePhase{one, two} {
		switch ph {
		case ft.MoveWaiting:
			v.Run.Moves[i].Attempt = 0
		case ft.MoveIntent:
			v.Orders = append(v.Orders, ft.OrderStatus{ID: ft.OrderID(&v.Run, i+1, 1), Phase: ft.OrderMigrating, Progress: ft.Progress{
				TotalBytes: 100, RemainingBytes: uint64(100 - percent), BytesPerSecond: 118 << 20, Elapsed: 3 * time.Second,
			}})
		case ft.MoveFailed, ft.MoveSkipped:
			v.Run.Moves[i].Code, v.Run.Moves[i].Detail = "no-room", "memory 2 GiB short"
		case ft.MoveDone:
		}
	}
	return v
}

const (
	waiting = ft.MoveWaiting
	moving  = ft.MoveIntent
	done    = ft.MoveDone
)

// cluster returns a status with n pairs, the first of them not compliant, in this many racks.
func cluster(n, racks int) overview.Status {
	leader := ft.HostID("host-a")
	s := overview.Status{
		Version: 1, Leader: &leader, Term: 4, ViewAgeS: 1.2, Settled: true, Level: ft.LevelRack,
		Summary: ft.Compliance{Pairs: n, Compliant: n - 1, NonCompliant: 1},
	}
	for i := range racks {
		s.Matrix.Domains = append(s.Matrix.Domains, ft.Domain(fmt.Sprintf("r%02d", i)))
		s.Matrix.Cells = append(s.Matrix.Cells, make([]int, racks))
	}
	for i := range n {
		l := overview.PairStatus{
			Name: fmt.Sprintf("vm-%d", i), Status: ft.PairCompliant,
			Primary:     &overview.InstanceStatus{Instance: ft.Instance{Host: "host-a", Domain: "p"}, FaultDomain: "r00"},
			Secondaries: []overview.InstanceStatus{{Instance: ft.Instance{Host: "host-b", Domain: "s"}, FaultDomain: "r01"}},
		}
		if i == 0 {
			l.Status, l.Reason, l.FirstSecondary().FaultDomain = ft.PairNonCompliant, "both instances in rack r00", "r00"
			l.Short = &overview.ShortReason{Brief: "same rack", Common: "both instances in one rack", Shared: "r00"}
		}
		s.Pairs = append(s.Pairs, l)
	}
	return s
}
