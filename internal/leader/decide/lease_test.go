package decide

import (
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/leases"
)

// An instance that does not serve can query the leader without an entry in the ledger. A primary asks whether it is outdated,
// and a secondary asks whether its promotion is still wanted.
func TestAnInstanceThatDoesNotServeAsks(t *testing.T) {
	serving := ft.Guest{UUID: "u", State: ft.GuestRunning, Pair: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary}}
	v := ft.View{Hosts: []ft.HostView{{Host: "host-b", Known: true, Fresh: true, Guests: []ft.Guest{serving}}}}
	failing := ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-a", Failover: &ft.Failover{To: "host-b", Generation: 3, Phase: ft.FailoverIntent}}
	failed := failing
	failed.Failover = &ft.Failover{To: "host-b", Generation: 3, Phase: ft.FailoverFailed}
	over := ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-b", OutdatedUpTo: 3}
	for _, tt := range []struct {
		name       string
		record     ft.FailoverRecord
		host       ft.HostID
		generation int
		want       ft.LeaseDecision
	}{
		{"its failover is under way", failing, "host-b", 3, ft.LeaseGranted},
		{"another secondary's is", failing, "host-c", 3, ft.LeaseWait},
		{"another generation's is", failing, "host-b", 2, ft.LeaseWait},
		{"its failover was given up", failed, "host-b", 3, ft.LeaseWait},
		{"a primary that is over", over, "host-a", 3, ft.LeaseRevoked},
		{"a primary that is not", ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-a"}, "host-a", 3, ft.LeaseWait},
	} {
		q := wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "web", UUID: "u", Host: tt.host, Generation: tt.generation}, Down: true}
		if _, entries, _ := decided(time.Time{}, tt.record, q, v); entries != nil {
			t.Errorf("%s: %v is written", tt.name, entries[0].Kind)
		}
		if got, ok := answered(tt.record, q, &v); got != tt.want || !ok {
			t.Errorf("%s: %v, %v, want %v", tt.name, got, ok, tt.want)
		}
	}
	// Its host's agent was restarted, and has not reported yet which guests are running.
	stale := ft.View{Hosts: []ft.HostView{{Host: "host-b", Known: true, Guests: []ft.Guest{serving}}}}
	if got, _ := answered(over, wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "web", UUID: "u", Host: "host-a", Generation: 3}, Down: true}, &stale); got == ft.LeaseRevoked {
		t.Error("a primary is ended for one that an old report tells of")
	}
	leaves := wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "web", UUID: "u", Host: "host-a", Generation: 3}, Standalone: true}
	if got, ok := answered(over, leaves, &stale); got != ft.LeaseWait || !ok {
		t.Errorf("a primary that was replaced wants to leave its secondary: %v, %v, want it to wait", got, ok)
	}
	// The leader may be about to give up the failover, because the host is lost.
	v.Hosts[0].State = ft.StateDead
	q := wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "web", UUID: "u", Host: "host-b", Generation: 3}, Down: true}
	if got, ok := answered(failing, q, &v); ok {
		t.Errorf("its host counts as lost: %v, want it to ask again", got)
	}
}

