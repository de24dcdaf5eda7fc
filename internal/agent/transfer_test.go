package agent_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// handOver makes another voter lead.
func (c *cluster) handOver(at string) (old, now *node) {
	c.t.Helper()
	old = c.leader(at)
	info, err := c.nodes[at].client.Transfer(c.t.Context(), wire.TransferRequest{By: "ann@host-b"})
	if err != nil || info.Leader == old.name {
		c.t.Fatalf("transfer from %s: %+v, %v", old.name, info, err)
	}
	s := c.settledWith(at, func(s overview.Status) bool { return s.Settled && s.Leader != nil && *s.Leader == info.Leader })
	return old, c.machineOf(*s.Leader)
}

// Events are numbered, and a reader continues at the same place under another leader.
func TestEventsAcrossLeaders(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.operate("b", wire.Operation{Do: ledger.EntryCordon, Target: "host-c", Reason: "fan"})
		var got []ft.Event
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ended := make(chan error, 1)
		seen := make(chan ft.Event, 100)
		go func() {
			for e, err := range c.nodes["b"].client.Events(ctx, wire.EventFilter{Follow: true, Kinds: []ft.EventKind{ft.EventOperator, ft.EventLeader}}) {
				if err != nil {
					ended <- err
					return
				}
				seen <- e
			}
			ended <- nil
		}()
		c.operate("b", wire.Operation{Do: ledger.EntryUncordon, Target: "host-c"})
		old, now := c.handOver("b")
		wantFault(t, "the stream of the old leader", <-ended, ft.FaultUnavailable, "")
		close(seen)
		for e := range seen {
			got = append(got, e)
		}
		texts := []string{string(old.name) + " leads (term", "cordon host-c", "uncordon host-c"}
		for i, text := range texts {
			if i >= len(got) || !strings.HasPrefix(got[i].Text, text) || got[i].Seq != uint64(i+1) {
				t.Fatalf("%s gave %+v, want %q in this order", old.name, got, texts)
			}
		}
		if got[1].By != "ann@host-b" || got[1].Reason != "fan" || got[0].By != "" {
			t.Errorf("events %+v, want who and why of the cordon alone", got)
		}
		c.operate("b", wire.Operation{Do: ledger.EntryPause})
		last := got[len(got)-1].Seq
		for e, err := range c.nodes["b"].client.Events(ctx, wire.EventFilter{After: last, Kinds: []ft.EventKind{ft.EventOperator}}) {
			if err != nil || e.Seq <= last || !strings.HasPrefix(e.Text, "paused by ann@host-b") {
				t.Errorf("%s gives %+v, %v; want the pause alone", now.name, e, err)
			}
			last = e.Seq
		}
		n := 0
		for _, err := range c.nodes["b"].client.Events(ctx, wire.EventFilter{After: last + 1000}) {
			if n++; err != nil {
				t.Fatal(err)
			}
		}
		if n == 0 {
			t.Error("a reader from a ledger that was lost gets nothing")
		}
	})
}

func TestTransferIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		at := c.nodes["b"].client
		_, err := at.Transfer(t.Context(), wire.TransferRequest{To: "host-b"})
		wantFault(t, "to a host that does not vote", err, ft.FaultInput, "host-b does not vote")
		lead := c.leader("b")
		if info, err := at.Transfer(t.Context(), wire.TransferRequest{To: lead.name}); err != nil || info.Leader != lead.name {
			t.Errorf("to the leader itself: %+v, %v", info, err)
		}
		to := c.other(lead, c.nodes["b"], c.nodes["d"], c.nodes["f"])
		info, err := at.Transfer(t.Context(), wire.TransferRequest{To: to.name})
		if err != nil || info.Leader != to.name {
			t.Errorf("to %s: %+v, %v", to.name, info, err)
		}
		c.settled("b", 6)
		c.kill(lead)
		c.settledWith("b", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == lead.name && h.State == ft.StateDead })
		})
		_, err = at.Transfer(t.Context(), wire.TransferRequest{To: lead.name})
		wantFault(t, "to a dead host", err, ft.FaultRefused, "is not alive")
		if info, err := at.Leader(t.Context()); err != nil || info.Leader != to.name || len(info.Voters) != 3 {
			t.Errorf("leader %+v, %v; want %s", info, err, to.name)
		}
	})
}
