package verify

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestARefusalNamesTheGuestAndNotItsPair(t *testing.T) {
	v := &ft.View{Snapshot: ft.Snapshot{Pairs: []ft.Pair{{Name: "my-vm", Mechanism: ft.MechanismCOLO, Defined: "my vm"}}}}
	if _, _, refusal := VerifiableReplica(v, "my-vm", ""); refusal == nil || !strings.Contains(refusal.Detail, "my vm") {
		t.Errorf("got %v, want a refusal that names the guest", refusal)
	}
}
