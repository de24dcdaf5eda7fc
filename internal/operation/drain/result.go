package drain

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/replicas"
)

// This file says what has stayed on the hosts.

// reportTimeout is how long the hosts may need to report the last moves of a plan.
const reportTimeout = 3 * time.Second

// Finish records where the switched guests are. It returns an error if a step has failed, or if a guest that has a replica stays.
func (d *Drainer) Finish(ctx context.Context, l Leader, r *operation.Run) error {
	veto := d.Mover.Finish(ctx, l, r)
	var noMemory error
	if len(d.staying) > 0 {
		message := fmt.Sprintf("there is not enough memory to move %s off %s", phrase.SomeOf(d.staying), d.Target)
		noMemory = exit.New(exit.Failed, message, "stop some guests or reopen a host, then repeat the command; ftctl hosts shows the used memory")
	}
	blocked := d.leavers(r.Status).blocked
	if err := cmp.Or(veto, noMemory, d.err); err != nil || len(blocked) == 0 {
		return err
	}
	name, why := blocked[0].Called(), "it has no replica on an allowed host"
	if slices.ContainsFunc(blocked[0].SecondaryHosts(), func(h ft.HostID) bool { return !blocked[0].Disallows(h) }) {
		why = "its replica is also being drained"
	}
	return exit.New(exit.Failed, fmt.Sprintf("%s stays on %s: %s", name, d.Target, why), text.Command("ftctl explain", name))
}

// checkRemaining returns an error if a plan leaves replicas or group members on the hosts. s is the cluster before the plan.
func (d *Drainer) checkRemaining(plan ft.Plan, s ft.Snapshot) error {
	if members := MembersStaying(plan, s.Groups, d.Hosts); len(members) > 0 { // Members serve clients, so this is the more serious error.
		m := members[0]
		return exit.New(exit.Failed, fmt.Sprintf("%s of group %s stays on %s: %s", m.Domain, m.Group, d.Target, m.Reason), "ftctl group show "+m.Group)
	}
	unplaced := 0
	d.KeptReplicas = 0
	for _, p := range s.Pairs {
		for _, h := range p.Secondaries {
			movesIt := func(m ft.Move) bool { return m.Pair == p.Name && m.From == h.Host }
			switch {
			case !slices.Contains(d.Hosts, h.Host) || slices.ContainsFunc(plan.Moves, movesIt):
			case d.IsMaintenance && p.Replicas > 1:
				d.KeptReplicas++
			case slices.ContainsFunc(plan.Unresolved, func(u ft.Problem) bool { return u.Pair == p.Name }):
				unplaced++
			}
		}
	}
	if unplaced == 0 {
		return nil
	}
	message := fmt.Sprintf("%s on %s: see NOT SOLVED above", phrase.CountOf(unplaced, "replica stays", "replicas stay"), d.Target)
	return replicas.NoPlace(message, "ftctl explain GUEST shows the reason for each host")
}

// MemberStaying is a group member that a plan leaves on its host.
type MemberStaying struct {
	ft.GroupStaying
	Group string
}

// MembersStaying returns the running group members that are still on the hosts after the plan, each with the plan's reason.
// Members that belong to a pair are not included.
func MembersStaying(plan ft.Plan, groups []ft.Group, hosts []ft.HostID) (staying []MemberStaying) {
	why := map[ft.Instance]string{}
	for _, g := range plan.Groups {
		for _, m := range g.Staying {
			why[ft.Instance{Domain: m.Domain, Host: m.Host}] = m.Reason
		}
	}
	for _, g := range groups {
		for _, m := range g.Members {
			moves := func(o ft.Move) bool { return o.Domain == m.Domain && o.From == m.Host }
			runsUnpaired := m.Pair == "" && m.Down == ""
			if !runsUnpaired || !slices.Contains(hosts, m.Host) || slices.ContainsFunc(plan.Moves, moves) {
				continue
			}
			reason := why[ft.Instance{Domain: m.Domain, Host: m.Host}]
			staying = append(staying, MemberStaying{ft.GroupStaying{Domain: m.Domain, Host: m.Host, Reason: reason}, g.Name})
		}
	}
	return staying
}

