package livemigrate

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// This file decides whether a host may execute an order of the leader to move a guest or a replica. The checks do no I/O. The
// Executor (on the source) and the Destination collect their arguments, and the simulator calls them directly. Each returns nil
// or a *ft.Refusal.
//
// An order names the primary and the secondary of a pair. In a replicated pair they are two guests, and the secondary is
// live-migrated. With COLO or mirroring (Mechanism.IsMirroredOrCOLO) they are one guest and its replica.

func refuse(code, format string, a ...any) *ft.Refusal {
	return &ft.Refusal{Code: code, Detail: fmt.Sprintf(format, a...)}
}

// JudgeInstances checks that an order names the primary, the secondary and the destination. There are three exceptions. An
// order that gives a COLO or mirrored guest a new replica needs no secondary, and one that only removes such a replica needs no
// destination. An order for a guest that moves on its own (Unpaired) names only that guest, as the secondary, and both hosts.
func JudgeInstances(o ft.Order) error {
	named := func(h *ft.Instance) bool { return h != nil && h.UUID != "" }
	namesPrimary := named(o.Pair.Primary)
	namesSecondary := named(o.Pair.FirstSecondary())
	oneGuest := o.Pair.Mechanism.IsMirroredOrCOLO()
	namesOnlyGuest := !namesPrimary && namesSecondary && !oneGuest
	namesBothHosts := o.Move.From != "" && o.Move.To != ""
	needsSecondary := !oneGuest || o.Move.From != ""
	namesTwoReplicas := o.Pair.Replicas != 0 && namesBothHosts && o.Move.To != o.Move.From
	switch {
	case o.Move.Unpaired && (!namesOnlyGuest || !namesBothHosts):
		return refuse(ft.RefusedNotSecondary, "order %s moves an unprotected guest, so it must name only that guest and both hosts", o.ID)
	case o.Move.Unpaired:
		return nil
	case !namesPrimary || needsSecondary && !namesSecondary:
		return refuse(ft.RefusedNotSecondary, "order %s does not name %s and its replica", o.ID, o.Move.Pair)
	case o.Move.Kind == ft.KindShrink && !namesTwoReplicas:
		return refuse(ft.RefusedNotSecondary, "order %s must name a replica of %s that is removed, and another that stays", o.ID, o.Move.Pair)
	case o.Move.To == "" && (!oneGuest || o.Move.From == ""):
		return refuse(ft.RefusedDestination, "order %s has no destination", o.ID)
	}
	return nil
}

// JudgeGuest checks that the guest to be migrated runs on the source, and is what the order says it is. A primary, or a guest
// in no pair, therefore moves only if the order explicitly says so. found is false if the source's hypervisor has no such
// guest.
func JudgeGuest(host ft.HostID, o ft.Order, g ft.Guest, found bool) error {
	want := o.Pair.FirstSecondary()
	switch {
	case !found:
		return refuse(ft.RefusedNotHere, "%s (%s) is not on %s", want.Domain, want.UUID, host)
	case g.State != ft.GuestRunning:
		return refuse(ft.RefusedNotHere, "%s is %v on %s, not running", g.Name, g.State, host)
	case o.Move.Unpaired && g.PairError != "":
		return refuse(ft.RefusedNotSecondary, "the metadata of %s is malformed: %s", g.Name, g.PairError)
	case o.Move.Primary != "" && (!isPrimaryOf(g, o.Move.Primary) || !g.Pair.Mechanism.Has(ft.Migratable)):
		return refuse(ft.RefusedNotSecondary, "%s is no longer the primary of the replicated pair %s", g.Name, o.Move.Primary)
	case o.Move.Unpaired && o.Move.Primary == "" && g.Pair != nil:
		return refuse(ft.RefusedNotSecondary, "%s is protected as %s, but the order is for an unprotected guest", g.Name, phrase.Kind(g.Pair.Mechanism))
	case o.Move.Unpaired:
		return nil
	case g.Pair == nil:
		return refuse(ft.RefusedNotSecondary, "%s does not belong to a pair", g.Name)
	case g.Pair.Role != ft.RoleSecondary || g.Pair.Name != o.Move.Pair:
		return refuse(ft.RefusedNotSecondary, "%s is the %v of pair %s, not the secondary of %s", g.Name, g.Pair.Role, g.Pair.Name, o.Move.Pair)
	case g.Pair.Mechanism != o.Pair.Mechanism:
		return refuse(ft.RefusedMechanism, "%s is protected as %s, but the order is for %s", g.Name, phrase.Kind(g.Pair.Mechanism), phrase.Kind(o.Pair.Mechanism))
	}
	return nil
}

