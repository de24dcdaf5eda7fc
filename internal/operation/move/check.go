package move

import (
	"context"
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// This file refuses the moves that cannot succeed.

// MaySwitch returns an error if the primary and the secondary of a pair cannot swap roles now.
func MaySwitch(p overview.PairStatus) error {
	switch {
	case !p.Mechanism.IsMirroredOrCOLO():
		return &ft.Fault{Code: ft.FaultInput, Text: p.Called() + " is a replicated pair: switch it with its application's tools"}
	case p.Suspended():
		hint := fmt.Sprintf("when its backup has finished, run %s; try again once it is protected", text.Command("ftctl suspend-mirror {} --end", p.Called()))
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s cannot be switched: %v", p.Called(), p.Protection.Suspended), Hint: hint}
	case p.MovablePrimary() == nil:
		return &ft.Fault{Code: ft.FaultRefused, Text: p.Called() + " cannot be switched, because it is not running", Hint: text.Command("ftctl status", p.Called())}
	case p.Stopped == overview.ServiceDown && (p.Lost == overview.LostPrimary || p.Lost == overview.LostBoth):
		return hostIsDead(p, p.Primary.Host)
	case len(p.Secondaries) == 0:
		return &ft.Fault{Code: ft.FaultRefused, Text: p.Called() + " has no " + phrase.Secondary(p.Mechanism), Hint: text.Command("ftctl protect", p.Called())}
	case p.Protection != nil && p.Protection.Unready != "": // The guest could not serve its clients on the host of its secondary.
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s cannot be switched: %s", p.Called(), p.Protection.Unready), Hint: "fix that first; see ftctl status", ReasonCodes: p.Protection.UnreadyCodes}
	}
	return nil
}

func hostIsDead(p overview.PairStatus, host ft.HostID) error {
	why := fmt.Sprintf("%s cannot be switched, because its host, %s, is dead", p.Called(), host)
	return &ft.Fault{Code: ft.FaultRefused, Text: why, Hint: text.Command("ftctl failover", p.Called()), ReasonCodes: []string{reasons.HostDead.Code}}
}

// checkHostsAlive returns an error if a guest's host or its destination is dead. The leader's own refusal would look temporary, and the
// operation would keep its claim on a guest that needs other work.
func checkHostsAlive(s overview.Status, p overview.PairStatus, from, to ft.HostID) error {
	switch {
	case isLost(s, from):
		return hostIsDead(p, from)
	case isLost(s, to):
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s cannot be moved, because %s is dead", p.Called(), to), Hint: fmt.Sprintf("bring %s back online", to), ReasonCodes: []string{reasons.HostClosed.Code}}
	}
	return nil
}

// checkDestinationAllowed refuses the switchover of a guest on shared storage to a host that is not allowed. The leader cannot
// refuse it, because the guest is unprotected during its migration.
func checkDestinationAllowed(p overview.PairStatus) error {
	if host := operation.FirstReplica(p); operation.SharesDisks(p) && p.Disallows(host) {
		return ft.NotAllowedFault(p.Called(), host)
	}
	return nil
}

// checkRoute returns an error if a guest cannot begin its route, or if the route is no longer the one from where the guest is.
func checkRoute(ctx context.Context, l Leader, s *operation.State, p overview.PairStatus, route planner.Route) error {
	switch at := p.MovablePrimary(); {
	case at != nil && at.Host != route.From:
		return operation.ChangedSince("%s is now on %s", p.Called(), at.Host)
	case route.From == route.To:
		return nil
	}
	if err := checkRoleForShared(ctx, l, p); err != nil {
		return err
	}
	if route.Leaves != "" { // A replica must be moved first.
		return operation.ErrorIfPaused(operation.PauseOf(s.Status))
	}
	p = operation.WithDestination(p, route.To)
	_, err := l.StartFailover(api.DryRun(ctx), wire.FailoverRequest{Pair: p.Name, Switch: true, To: operation.Target(p)})
	// The step waits until a temporary obstacle is gone, and uses a live migration for a guest on shared storage.
	isLasting := operation.IsPermanent(err) && !operation.IsBusy(err) && ft.CauseOf(err) == ""
	if isLasting && !operation.SharesDisks(p) || ft.CauseOf(err) == ft.CauseInProgress {
		return err
	}
	if len(p.Secondaries) > 0 && operation.FirstReplica(p) != route.To {
		return operation.ChangedSince("%s no longer has a replica on %s", p.Called(), route.To)
	}
	return nil
}
