package control

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/moves"
	"ftagent/internal/leader/switchover"
	"ftagent/internal/planner"
)

// ftctl waits or gives up by the cause of a fault, whatever its text.
func TestFaultsNameTheirCause(t *testing.T) {
	unsettled := &ft.View{Unsettled: ft.Verbatim("no report from host-a")}
	drill := func(v *ft.View, to ft.HostID, state ft.Protection, generation int) error {
		view := *v
		view.Snapshot.Pairs = []ft.Pair{{Name: "web", Mechanism: ft.MechanismCOLO}}
		view.Protected = []ft.PairView{{Pair: "web", Protection: ft.PairProtection{State: state, Generation: generation}}}
		verdict := assess.Verdict{Alive: true, Failover: ft.Failover{To: to, Generation: 1}}
		_, err := switchover.PlannedFailover(&ledger.Ledger{}, &view, "web", verdict, false)
		return err
	}
	_, noPair := planner.Plan(ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy(), Hosts: []ft.Host{{Name: "host-a", State: ft.StateAlive}}}, planner.Options{Protect: planner.ProtectOptions{Pairs: []string{"web"}}})
	for name, tt := range map[string]struct {
		err  error
		want ft.Cause
	}{
		"plan, unsettled":     {checkSettled(unsettled), ft.CauseUnsettled},
		"apply, unsettled":    {moves.CheckPlan(unsettled, ft.Plan{}, nil), ft.CauseUnsettled},
		"apply, another runs": {switchover.BusyFault(&ft.Run{}), ft.CauseInPlan},
		"plan, no pair":       {noPair, ft.CauseNoPair},
		"drill, unsettled":    {drill(unsettled, "host-b", ft.ProtectionProtected, 1), ft.CauseUnsettled},
		"drill, no secondary": {drill(&ft.View{}, "", ft.ProtectionProtected, 1), ft.CauseCatchingUp},
		"drill, unknown":      {drill(&ft.View{}, "host-b", ft.ProtectionUnknown, 1), ft.CauseCatchingUp},
		"drill, seeding":      {drill(&ft.View{}, "host-b", ft.ProtectionSeeding, 1), ft.CauseInPlan},
		"drill, being moved":  {drill(&ft.View{}, "host-b", ft.ProtectionProtected, 2), ft.CauseInPlan},
		"drill, degraded":     {drill(&ft.View{}, "host-b", ft.ProtectionDegraded, 1), ""},
	} {
		if got := ft.CauseOf(tt.err); tt.err == nil || got != tt.want {
			t.Errorf("%s: %v: got cause %q, want %q", name, tt.err, got, tt.want)
		}
	}
}
