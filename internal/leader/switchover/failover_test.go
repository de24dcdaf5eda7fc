package switchover

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
)

// A guest whose host is lost needs an ordinary failover with its checks, even if that failover is safe.
func TestAPlannedFailoverNeedsARunningGuest(t *testing.T) {
	for _, mechanism := range []ft.Mechanism{ft.MechanismCOLO, ft.MechanismMirror} {
		var view ft.View
		view.Snapshot.Pairs = []ft.Pair{{Name: "web", Mechanism: mechanism}}
		protection := ft.PairProtection{State: ft.ProtectionProtected, Generation: 1}
		f := ft.Failover{From: "host-a", To: "host-b", Generation: 1, Switch: mechanism == ft.MechanismMirror}
		for _, alive := range []bool{true, false} {
			_, err := runningFailover(&view, f, assess.Verdict{Alive: alive, Safety: assess.SafetyBy()}, wire.FailoverView{Pair: "web", Protection: &protection})
			if accepted := err == nil; accepted != alive {
				t.Errorf("%v, alive %v: got %v", mechanism, alive, err)
			}
		}
	}
}
