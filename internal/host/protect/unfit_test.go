package protect_test

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// unfitHost finds the same objection in every definition.
type unfitHost struct {
	protect.Hypervisor
	unfit ft.Unfit
}

func (h unfitHost) ReadSpec(doc string) (protect.Definition, error) {
	def, err := h.Hypervisor.ReadSpec(doc)
	return unfitDefinition{def, h.unfit}, err
}

type unfitDefinition struct {
	protect.Definition
	unfit ft.Unfit
}

func (d unfitDefinition) Guest() ft.GuestSpec {
	g := d.Definition.Guest()
	g.Unfit = d.unfit
	return g
}

func TestAnUnfitGuestIsRefusedWithTheReason(t *testing.T) {
	for why, unfit := range map[string]ft.Unfit{"SR-IOV": {Mirror: "SR-IOV"}, "<varstore>": {Any: "<varstore>"}} {
		w := protecttest.NewWorld(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
		_, err := w.Engine(t, "p").Drivers.Read(t.Context(), unfitHost{w.Hosts["p"], unfit}, protecttest.GuestUUID, ft.MechanismMirror)
		if err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("got %v, want a refusal because of %s", err, why)
		}
	}
}
