package archives

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
)

func TestWhichGuestsAnArchiveLearnsToBeDeleted(t *testing.T) {
	for _, test := range []struct {
		name                           string
		undefinedOn                    ft.HostID
		isProtected, hasKeptReplica    bool
		exists, isHostSilent, isHidden bool
		want                           bool
	}{
		{name: "deleted while protected", undefinedOn: "host-a", isProtected: true, hasKeptReplica: true, want: true},
		{name: "deleted and unprotected", undefinedOn: "host-a", want: true},
		{name: "while another host is silent", undefinedOn: "host-a", isHostSilent: true, want: true},
		{name: "deleted after a migration", undefinedOn: "host-b", want: true},
		{name: "merely unprotected", exists: true},
		{name: "missing", isProtected: true},
		{name: "migrated", undefinedOn: "host-a", exists: true},
		{name: "only its replica was undefined", undefinedOn: "host-b", isProtected: true},
		{name: "an old copy was undefined while its host is silent", undefinedOn: "host-b", isHostSilent: true},
		{name: "not in the invitation", undefinedOn: "host-a", isHidden: true},
	} {
		l := ledger.Ledger{Ownership: []ownership.Guest{{UUID: "1", Pair: "db", PrimaryHost: "host-a", Spec: ownership.Spec{Protected: test.isProtected}}}}
		v := ft.View{Hosts: []ft.HostView{{Host: "host-c", Known: !test.isHostSilent}, {Host: test.undefinedOn, Known: true}}}
		var s overview.Status
		if test.undefinedOn != "" {
			v.Hosts[1].Deleted = []string{"1"}
		}
		if test.hasKeptReplica {
			v.Deleted = []ft.DeletedGuest{{UUID: "1"}}
		}
		if test.exists {
			s.Guests = []overview.GuestStatus{{UUID: "1", Name: "db"}}
		}
		c := Catalog(&s, &v, &l, ft.OpenedGuests{All: !test.isHidden})
		if got := len(c.Deleted) == 1; got != test.want || (len(c.Unoffered) == 1) != test.exists {
			t.Errorf("%s: got deleted %q and unoffered %q, want deleted: %v", test.name, c.Deleted, c.Unoffered, test.want)
		}
	}
}
