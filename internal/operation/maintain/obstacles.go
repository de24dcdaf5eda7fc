package maintain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
	"ftagent/internal/operation/forecast"
)

// This file finds the problems that would stop a round halfway, before anything is changed.

// obstacles lists the problems that would stop a round.
type obstacles struct {
	staying []ft.Problem // staying lists the guests that cannot be moved while they run, named HOST/GUEST as in plans.
	fatal   []string     // fatal lists the reasons why hosts cannot be stopped at all.
	// migrations lists the moves that empty the hosts, apart from switchovers. They are no obstacles, but may need a warning.
	migrations []ft.Move
}

// refusal returns an error if the round may not begin. restart allows guests to go down with their hosts.
func (o obstacles) refusal(restart bool) error {
	switch {
	case len(o.fatal) > 0:
		return exit.New(exit.Refused, "nothing was done\n"+strings.Join(o.fatal, "\n"), "solve this first, or leave these hosts out; --restart-guests does not help")
	case len(o.staying) > 0 && !restart:
		return exit.New(exit.Refused, "nothing was done: guests that cannot be moved would go down with their hosts",
			"protect them (ftctl protect GUEST), or allow it with --restart-guests")
	}
	return nil
}

// addBatch adds the obstacles to the maintenance of some hosts. The error may be one of operation.Again.
func (o *obstacles) addBatch(ctx context.Context, l Leader, s *operation.State, snapshot ft.Snapshot, batch []ft.HostID) error {
	if why := VotersLost(&s.Status, batch); why != "" {
		o.fatal = append(o.fatal, phrase.SomeHosts(batch)+": "+why)
	}
	if names := unprotectedWithout(&s.Status, batch); names != nil {
		const format = "%s would be unprotected without %s, because too few replicas are in sync: %s"
		o.fatal = append(o.fatal, fmt.Sprintf(format, phrase.SomeOf(names), phrase.SomeHosts(batch), text.Command("ftctl status", names[0])))
	}
	o.addPairs(s.Status.Pairs, batch)
	if err := o.addMembers(snapshot, batch); err != nil {
		return err
	}
	plan, err := drain.Migrations(ctx, l, s, batch)
	o.staying = append(o.staying, plan.Unresolved...)
	o.migrations = append(o.migrations, plan.Moves...)
	return err
}

// addPairs adds the protected guests that cannot be switched over to other hosts.
func (o *obstacles) addPairs(pairs []overview.PairStatus, hosts []ft.HostID) {
	for i := range pairs {
		switch p := &pairs[i]; {
		// The primary is elsewhere, or belongs to a replicated pair, which drain.Migrations covers.
		case !operation.IsOn(p.Primary, hosts) || !p.Mechanism.IsMirroredOrCOLO():
		case len(p.Secondaries) == 0:
			o.staying = append(o.staying, ft.Problem{Pair: string(p.Primary.Host) + "/" + p.Primary.Domain, Reason: "it has no replica to which it could move (ftctl protect creates one)"})
		case p.Protection == nil:
		case p.Protection.Unready != "":
			o.fatal = append(o.fatal, fmt.Sprintf("%s cannot be moved off %s now: %s", p.Called(), p.Primary.Host, p.Protection.Unready))
		case slices.Contains([]ft.Protection{ft.ProtectionSeeding, ft.ProtectionUnprotected, ft.ProtectionDegraded}, p.Protection.State):
			o.fatal = append(o.fatal, fmt.Sprintf("%s cannot be moved off %s now, because its replica is not in sync: %s", p.Called(), p.Primary.Host, text.Command("ftctl status", p.Called())))
		}
	}
}

// addMembers adds the group members that no plan can move away from the hosts, and the moves of that plan.
func (o *obstacles) addMembers(s ft.Snapshot, hosts []ft.HostID) error {
	hasRunningSecondary := slices.ContainsFunc(s.Pairs, func(p ft.Pair) bool {
		return !p.Mechanism.IsMirroredOrCOLO() && slices.ContainsFunc(hosts, p.HasSecondaryOn)
	})
	if len(drain.MembersStaying(ft.Plan{}, s.Groups, hosts)) == 0 && !hasRunningSecondary {
		return nil // The plan would move only replicas.
	}
	plan, err := (&forecast.Simulation{Snapshot: s}).Drain(hosts)
	if err != nil {
		return err
	}
	o.migrations = append(o.migrations, plan.Moves...)
	for _, m := range drain.MembersStaying(plan, s.Groups, hosts) {
		o.staying = append(o.staying, ft.Problem{Pair: string(m.Host) + "/" + m.Domain, Reason: fmt.Sprintf("%s (group %s)", m.Reason, m.Group)})
	}
	return nil
}

// lastingRefusals are the reasons for which a host refuses a replica until an operator changes its setup.
var lastingRefusals = []string{
	ft.RefusedVersion, ft.RefusedCPU, ft.RefusedMachine, ft.RefusedPages, ft.RefusedNUMA, ft.RefusedNetwork, ft.RefusedDisk, ft.RefusedPorts,
}

// checkTemporary returns an error if the leader would refuse the temporary replicas of some pairs, or if no host could take one of them.
func checkTemporary(ctx context.Context, l Leader, s overview.Status, pairs []string) error {
	if len(pairs) == 0 {
		return nil
	}
	var request wire.WantReplicas
	for _, pair := range pairs {
		request.Specs = append(request.Specs, ft.ReplicaSpec{Pair: pair, Count: 2})
	}
	if _, err := l.WantReplicas(api.DryRun(ctx), request); err != nil {
		return err
	}
	byName := s.PairsByName()
	errs := make([]error, len(pairs))
	operation.InParallel(len(pairs), func(i int) { errs[i] = checkThirdHost(ctx, l, s.Hosts, byName[pairs[i]]) })
	if err := errors.Join(errs...); err != nil {
		return exit.Restate(err, exit.Refused, "nothing was done\n"+err.Error(), "solve this first, or omit --temporary-replicas")
	}
	return nil
}

// checkThirdHost asks the hosts that a guest does not use yet, until one could take a replica. A host that does not answer could.
func checkThirdHost(ctx context.Context, l Leader, hosts []overview.HostStatus, p *overview.PairStatus) error {
	why := "no third host is open to it"
	for i := range hosts {
		h := &hosts[i]
		if usesHosts(p, []ft.HostID{h.Name}) || !h.Open() || p.Disallows(h.Name) {
			continue
		}
		preflight, _ := l.Preflight(ctx, wire.PreflightRequest{Pair: p.Name, To: h.Name})
		j := slices.IndexFunc(preflight.Checks, func(c ft.Check) bool { return c.Result == ft.CheckFails && slices.Contains(lastingRefusals, c.Code) })
		if j < 0 {
			return nil
		}
		why = fmt.Sprintf("on %s, %s", preflight.Checks[j].Host, preflight.Checks[j].Text)
	}
	return fmt.Errorf("%s cannot get a temporary replica: %s", p.Called(), why)
}
