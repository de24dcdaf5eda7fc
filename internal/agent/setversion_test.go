package agent_test

import (
	"fmt"
	"slices"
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

func TestAVoterWithoutSetsForbidsOnlySets(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.beginWithOlderLedger()
		c.single("f", "web")
		c.up()
		c.expects(t.Context(), "protect web --kind mirror --yes", 0, "")
		ctx, cl := t.Context(), c.nodes["b"].client
		asks := func(count int) error {
			_, err := cl.WantReplicas(ctx, wire.WantReplicas{Specs: []ft.ReplicaSpec{{Pair: "web", Count: count}}})
			return err
		}
		old := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.kill(old)
		if _, err := c.pretend(old, c.leader("b")).Report(ctx, ft.Report{
			Availability: ft.Availability{Host: old.name, ReportVersion: ft.ReportVersion{Epoch: old.epoch, Seq: 1 << 40}, Relay: true},
			Ledger:       ft.LedgerOf{Applies: ft.LedgerMirrors, Has: ft.LedgerMirrors},
		}); err != nil {
			t.Fatal(err)
		}
		if s, err := cl.Status(ctx); err != nil || slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmVersion }) {
			t.Errorf("got %+v, %v; want no alarm about a version", s.Alarms, err)
		}
		if err := asks(1); err != nil {
			t.Errorf("one replica: %v", err)
		}
		wantFault(t, "two replicas", asks(2), ft.FaultRefused, "too old for several replicas on "+string(old.name))

		c.isolate(old, false)
		old.epoch++
		c.run(old)
		c.within(20*time.Second, "two replicas can be asked for", func() error { return asks(2) })
		c.awaitLedgerVersion("ace", ft.LedgerSets)
		if err := c.wantsReplicas(2); err != nil {
			t.Error(err)
		}
	})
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
