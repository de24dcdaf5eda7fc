package leader

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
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
		err := CheckSwitchoverAllowed(&v, ft.PairByName(v.Snapshot.Pairs, "web"), ft.FailoverRecord{Diskless: test.diskless}, ft.Failover{From: "host-b", To: test.to})
		if (err != nil) != test.wantRefusal {
			t.Errorf("%s: got %v, want a refusal: %v", test.name, err, test.wantRefusal)
		}
	}
}

// The plan may have been made before the restriction was set.
func TestAMoveToAHostThatIsNoLongerAllowedDoesNotStart(t *testing.T) {
	v := restrictedTo(t, "host-b", "host-c", "host-d").view()
	for to, want := range map[ft.HostID]string{"host-c": "", "host-e": ft.RefusedDestination} {
		if code, why := checkMove(&v, ft.PairByName(v.Snapshot.Pairs, "web"), ft.Move{Pair: "web", Kind: ft.KindMove, From: "host-f", To: to}); code != want {
			t.Errorf("a move to %s: got %q (%s), want %q", to, code, why, want)
		}
	}
}

func TestAReplicaOutsideTheAllowedHostsIsNeitherBootedNorResynced(t *testing.T) {
	w := restrictedTo(t, "host-b", "host-f")
	v := w.view()
	if host, _, refusal := Bootable(&v, "web", ""); host != "host-f" {
		t.Errorf("got a test boot on %q (%v), want host-f", host, refusal)
	}
	if _, _, refusal := Bootable(&v, "web", "host-d"); refusal == nil || !strings.Contains(refusal.Detail, "allowed hosts") {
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
		err := CheckRestore(w.now, w.state, new(w.view()), r)
		if (err != nil) != wantRefusal || wantRefusal && !strings.Contains(err.Error(), "allowed hosts of web") {
			t.Errorf("on %s: got %v, want a refusal: %v", host, err, wantRefusal)
		}
	}
}

func TestAutomaticModeMovesAReplicaToAnAllowedHost(t *testing.T) {
	w := restrictedTo(t, "host-b", "host-d", "host-e")
	w.with.Auto = Auto{On: true, After: time.Minute, MovesPerHour: 20}
	if g := w.webLine(); g.Protection != ft.ProtectionLevelDegraded || g.Help.Line != "ftctl rebalance" || !strings.Contains(g.Reason, "on host-f, outside") {
		t.Errorf("got %+v, want it degraded, with the host and the remedy", g)
	}
	for _, wait := range []time.Duration{complianceInterval, time.Minute} {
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
		if got := RecoveryInstancesToKeep(&w.ledger, reported, ft.OpenedGuests{Patterns: ft.GuestPatterns{pattern}}); len(got) != want {
			t.Errorf("%s: got %v, want %d", pattern, got, want)
		}
	}
}

func TestAPlacementRuleCanNameItsMembersByPattern(t *testing.T) {
	pairs := []ft.Pair{{Name: "db-1"}, {Name: "db-2"}, {Name: "web"}}
	rules, alarms := rulesOf([]ft.Rule{{Members: []string{"db-2", "db-*", "later-*"}}}, pairs)
	if want := []string{"db-2", "db-1"}; len(alarms) > 0 || !slices.Equal(rules[0].Members, want) {
		t.Errorf("got %v and the alarms %v, want the members %v", rules, alarms, want)
	}
}

func TestWantedHosts(t *testing.T) {
	inRack := func(name ft.HostID, rack string) ft.Host { return ft.Host{Name: name, Labels: ft.Labels{Rack: rack}} }
	s := ft.Snapshot{Hosts: []ft.Host{inRack("a", "1"), inRack("b", "1"), inRack("c", "2"), {Name: "w", Witness: true}}, Policy: ft.Policy{Separation: ft.LevelRack}}
	current := ft.GuestHosts{Allowed: ft.AllowedHosts{"a", "gone"}, Preferred: "gone"}
	allowed := func(selectors ...string) *ft.AllowedHosts { return new(ft.AllowedHosts(selectors)) }
	tests := []struct {
		name string
		spec wire.HostsSpec
		want string
	}{
		{name: "a repetition after a host has left", spec: wire.HostsSpec{Allowed: allowed("gone", "a"), Preferred: new(ft.HostID("gone"))}, want: "a,gone prefers gone"},
		{name: "a duplicate", spec: wire.HostsSpec{Allowed: allowed("c", "b", "c")}, want: "b,c prefers gone"},
		{name: "both are cleared", spec: wire.HostsSpec{Allowed: allowed(), Preferred: new(ft.HostID(""))}, want: " prefers b"},
		{name: "a misspelt host", spec: wire.HostsSpec{Allowed: allowed("a", "b", "cc")}, want: `"cc" matches no host`},
		{name: "a witness", spec: wire.HostsSpec{Allowed: allowed("a", "w")}, want: `"w" matches no host`},
		{name: "one host", spec: wire.HostsSpec{Allowed: allowed("a")}, want: "fewer than two hosts"},
		{name: "one rack", spec: wire.HostsSpec{Allowed: allowed("rack=1")}, want: "leave no place for a replica"},
		{name: "a preferred host outside", spec: wire.HostsSpec{Preferred: new(ft.HostID("c"))}, want: "c is not among the allowed hosts"},
		{name: "inherited values", spec: wire.InheritedHosts(ft.GuestHosts{Allowed: *allowed("x"), Preferred: "y"}), want: "x prefers y"},
		{name: "a malformed inherited value", spec: wire.InheritedHosts(ft.GuestHosts{Allowed: *allowed("x y")}), want: "neither the name of a host"},
	}
	for _, test := range tests {
		hosts, err := WantedHosts(&s, current, "b", test.spec)
		got := hosts.Allowed.String() + " prefers " + string(hosts.Preferred)
		matches := got == test.want
		if err != nil {
			got = err.Error()
			matches = strings.Contains(got, test.want)
		}
		if !matches {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
