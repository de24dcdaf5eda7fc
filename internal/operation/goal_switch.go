package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

// Switch is the goal of moving protected guests to other hosts without stopping them.
type Switch struct {
	Scope
	// Routes has the route of each guest, as it was shown.
	Routes []planner.Route `json:"routes"`
	// ToReplicas is true if each guest only changes places with a replica. Each switchover then has a result of its own.
	ToReplicas bool `json:"to_replicas,omitempty"`
	// KeepsGoing moves the other guests if one fails, and waits for each guest's other replicas.
	KeepsGoing bool `json:"keeps_going,omitempty"`
	// Prefer makes each destination the guest's preferred host.
	Prefer bool `json:"prefer,omitempty"`
}

// SwitchAlong returns the goal of moving guests along their routes.
func SwitchAlong(s ft.Status, routes []planner.Route) *Switch {
	return &Switch{Scope: scopeOfRoutes(s, routes), Routes: routes}
}

func scopeOfRoutes(s ft.Status, routes []planner.Route) Scope {
	byName := s.PairsByName()
	var pairs []ft.PairStatus
	for _, route := range routes {
		pairs = append(pairs, *cmp.Or(byName[route.Pair], &ft.PairStatus{Name: route.Pair}))
	}
	return ScopeOfPairs(s, pairs...)
}

func (g *Switch) String() string {
	if len(g.Routes) == 1 {
		return fmt.Sprintf("move %s to %s", g.Names(), g.Routes[0].To)
	}
	return "move " + g.Names()
}

func (g *Switch) action() string { return actionSwitchover }

func (g *Switch) details() any { return withoutSizes(g.Routes) }

// withoutSizes returns routes without the amounts to copy, which change while a guest writes.
func withoutSizes(routes []planner.Route) []planner.Route {
	routes = slices.Clone(routes)
	for i := range routes {
		routes[i].CopyGiB = 0
	}
	return routes
}

// SetsPreferredHost reports whether a guest that stays where it is gets that host as its preferred one.
func (g *Switch) SetsPreferredHost(s ft.Status, route planner.Route) bool {
	preferred := GuestOf(s, route.Pair).PreferredHost
	prefersAnother := preferred != "" && preferred != route.To
	return g.Prefer && route.From == route.To && prefersAnother
}

func (g *Switch) check(ctx context.Context, j *job) (changes bool, err error) {
	pairs, err := j.findPairs()
	if err == nil && !slices.EqualFunc(pairs, g.Routes, func(p ft.PairStatus, route planner.Route) bool { return p.Name == route.Pair }) {
		err = &ft.Fault{Code: ft.FaultInput, Text: "a switchover needs the route of each guest"}
	}
	if err != nil {
		return false, err
	}
	for i, route := range g.Routes {
		if err := j.checkRoute(ctx, pairs[i], route); err != nil && !g.KeepsGoing {
			return false, err
		}
		changes = changes || route.From != route.To || g.SetsPreferredHost(j.status, route)
	}
	return changes, nil
}

// checkRoute returns an error if a guest cannot begin its route, or if the route is no longer the one from where the guest is.
func (j *job) checkRoute(ctx context.Context, p ft.PairStatus, route planner.Route) error {
	switch at := p.MovablePrimary(); {
	case at != nil && at.Host != route.From:
		return changedSince("%s is now on %s", p.Called(), at.Host)
	case route.From == route.To:
		return nil
	}
	if err := j.checkRoleForShared(ctx, p); err != nil {
		return err
	}
	if route.Leaves != "" { // A replica must be moved first.
		return ErrorIfPaused(PauseOf(j.status))
	}
	p = withDestination(p, route.To)
	_, err := j.Cluster.StartFailover(api.DryRun(ctx), wire.FailoverRequest{Pair: p.Name, Switch: true, To: Target(p)})
	if StopsSwitchover(p, err) || ft.CauseOf(err) == ft.CauseInProgress {
		return err
	}
	if len(p.Secondaries) > 0 && firstReplica(p) != route.To {
		return changedSince("%s no longer has a replica on %s", p.Called(), route.To)
	}
	return nil
}