// The old process of a failover waits for the guest to run on its new host, so that start must not wait for the old process.
func TestOnlyAPausedOldPrimaryLetsTheGuestStart(t *testing.T) {
	holder := ft.LeaseHolder{Pair: "web", UUID: "u", Host: "host-a", Generation: 3}
	for _, tt := range []struct {
		name  string
		state ft.GuestState
		copy  ownership.Copy
		want  ft.HostID
	}{
		{name: "paused", state: ft.GuestPaused, copy: ownership.Copy{Host: "host-b", State: ownership.Stale}},
		{name: "paused, with an ordered resync", state: ft.GuestPaused, copy: ownership.Copy{Host: "host-b", State: ownership.Behind}},
		{name: "running", state: ft.GuestRunning, copy: ownership.Copy{Host: "host-b", State: ownership.Stale}, want: "host-b"},
		{name: "it may have moved there", state: ft.GuestPaused, copy: ownership.Copy{Host: "host-b", State: ownership.MaybePrimary}, want: "host-b"},
		{name: "the record does not list it", state: ft.GuestPaused, copy: ownership.Copy{Host: "host-c"}, want: "host-b"},
	} {
		old := ft.Guest{UUID: "u", State: tt.state}
		asInstance(&old, ft.RolePrimary, 2)
		v := ft.View{Hosts: []ft.HostView{{Host: "host-b", State: ft.StateAlive, Known: true, Guests: []ft.Guest{old}}}}
		record := ownership.Guest{UUID: "u", Spec: ownership.Spec{Protected: true}, PrimaryHost: "host-a", Copies: []ownership.Copy{tt.copy}}
		if got := assess.ServedElsewhere(&v, record, holder); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestStatusDoesNotPromiseAStartThatARivalPrevents(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.primary(func(g *ft.Guest) { g.State, g.StartDue = ft.GuestShutOff, true })
	if got := w.webLine(); got.Recovery != overview.RecoveryAutomatic {
		t.Errorf("without a rival: got %q, want %q", got.Recovery, overview.RecoveryAutomatic)
	}
	w.putInstance("host-c", ft.RolePrimary, 3, mirrored, pausedGuest)
	got := w.webLine()
	if got.Recovery != overview.RecoveryBlocked {
		t.Errorf("with a rival: got %q, want %q", got.Recovery, overview.RecoveryBlocked)
	}
	wantText(t, "the detail", got.Detail, "it is running on host-c")
}

func TestOnlyAHostWithTheGuestChangesItsRecord(t *testing.T) {
	instance := func(pair string, r ft.Role) *ft.PairMetadata {
		return &ft.PairMetadata{Name: pair, Role: r, Mechanism: ft.MechanismMirror}
	}
	onA := ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-a", OutdatedUpTo: 2}
	for _, tt := range []struct {
		name    string
		record  ft.FailoverRecord
		reports ft.Guest // by host-b, which asks
		want    bool
	}{
		{"the record's host, before its first report", ft.FailoverRecord{UUID: "u", Host: "host-b"}, ft.Guest{}, false},
		{"the record's host, about an earlier guest of that name", ft.FailoverRecord{UUID: "v", Host: "host-b"}, ft.Guest{UUID: "v"}, true},
		{"a third host", onA, ft.Guest{}, true},
		{"a third host, and no record", ft.FailoverRecord{}, ft.Guest{}, true},
		{"the replica's host", onA, ft.Guest{UUID: "u", Pair: instance("web", ft.RoleSecondary)}, true},
		{"it has the primary", onA, ft.Guest{UUID: "u", Pair: instance("web", ft.RolePrimary)}, false},
		{"it has that of another pair", onA, ft.Guest{UUID: "u", Pair: instance("db", ft.RolePrimary)}, true},
		{"it is just protecting the guest", ft.FailoverRecord{}, ft.Guest{UUID: "u"}, false},
		{"it names a guest of its own", ft.FailoverRecord{UUID: "v", Host: "host-a"}, ft.Guest{UUID: "u"}, true},
		{"a former primary gets the ledger's answer", ft.FailoverRecord{UUID: "u", Host: "host-a", OutdatedUpTo: 3}, ft.Guest{}, false},
	} {
		view := func() ft.View { return ft.View{Hosts: []ft.HostView{{Host: "host-b", Guests: []ft.Guest{tt.reports}}}} }
		if got := unproven(time.Time{}, tt.record, ft.LeaseHolder{Pair: "web", UUID: "u", Host: "host-b", Generation: 3}, view); got != tt.want {
			t.Errorf("%s: unproven is %v, want %v", tt.name, got, tt.want)
		}
	}
}

// decided returns the answer to a request, and the entries for it, by a ledger that has only one record.
func decided(now time.Time, w ft.FailoverRecord, q wire.LeaseRequest, v ft.View) (ft.LeaseDecision, []ledger.Entry, error) {
	w.Pair = q.Instance.Pair
	return leases.NewClaim(now, &ledger.Ledger{FailoverRecords: []ft.FailoverRecord{w}}, q, func() *ft.View { return &v }).Decide()
}

func answered(w ft.FailoverRecord, q wire.LeaseRequest, v *ft.View) (ft.LeaseDecision, bool) {
	may, _, err := decided(time.Time{}, w, q, *v)
	return may, err == nil
}

// unproven reports whether a host must first report that it has the guest.
func unproven(now time.Time, w ft.FailoverRecord, h ft.LeaseHolder, view func() ft.View) bool {
	_, _, err := decided(now, w, wire.LeaseRequest{Instance: h}, view())
	no, is := errors.AsType[*ft.Fault](err)
	return is && no.NotApplied
}

// asks sends a request to the world's leader, as loop.Core.Grant does.
func (w *world) asks(q wire.LeaseRequest) (ft.LeaseDecision, error) {
	w.t.Helper()
	claim := leases.NewClaim(w.now, &w.ledger, q, func() *ft.View { return new(w.view()) })
	may, entries, err := claim.Decide()
	for _, e := range entries {
		w.commit(e)
	}
	if entries != nil && may != ft.LeaseGranted {
		return claim.Refused()
	}
	return may, err
}
