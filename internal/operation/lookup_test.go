package operation

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/status"
)

func TestLookup(t *testing.T) {
	line := func(pair, guest, replica string) overview.PairStatus {
		instance := func(name string) *overview.InstanceStatus {
			return &overview.InstanceStatus{Instance: ft.Instance{Domain: name}}
		}
		return overview.PairStatus{Name: pair, Mechanism: ft.MechanismMirror, Primary: instance(guest), Secondaries: []overview.InstanceStatus{*instance(replica)}}
	}
	off, db := line("off-vm", "", "off vm"), line("db", "db-p", "db-s")
	off.Primary, db.Mechanism = nil, ft.MechanismReplicated
	s := overview.Status{Pairs: []overview.PairStatus{
		line("Windows-10", "Windows 10", "Windows 10"), line("guest-1f", "数据库", "数据库"), off, db,
		line("web", "shop", "web"), line("web-2e", "web", "web"), line("old", "new", "old"), line("b", "twin", "twin"), line("c", "twin", "twin"),
	}}
	status.PublishFromPairs(&s)
	for _, tt := range []struct{ why, name, want string }{
		{"the guest's name", "Windows 10", "Windows-10"},
		{"the pair's name", "Windows-10", "Windows-10"},
		{"no letter of it fits a pair", "数据库", "guest-1f"},
		{"shut off", "off vm", "off-vm"},
		{"renamed", "shop", "web"},
		{"a new guest has the old name", "web", "web-2e"},
		{"nobody has the old name", "old", "old"},
		{"two guests", "db", "db"},
		{"one of two guests", "db-s", "db"},
		{"ambiguous", "twin", ""},
		{"unknown", "other", ""},
	} {
		p, err := LookupPair(s, tt.name)
		if (err != nil) != (tt.want == "") || err == nil && p.Name != tt.want {
			t.Errorf("%s: %q means %+v, %v; want %q", tt.why, tt.name, p, err, tt.want)
		}
	}
}

func TestLookupAmongNamesakes(t *testing.T) {
	s := overview.Status{
		GuestCount: &overview.GuestCount{},
		Pairs:      []overview.PairStatus{{Name: "web", Mechanism: ft.MechanismMirror}, {Name: "web-2", Mechanism: ft.MechanismMirror}},
		Guests: []overview.GuestStatus{
			{Name: "web", UUID: "u-1", Pair: "web", State: overview.ServiceUnknown}, {Name: "web", UUID: "u-2", Pair: "web-2", State: overview.ServiceOff},
		},
	}
	if p, err := LookupPair(s, "web"); err != nil || p.Name != "web-2" {
		t.Errorf("beside a missing guest: got %v, %v, want the guest that is defined", p, err)
	}
	s.Guests[0].State = overview.ServiceDown
	if _, err := LookupPair(s, "web"); err == nil || !strings.Contains(err.Error(), "u-1, web-2") {
		t.Errorf("beside a guest that is down: got %v, want an unambiguous name for each", err)
	}
}

func TestAStoredMessageHasOneLine(t *testing.T) {
	if got := OneLine("web is paused\nweb was last seen on host-a"); got != "web is paused; web was last seen on host-a" {
		t.Errorf("got %q", got)
	}
}
