package api_test

import (
	"strings"
	"testing"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestOnlyAnAdminMayChangeASetting(t *testing.T) {
	ca := newCA(t)
	a := start(t, ca, "host-a")
	for want, request := range map[string]wire.ConfigRequest{
		"config set failover.mode=off": {Set: map[string]string{"failover.mode": "off"}},
		"config unset failover.mode":   {Unset: []string{"failover.mode"}},
	} {
		for _, role := range []wire.Access{wire.AccessViewer, wire.AccessOperator} {
			c := client(t, at(a, person(t, ca, "ann", role)))
			refusal := "config requires the role admin, but certificate ann has the role " + role.String()
			before := len(a.audited(t, 0))
			asFault(t, second(c.ChangeConfig(t.Context(), request)), ft.FaultForbidden, refusal)
			if got := a.audited(t, before+1)[before]; got.What != want || got.Outcome != "forbidden" {
				t.Errorf("%v: the audit log has %+v, want %q as forbidden", role, got, want)
			}
			err := second(c.ChangeConfig(api.DryRun(t.Context()), request))
			if err == nil || err.Error() != refusal {
				t.Errorf("%v: a dry run gives %v, want %q", role, err, refusal)
			}
			a.audited(t, before+2)
		}
		before := len(a.audited(t, 0))
		if _, err := client(t, at(a, person(t, ca, "ann", wire.AccessAdmin))).ChangeConfig(t.Context(), request); err != nil {
			t.Errorf("an admin gets %v", err)
		}
		a.audited(t, before+1)
	}
}

func TestTheHintForALeaderThatIsGoneSaysToRetry(t *testing.T) {
	ca := newCA(t)
	lead, a := start(t, ca, "host-a"), start(t, ca, "host-b")
	a.follows(lead)
	lead.stop()
	_, err := a.operator(t).Config(t.Context())
	if got := hint(err); !strings.HasPrefix(got, "host-a was the leader") {
		t.Errorf("got %v with the hint %q, want one about the leader", err, got)
	}
}
