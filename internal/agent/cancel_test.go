package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func TestAGuestIsProtectedWhileACancelledPlanEnds(t *testing.T) {
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.copying()
		c.expects(t.Context(), "cancel --yes", 0, "")
		began := time.Now()
		c.expects(t.Context(), "protect shop --kind mirror --to host-c --yes", 0, "")
		if took := time.Since(began); took > time.Minute {
			t.Errorf("it has waited for %v", took)
		}
		c.settledWith("f", func(s overview.Status) bool { return s.Run.Running == 1 && s.Run.Done == 1 })
		c.twice("f", wire.Operation{Do: ledger.EntryCancel}, "")
	})
}