// checkEmpty returns an error if the replica of a stopped guest is still on the hosts, or any guest that was to leave.
func (d *Drainer) checkEmpty(ctx context.Context, r *operation.Run) (err error) {
	isEmpty := func() bool {
		err = d.whyNotEmpty(&r.Status)
		return err == nil
	}
	if !isEmpty() && len(d.Unmoved) == 0 {
		_, _ = r.Await(ctx, reportTimeout, isEmpty) // The last result counts.
	}
	return err
}

func (d *Drainer) whyNotEmpty(s *overview.Status) error {
	stopped := summary.StoppedOn(s, d.Hosts)
	stopped.Unprotected = slices.DeleteFunc(stopped.Unprotected, func(g *overview.GuestStatus) bool { return runsElsewhere(s, g) })
	if !d.Primaries {
		stopped.Protected, stopped.Unprotected = nil, nil
	}
	clauses := StoppedThere(stopped)
	hint := "a reboot does not harm them. To empty the host, start these guests and drain it again"
	if len(stopped.Unprotected) > 0 {
		hint = "a reboot does not harm them. To empty the host, protect these guests and drain it again"
	}
	if others := d.guestsStaying(s); d.Primaries && len(others) > 0 {
		clauses = slices.Insert(clauses, 0, Counted(others, "guest remains", "guests remain"))
		hint = "ftctl status shows what is left; a guest on local disks can be moved only if it has a replica"
	}
	if len(clauses) == 0 {
		return nil
	}
	return exit.New(exit.Failed, fmt.Sprintf("%s is not empty: %s", d.Target, strings.Join(clauses, "; ")), hint)
}

// guestsStaying returns the names of the guests that are still on the hosts, except those that are shut off. The status may not
// show a recent migration yet, so running guests without replicas are taken from the plan's result instead.
func (d *Drainer) guestsStaying(s *overview.Status) []string {
	names := summary.Names(summary.Where(s, func(g *overview.GuestStatus) bool {
		if g.State == overview.ServiceOff || !slices.Contains(d.Hosts, g.Host) {
			return false
		}
		return isProtectedOn(g, d.Hosts) || g.State == overview.ServiceDown
	}))
	names = append(names, guestsOf(d.Unmoved)...)
	slices.Sort(names)
	return slices.Compact(names)
}

func guestsOf(problems []ft.Problem) (names []string) {
	for _, u := range problems {
		names = append(names, phrase.Guest(u.Pair))
	}
	return names
}

// isProtectedOn reports whether a mirrored or COLO guest is on one of the hosts.
func isProtectedOn(g *overview.GuestStatus, hosts []ft.HostID) bool {
	return g.Pair != "" && g.Kind != ft.MechanismReplicated.String() && slices.Contains(hosts, g.Host)
}

// runsElsewhere reports whether a guest is only a stopped second definition of one that is running. A live migration can leave such a
// definition behind.
func runsElsewhere(s *overview.Status, g *overview.GuestStatus) bool {
	isRunning := func(other *overview.GuestStatus) bool {
		return other.UUID == g.UUID && other.State == overview.ServiceRunning
	}
	return g.State == overview.ServiceOff && g.UUID != "" && len(summary.Where(s, isRunning)) > 0
}

// StoppedThere returns up to two clauses for a message: one that names the stopped guests on some hosts, and one for the
// replicas of stopped guests there.
func StoppedThere(stopped summary.Stopped) (clauses []string) {
	if guests := stopped.Guests(); len(guests) > 0 {
		clauses = append(clauses, Counted(summary.Names(guests), "stopped guest stays", "stopped guests stay"))
	}
	if len(stopped.Replicas) > 0 {
		clauses = append(clauses, Counted(summary.Names(stopped.Replicas), "replica of a stopped guest stays", "replicas of stopped guests stay"))
	}
	return clauses
}

// Counted returns a clause such as "2 guests remain (db, web)".
func Counted(names []string, one, many string) string {
	return fmt.Sprintf("%s (%s)", phrase.CountOf(len(names), one, many), phrase.SomeOf(names))
}
