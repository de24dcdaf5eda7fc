package control

import (
	"testing"

	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
)

// A restore waits for each host that has a copy. A leader that has booted since that host was lost knows it only from the ledger.
func TestAHostWithACopyCanBeForgottenAlthoughGossipDoesNotKnowIt(t *testing.T) {
	committed := &ledger.Ledger{Ownership: []ownership.Guest{{UUID: "u", Copies: []ownership.Copy{{Host: "host-e"}}}}}
	if !waitsForHost(committed, "host-e") || waitsForHost(committed, "host-x") {
		t.Error("want host-e to be known, and host-x not")
	}
}
