package peer_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"ftagent/internal/ft"
)

// The faults of 99d470b have no cause. Their text gives it, but does not replace the one that a later agent names.
func TestCausesOfReleasedFaults(t *testing.T) {
	for _, tt := range []struct {
		code, text  string
		named, want ft.Cause
	}{
		{code: "input", text: "no such endpoint: POST /v1/x", want: ft.CauseNoEndpoint},
		{code: "input", text: `plan: there is no pair "web"`, want: ft.CauseNoPair},
		{code: "refused", text: "no plan is made from a view that is not settled: hosts came or went less than 2s ago", want: ft.CauseUnsettled},
		{code: "refused", text: "plan p-1 is being carried out already: 0 of 1 moves done", want: ft.CauseInPlan},
		{code: "refused", text: "no switch of web: it is seeding, not protected", want: ft.CauseInPlan},
		{code: "refused", text: "no switch of web: it is moving, not protected", want: ft.CauseInPlan},
		{code: "refused", text: "db-2 of the same group is being moved", want: ft.CauseInPlan},
		{code: "refused", text: "no switch of web: its primary or its secondary is missing: none is seen", want: ft.CauseCatchingUp},
		{code: "refused", text: "no switch of web: it is unknown, not protected", want: ft.CauseCatchingUp},
		{code: "refused", text: "ledger failover of web to host-b, generation 1: the ledger has a newer decision about the pair", want: ft.CauseCatchingUp},
		{code: "refused", text: "no switch of web: it is degraded, not protected"},
		{code: "input", text: `"not settled" is not a valid name`},
		{code: "refused", text: "not settled", named: ft.CauseInPlan, want: ft.CauseInPlan},
	} {
		body, err := json.Marshal(map[string]any{"code": tt.code, "error": tt.text, "cause": tt.named})
		if err != nil {
			t.Fatal(err)
		}
		_, err = answering(t, http.StatusConflict, string(body)).Status(t.Context())
		if got := ft.CauseOf(err); got != tt.want {
			t.Errorf("%s: got %q, want %q", body, got, tt.want)
		}
	}
}

func TestRefusalOfAReleasedLeader(t *testing.T) {
	for detail, want := range map[string]string{"db-1 of group db stays on host-a for now: it leads": ft.RefusedMember, "host-b is lost, too": ""} {
		c := answering(t, http.StatusOK, `{"word":{"failover":{"phase":"failed","detail":"`+detail+`"}}}`)
		if v, err := c.FailoverStatus(t.Context(), "db-1"); err != nil || v.Record.Failover == nil || v.Record.Failover.Refused != want {
			t.Errorf("%s: got %+v, %v, want %q", detail, v.Record.Failover, err, want)
		}
	}
}
