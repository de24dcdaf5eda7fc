package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// Whoever is asked whether to carry out a plan has read how much it copies.
func TestCopyingIsToldBeforeTheQuestion(t *testing.T) {
	s := numbered(2, 2, 2)
	for _, line := range []string{"drain host-1", "rebalance"} {
		c := &fake{Layout: s, Proposal: ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "vm-1", From: "host-1", To: "host-2", Wave: 1}}}}
		got := ftctl(t.Context(), c, strings.Fields(line)...) // its question fails without a terminal
		if got.code != exit.Usage || !strings.Contains(got.stdout, "8 GiB to copy: about ") || len(agenttest.Sent[agenttest.Applied](c))+len(agenttest.Sent[wire.Operation](c)) > 0 {
			t.Errorf("%s: exit %d, %q, %q, sent %v %v", line, got.code, got.stdout, got.stderr, agenttest.Sent[agenttest.Applied](c), agenttest.Sent[wire.Operation](c))
		}
	}
}
