package agent_test

import (
	"fmt"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// wantsReplicas returns nil if the status says that web is to have so many.
func (c *cluster) wantsReplicas(want int) error {
	p, err := c.pairStatus("f")
	if err == nil && p.Protection.Wanted != want {
		err = fmt.Errorf("got %+v, want %d replicas", p.Protection, want)
	}
	return err
}

func TestTheDefaultNumberOfReplicas(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[protect]\nreplicas = 2\n", func(t *testing.T, c *cluster) {
		ctx, cl := t.Context(), c.nodes["f"].client
		asks := func(want int) {
			t.Helper()
			if _, err := cl.WantReplicas(ctx, wire.WantReplicas{Specs: []ft.ReplicaSpec{{Pair: "web"}}}); err != nil {
				t.Fatal(err)
			}
			c.within(time.Second, "web has its number", func() error { return c.wantsReplicas(want) })
		}
		begins := func(kind ft.Mechanism) {
			t.Helper()
			c.within(time.Minute, "web is protected", func() error { return c.protection("f", ft.ProtectionProtected) })
			elapse(time.Minute, "the leader has the time to add a replica unasked")
			c.expects(ctx, "unprotect web --yes", 0, "")
			if _, err := cl.Protect(ctx, wire.ProtectRequest{Guest: "web", Kind: kind}); err != nil {
				t.Fatal(err)
			}
		}
		if s, err := cl.Status(ctx); err != nil || s.DefaultReplicas != 2 {
			t.Errorf("the status has a default of %d replicas, %v; want 2", s.DefaultReplicas, err)
		}
		asks(0) // it has had a replica
		begins(ft.MechanismCOLO)
		asks(0)
		_, err := cl.WantReplicas(ctx, wire.WantReplicas{Specs: []ft.ReplicaSpec{{Pair: "web", Count: 2}}})
		wantFault(t, "two for a COLO pair", err, ft.FaultInput, "only a mirrored guest")
		begins(ft.MechanismMirror)
		asks(2)
	})
}