// isPrimaryOf reports whether a guest's metadata says that it is the primary of the named pair.
func isPrimaryOf(g ft.Guest, pair string) bool {
	return g.Pair != nil && g.Pair.Role == ft.RolePrimary && g.Pair.Name == pair
}

// JudgeDestinationAtSource checks that the source, like the leader, sees the destination as alive and in a different fault
// domain than the primary.
func JudgeDestinationAtSource(host ft.HostID, o ft.Order, d Directory) error {
	to, destinationKnown := d.Member(o.Move.To)
	primaryKnown := false
	if o.Pair.Primary != nil {
		_, primaryKnown = d.Member(o.Pair.Primary.Host)
	}
	switch {
	case o.Move.To == o.Move.From:
		return refuse(ft.RefusedDestination, "%s is already on this host", o.Move.Domain)
	case !destinationKnown: // the leader knows the host, so this host will learn of it through gossip
		return refuse(ft.RefusedUnreachable, "%s has not discovered %s yet", host, o.Move.To)
	case to.State != ft.StateAlive || to.Left: // the leader sees the host as alive, so it may have just come back online
		return refuse(ft.RefusedUnreachable, "%s is offline according to %s", o.Move.To, host)
	case o.Move.Unpaired:
		return nil
	case !primaryKnown:
		return refuse(ft.RefusedPrimary, "%s runs on %s, which %s does not know", phrase.PrimaryOf(&o.Pair), o.Pair.Primary.Host, host)
	case o.Move.To == o.Pair.Primary.Host:
		return refuse(ft.RefusedFaultDomain, "%s runs on %s", phrase.PrimaryOf(&o.Pair), o.Move.To)
	}
	return checkSeparation(o, d)
}

// JudgeProtectedGuest checks the guest of an order about a COLO or mirrored guest, on the host that executes the order. The guest must
// be the pair's primary. If the order replaces no existing replica, it may also be a guest that is in no pair yet. A secondary
// is always refused. found is false if the hypervisor has no such guest.
func JudgeProtectedGuest(host ft.HostID, o ft.Order, g ft.Guest, found bool) error {
	want := o.Pair.Primary
	staysPaused := g.State == ft.GuestPaused && o.Pair.Mechanism.Has(ft.DiskReplica) // not for COLO, which would resume the guest
	staysOff := g.State == ft.GuestShutOff && o.Pair.Off != nil
	switch {
	case !found:
		return refuse(ft.RefusedNotHere, "%s (%s) is not on %s", want.Domain, want.UUID, host)
	case g.State != ft.GuestRunning && !staysPaused && !staysOff:
		return refuse(ft.RefusedNotHere, "%s is %v on %s, not running", g.Name, g.State, host)
	case g.PairError != "":
		return refuse(ft.RefusedPrimary, "the metadata of %s is malformed: %s", g.Name, g.PairError)
	case g.Pair == nil && o.Move.From == "":
		return nil
	case !isPrimaryOf(g, o.Move.Pair):
		return refuse(ft.RefusedPrimary, "%s on %s is not running as %s", g.Name, host, phrase.PrimaryOf(&o.Pair))
	case g.Pair.Mechanism != o.Pair.Mechanism:
		return refuse(ft.RefusedMechanism, "%s is protected as %s, but the order is for %s", g.Name, phrase.Kind(g.Pair.Mechanism), phrase.Kind(o.Pair.Mechanism))
	}
	return nil
}

