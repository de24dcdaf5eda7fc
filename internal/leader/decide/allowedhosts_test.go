package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/moves"
	"ftagent/internal/leader/restores"
	"ftagent/internal/leader/verify"
)

// restrictedTo is twoReplicas with allowed hosts. The guest is on host-b, and its replicas are on host-d and host-f.
func restrictedTo(t *testing.T, allowed ...string) *world {
	t.Helper()
	w := twoReplicas(t)
	w.commit(ledger.Entry{Kind: ledger.EntryObserved, Hosts: &ledger.HostsChange{Pair: "web", UUID: uuidOf("web"), SetsAllowed: true, Allowed: allowed}})
	return w
}

func TestAFailoverPrefersAnAllowedHost(t *testing.T) {
	for _, want := range []ft.HostID{"host-d", "host-f"} {
		if got := restrictedTo(t, "host-b", string(want)).verdict().Failover.To; got != want {
			t.Errorf("got the target %q, want %s", got, want)
		}
	}
	if got := restrictedTo(t, "host-b", "host-c").verdict().Failover.To; got == "" {
		t.Error("got no target, want an existing replica although none is on an allowed host")
	}
}

func TestASwitchoverLeavesTheAllowedHostsOnlyToKeepTheGuestRunning(t *testing.T) {
	tests := []struct {
		name                string
		to                  ft.HostID
		diskless, shutsDown bool
		wantRefusal         bool
	}{
		{name: "an allowed host", to: "host-d"},
		{name: "another host", to: "host-f", wantRefusal: true},
		{name: "the guest's disk has failed", to: "host-f", diskless: true},
		{name: "the guest's host is shutting down", to: "host-f", shutsDown: true},
	}
	for _, test := range tests {
		v := restrictedTo(t, "host-b", "host-d").view()
		v.Host("host-b").ShutsDown = test.shutsDown
		err := allowedhosts.CheckSwitchover(&v, ft.PairByName(v.Snapshot.Pairs, "web"), ft.FailoverRecord{Diskless: test.diskless}, ft.Failover{From: "host-b", To: test.to})
		if (err != nil) != test.wantRefusal {
			t.Errorf("%s: got %v, want a refusal: %v", test.name, err, test.wantRefusal)
		}
	}
}

// The plan may have been made before the restriction was set.
func TestAMoveToAHostThatIsNoLongerAllowedDoesNotStart(t *testing.T) {
	v := restrictedTo(t, "host-b", "host-c", "host-d").view()
	for to, want := range map[ft.HostID]string{"host-c": "", "host-e": ft.RefusedDestination} {
		if code, why := moves.CheckMove(&v, ft.PairByName(v.Snapshot.Pairs, "web"), ft.Move{Pair: "web", Kind: ft.KindMove, From: "host-f", To: to}); code != want {
			t.Errorf("a move to %s: got %q (%s), want %q", to, code, why, want)
		}
	}
}

func TestAReplicaOutsideTheAllowedHostsIsNeitherBootedNorResynced(t *testing.T) {
	w := restrictedTo(t, "host-b", "host-f")
	v := w.view()
	if host, _, refusal := verify.Bootable(&v, "web", ""); host != "host-f" {
		t.Errorf("got a test boot on %q (%v), want host-f", host, refusal)
	}
	if _, _, refusal := verify.Bootable(&v, "web", "host-d"); refusal == nil || !strings.Contains(refusal.Detail, "allowed hosts") {
		t.Errorf("a test boot on host-d: got %v, want a refusal", refusal)
	}
	w.runsWith("host-b", outdatedOn("host-d", 3), currentOn("host-f", 4))
	if got := ft.PairByName(w.view().Snapshot.Pairs, "web").Formers(); len(got) > 0 {
		t.Errorf("got old images on %v, want none that a resync could use", got)
	}
}

func TestAGuestAndItsCopiesAreRestoredOnlyOnAllowedHosts(t *testing.T) {
	w := restrictedTo(t, "host-b", "host-c")
	w.ledger.ArchiveReports.Archives = map[string]*ft.Archive{"vault": {Opened: ft.OpenedGuests{All: true}}}
	w.state.Ledger = w.ledger
	for host, wantRefusal := range map[ft.HostID]bool{"host-c": false, "host-e": true} {
		r := wire.RestoreRequest{ID: "1", Do: wire.RestorePrepare, New: true, Guest: "copy", UUID: "01010101-0000-4000-8000-000000000000", Host: host}
		r.Source.Archive, r.Source.UUID = "vault", uuidOf("web")
		err := restores.CheckRestore(w.now, w.state, new(w.view()), r)
		if (err != nil) != wantRefusal || wantRefusal && !strings.Contains(err.Error(), "allowed hosts of web") {
			t.Errorf("on %s: got %v, want a refusal: %v", host, err, wantRefusal)
		}
	}
}

func TestAutomaticModeMovesAReplicaToAnAllowedHost(t *testing.T) {
	w := restrictedTo(t, "host-b", "host-d", "host-e")
	w.with.Auto = leader.Auto{On: true, After: time.Minute, MovesPerHour: 20}
	if g := w.webLine(); g.Protection != overview.ProtectionLevelDegraded || g.Help.Line != "ftctl rebalance" || !strings.Contains(g.Reason, "on host-f, outside") {
		t.Errorf("got %+v, want it degraded, with the host and the remedy", g)
	}
	for _, wait := range []time.Duration{leader.ComplianceInterval, time.Minute} {
		w.ledger.Run, w.state.AutoNext = nil, time.Time{}
		w.after(wait)
		w.step()
	}
	isRepair := func(m ft.Move) bool { return m.Pair == "web" && m.From == "host-f" && m.To == "host-e" }
	if r := w.ledger.Run; r == nil || !slices.ContainsFunc(r.Plan.Moves, isRepair) {
		t.Errorf("got %+v, want a move from host-f to host-e", r)
	}
}

func TestAnArchiveCannotReportInstancesOfGuestsOutsideItsPatterns(t *testing.T) {
	w := twoReplicas(t)
	reported := []ft.RecoveryInstance{{Name: "copy", Of: uuidOf("web"), Connected: true}}
	for pattern, want := range map[string]int{"w*": 1, "test-*": 0} {
		if got := archives.RecoveryInstancesToKeep(&w.ledger, reported, ft.OpenedGuests{Patterns: ft.GuestPatterns{pattern}}); len(got) != want {
			t.Errorf("%s: got %v, want %d", pattern, got, want)
		}
	}
}
