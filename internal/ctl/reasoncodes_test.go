package ctl

import (
	"context"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// preferredHostIsDead is a cluster in which web cannot return to host-a.
type preferredHostIsDead struct{ *fake }

func (preferredHostIsDead) Failback(context.Context, wire.FailbackRequest) (wire.FailbackPlan, error) {
	why := reasons.HostClosed.With("host-a", "dead")
	return wire.FailbackPlan{Staying: []wire.FailbackStays{{Pair: "web", Guest: "web", To: "host-a", Reason: why.String(), ReasonCodes: why.Codes()}}}, nil
}

func TestAnErrorThatRepeatsAReasonHasItsCodes(t *testing.T) {
	web := lineOf("web", "web")
	web.Protection = &ft.PairProtection{}
	web.Protection.SetUnready(reasons.ReplicaHostUnready.With("host-b", "there is no active bridge"))
	stuck := standing(ft.FailoverIntent, "")
	stuck.Trouble, stuck.TroubleCodes = "host-b is dead", []string{"host-closed"}
	for command, want := range map[string]string{"switch": "replica-host-unready", "failback": "host-closed", "failover": "host-closed"} {
		inTime(t, func(t *testing.T) {
			c := preferredHostIsDead{&fake{Reported: overview.Status{Pairs: []overview.PairStatus{web}}, FailoverViews: []wire.FailoverView{stuck}}}
			if got := ftctl(t.Context(), c, command, "web", "--yes", "-o", "json"); !strings.Contains(got.stderr, `"reason_codes":["`+want+`"]`) {
				t.Errorf("%s: %+v, want the code %s", command, got, want)
			}
		})
	}
}