// JudgePrimary checks that g, which the primary's host has just reported, is the active primary of the order's pair.
func JudgePrimary(o ft.Order, g ft.Guest) error {
	if !g.State.Active() || g.State == ft.GuestIncoming || !isPrimaryOf(g, o.Move.Pair) {
		return refuse(ft.RefusedPrimary, "%s on %s is not the running primary of %s", o.Pair.Primary.Domain, o.Pair.Primary.Host, o.Move.Pair)
	}
	return nil
}

// JudgeAtDestination checks that this host is the order's destination, is not cordoned, and is in a different fault domain than
// the primary.
func JudgeAtDestination(host ft.HostID, r wire.ReservationRequest, d Directory, cordoned bool) error {
	o := r.Order
	var primary ft.Member
	primaryKnown := false
	if o.Pair.Primary != nil {
		primary, primaryKnown = d.Member(o.Pair.Primary.Host)
	}
	switch {
	case o.Move.To != host:
		return refuse(ft.RefusedDestination, "the order's destination is %s, but this host is %s", o.Move.To, host)
	case cordoned:
		return refuse(ft.RefusedDestination, "%s is cordoned by its configuration", host)
	case o.Move.Unpaired:
		return nil
	case !primaryKnown:
		return refuse(ft.RefusedPrimary, "%s does not know the host of %s", host, phrase.PrimaryOf(&o.Pair))
	case primary.Host == host:
		return refuse(ft.RefusedFaultDomain, "%s runs on %s", phrase.PrimaryOf(&o.Pair), host)
	}
	return checkSeparation(o, d)
}

// checkSeparation checks that the secondary is in a different fault domain than the primary after the move. Hosts share a fault
// domain if they have the same label at the order's Level, such as the same rack, or in one of its further label Keys.
//
// There are two exceptions. The pair itself may allow the move (see ft.Pair.Allows). And an intermediate move (Order.Relay) may
// stop in the primary's fault domain if the secondary already is in that domain.
func checkSeparation(o ft.Order, d Directory) error {
	labels := func(h ft.HostID) ft.Labels {
		m, _ := d.Member(h) // an unknown host has none
		return m.Labels
	}
	primaryLabels := labels(o.Pair.Primary.Host)
	fromLabels := labels(o.Move.From)
	toLabels := labels(o.Move.To)
	domainOf := func(l ft.Labels, h ft.HostID) ft.Domain { return l.Domain(h, o.Level) }
	primaryDomain := domainOf(primaryLabels, o.Pair.Primary.Host)
	toDomain := domainOf(toLabels, o.Move.To)
	standing, what := primaryLabels.InKeys(toLabels, o.Keys)
	if primaryDomain == toDomain {
		standing = ft.StandingTogether
		what = fmt.Sprintf("%v %s", o.Level, toDomain)
	}
	standingBefore, _ := primaryLabels.InKeys(fromLabels, o.Keys)
	wasTogether := standingBefore == ft.StandingTogether || domainOf(fromLabels, o.Move.From) == primaryDomain
	isHarmlessStopover := o.Relay && wasTogether
	allowed := o.Pair.Allows(o.Move, func(h ft.HostID) bool {
		inKeys, _ := primaryLabels.InKeys(labels(h), o.Keys)
		domain := domainOf(labels(h), h)
		return inKeys == ft.StandingApart && domain != "" && domain != primaryDomain
	})
	switch {
	case primaryDomain == "" || toDomain == "":
		return refuse(ft.RefusedDestination, "%s or %s has no label of level %v", o.Pair.Primary.Host, o.Move.To, o.Level)
	case standing == ft.StandingUnknown:
		return refuse(ft.RefusedDestination, "%s or %s has no %s label", o.Pair.Primary.Host, o.Move.To, what)
	case standing == ft.StandingTogether && !allowed && !isHarmlessStopover:
		return refuse(ft.RefusedFaultDomain, "%s is in %s, and so is %s", o.Move.To, what, phrase.PrimaryOf(&o.Pair))
	}
	return nil
}