func (g *Switch) run(ctx context.Context, j *job) error {
	j.Prefer = g.Prefer
	routes, err := g.remainingRoutes(ctx, j)
	if err != nil {
		return err
	}
	if g.ToReplicas {
		return g.switchToReplicas(ctx, j, routes)
	}
	steps := *j.Runner
	steps.Report = linesOnly{j.Report, func(line string) { j.sayDone(ctx, line) }}
	var errs []error
	for _, route := range routes {
		switch {
		case g.SetsPreferredHost(j.status, route):
			err = j.preferCurrentHost(ctx, route)
		case g.KeepsGoing:
			err = steps.switchAndRejoin(ctx, route)
		default:
			err = steps.MoveAlongRoute(ctx, route)
		}
		if err != nil && (!g.KeepsGoing || ctx.Err() != nil) {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (g *Switch) switchToReplicas(ctx context.Context, j *job, routes []planner.Route) error {
	var pairs []ft.PairStatus
	for _, route := range routes {
		p := PairOf(j.status, route.Pair)
		if route.From != route.To {
			pairs = append(pairs, withDestination(*p, route.To))
			continue
		}
		view, err := j.Cluster.FailoverStatus(ctx, route.Pair)
		if err == nil {
			err = j.Report.Result(view, fmt.Sprintf("%s is running on %s", p.Called(), route.To))
		}
		if err != nil {
			return err
		}
	}
	return j.Switchover(ctx, pairs)
}

// remainingRoutes returns the routes from where the guests are now. These are the routes that were shown, unless an earlier run has
// made some of the steps.
func (g *Switch) remainingRoutes(ctx context.Context, j *job) (routes []planner.Route, err error) {
	pairs, err := j.findPairs()
	if err != nil || !j.isResumed {
		return g.Routes, err
	}
	for i, p := range pairs {
		if err := j.awaitLastSwitchover(ctx, p); err != nil {
			return nil, err
		}
		_, current, err := j.find(g.Guests[i])
		if current == nil {
			return nil, cmp.Or(err, NotProtected(p.Called()))
		}
		route, err := j.RouteOf(ctx, j.status, *current, string(g.Routes[i].To))
		if err != nil {
			return nil, err
		}
		routes = append(routes, route)
	}
	return routes, nil
}

// awaitLastSwitchover waits for a switchover that an interrupted run has begun, and until the status shows where the guest really is.
// A route from its old host would move the guest back.
func (j *job) awaitLastSwitchover(ctx context.Context, p ft.PairStatus) error {
	ended, err := j.AwaitFailoverInProgress(ctx, p)
	if err != nil {
		return err
	}
	return j.await(ctx, reportTimeout, func() bool {
		guest := GuestOf(j.status, p.Name)
		return guest.SwitchingTo == "" && (ended.Record.Host == "" || ended.Record.Host == guest.Host)
	})
}

// RouteOf returns the route by which one guest reaches a host or a fault domain from where it is now.
func (r *Runner) RouteOf(ctx context.Context, s ft.Status, p ft.PairStatus, target string) (planner.Route, error) {
	guest := GuestOf(s, p.Name)
	route := planner.Route{Pair: p.Name, Guest: p.Called(), From: guest.Host, To: ft.HostID(target)}
	// A guest that has arrived needs no route, even if it has no replica at the moment.
	if route.From == route.To && guest.State != ft.ServiceDown {
		return route, nil
	}
	// A COLO pair can move only to the host of its secondary.
	if p.Mechanism.Has(ft.LockStep) && guest.Replica == route.To {
		return route, MaySwitch(p)
	}
	routes, err := r.Routes(ctx, []ft.PairStatus{p}, target)
	if err != nil {
		return route, err
	}
	return routes[0], nil
}

// stop also records where the guests are, because they may have left their hosts.
func (g *Switch) stop(ctx context.Context, j *job, cancel ledger.TaskCancel) error {
	err := j.stopGuests(ctx, cancel, j.heldGuests())
	j.leaveProtected(ctx)
	if j.refresh(ctx) != nil {
		return err
	}
	for _, claimed := range j.heldGuests() {
		switch guest := GuestOf(j.status, claimed.Pair); {
		case guest.SwitchingTo != "":
			j.noteDone(ctx, fmt.Sprintf("%s was last seen moving from %s to %s", guest.Name, guest.Host, guest.SwitchingTo))
		case guest.Host != "":
			j.noteDone(ctx, fmt.Sprintf("%s was last seen on %s", guest.Name, guest.Host))
		}
	}
	return err
}

// preferCurrentHost makes a guest's host its preferred one. Any operator may do that with a switchover, so the step has the role admin.
func (j *job) preferCurrentHost(ctx context.Context, route planner.Route) error {
	request := wire.ProtectRequest{Guest: GuestOf(j.status, route.Pair).Name, Hosts: wire.HostsSpec{Preferred: &route.To}, By: j.By}
	if _, err := j.Cluster.ChangeProtection(api.As(ctx, j.By, wire.AccessAdmin), request); err != nil {
		return err
	}
	j.sayDone(ctx, fmt.Sprintf("%s now prefers %s", route.Guest, route.To))
	return nil
}

// linesOnly is a Reporter that passes the result of each step to say as text. The operation's machine-readable output then consists of
// its final result alone.
type linesOnly struct {
	Reporter
	say func(line string)
}

func (r linesOnly) Result(_ any, line string) error {
	if line != "" {
		r.say(line)
	}
	return nil
}

// StepsOnly returns a Reporter that shows the result of each step only as text.
func StepsOnly(r Reporter) Reporter { return linesOnly{r, func(line string) { r.Say("%s", line) }} }
