package preflight

import (
	"errors"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// The status of a rule's guest already says that the guest cannot be protected.
func TestARuleGetsOnlyTheReasonWhyNoHostFits(t *testing.T) {
	v := &ft.View{}
	v.Snapshot.Version = ft.SnapshotVersion
	v.Snapshot.Policy = ft.DefaultPolicy()
	v.Snapshot.Hosts = []ft.Host{{Name: "host-a", State: ft.StateAlive}}
	guest := ft.Pair{Name: "web", Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Domain: "web", UUID: "uuid-web", Host: "host-a"}}
	ofOperator, _ := errors.AsType[*ft.Fault](CheckPlacement(v, guest, wire.ProtectRequest{}))
	ofRule, _ := errors.AsType[*ft.Fault](CheckPlacement(v, guest, wire.ProtectRequest{Rule: "w*"}))
	if ofOperator == nil || ofRule == nil {
		t.Fatalf("got %v and %v, want two refusals", ofOperator, ofRule)
	}
	if ofOperator.Text != "web cannot be protected: "+ofRule.Text || ofOperator.Hint != ofRule.Hint {
		t.Errorf("an operator gets %+v, and a rule gets %+v", ofOperator, ofRule)
	}
}
