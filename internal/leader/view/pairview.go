package view

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// This file builds the view's pairs from the hosts' reports, as part of Build. A pair is a protected guest together with
// its secondaries, and there are two cases. In a mirrored guest or COLO pair all instances are the same guest, with one UUID;
// pairMaker (protectedview.go) builds those. A replicated pair consists of two separate guests, and is built here. One guest
// may appear in two reports because a report is old or the guest is migrating. Any other duplicate is a conflict, and raises an
// alarm.

// buildPairs returns all pairs, the protection status of those that are mirrored guests or COLO pairs, and the alarms about
// them. An instance in the last report of an unreachable host still counts, unless a live host reports the same guest.
func buildPairs(in Inputs, index *reported.Index) (pairs []ft.Pair, pairViews []ft.PairView, alarms []ft.Alarm) {
	hosts := index.Hosts()
	names := index.PairNames()
	alarms = slices.Concat(guestAlarms(hosts), staleCopyAlarms(index), missingMetadataAlarms(index))
	// A pair without any reported instance is kept if its guest may be lost, or has only lost its metadata.
	for i := range in.Records {
		failoverRecord := &in.Records[i]
		if len(index.Instances(failoverRecord.Pair)) > 0 {
			continue
		}
		var noInstances []reported.Instance
		if in.mayBeLost(*failoverRecord) || guestNeedingMetadata(in.Now, hosts, index.Record(failoverRecord.Pair), noInstances) != nil {
			names = append(names, failoverRecord.Pair)
		}
	}
	slices.Sort(names)
	unseenReason := "" // why a secondary that is not seen may still exist
	if reported.SomeUnreported(hosts) {
		unseenReason = reasons.SecondaryOnNoReportingHost.With().String()
	}
	pairs, pairViews = slices.Grow(pairs, len(names)), slices.Grow(pairViews, len(names))
	for _, name := range names {
		var p ft.Pair
		all, record := index.Instances(name), index.Record(name)
		if reported.AreAllSameGuest(all) { // also true if there are no instances
			maker := pairMaker{&in, hosts, name, record, reported.SecondaryMoveInProgress(in.Run, name)}
			made, view, pairAlarms := maker.build(all)
			p = made
			pairViews = append(pairViews, view)
			alarms = append(alarms, pairAlarms...)
		} else {
			current, oldPrimaryAlarms := withoutOldPrimaries(name, all, *record.FailoverRecord)
			p = buildReplicatedPair(name, current, in.Run)
			alarms = append(alarms, oldPrimaryAlarms...)
			if len(p.Secondaries) == 0 {
				p.Unseen = unseenReason
				if reported.SecondaryMoveInProgress(in.Run, name) != nil {
					p.Unseen = reasons.SecondaryInTransit.With().String() // for an instant, neither host has it
				}
			}
		}
		if p.Conflict != "" {
			code, called := ft.AlarmRoles, name // If the roles conflict, it is not known which domain is the guest.
			if p.SplitBrain {
				code, called = ft.AlarmSplitBrain, p.Called()
			}
			alarms = append(alarms, ft.Alarm{Code: code, Pair: name, Text: reasons.InConflict.With(called, p.Conflict).String()})
		}
		pairs = append(pairs, p)
	}
	return pairs, pairViews, alarms
}

// guestAlarms returns the alarms about individual domains: faulty metadata, an unusable promotion program, or a failed disk.
func guestAlarms(hosts []ft.HostView) (alarms []ft.Alarm) {
	for i := range hosts {
		host := hosts[i].Host
		for j := range hosts[i].Guests {
			g := &hosts[i].Guests[j]
			problem := ft.Verbatim(cmp.Or(g.PairError, g.PairNote))
			isNewer := g.Pair != nil && reported.IsOfNewerVersion(g.Pair)
			if isNewer {
				problem = reasons.MetadataOfNewerVersion.With(g.Pair.Name)
			}
			if !problem.IsZero() {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmMetadata, Host: host, Text: reasons.MetadataFaulty.With(g.Name, host, problem).String()})
			}
			if g.Pair == nil || isNewer {
				continue
			}
			pairName := g.Pair.Name
			if g.PromotionError != "" {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmFailover, Host: host, Pair: pairName, Text: reasons.PromotionProgramUnusable.With(pairName, host, g.PromotionError).String()})
			}
			alarms = append(alarms, diskAlarms(host, g)...)
		}
	}
	return alarms
}

// buildReplicatedPair builds a replicated pair from its instances.
func buildReplicatedPair(name string, all []reported.Instance, run *ft.Run) ft.Pair {
	p := ft.Pair{Name: name}
	primaries := activeInstances(all, ft.RolePrimary, reported.PrimaryMoveInProgress(run, name))
	secondaries := activeInstances(all, ft.RoleSecondary, reported.SecondaryMoveInProgress(run, name))
	recordConflict(&p, findConflict(primaries, secondaries))
	for _, s := range slices.Concat(primaries, secondaries) {
		p.Mechanism = s.Guest.Pair.Mechanism
		p.Separation = max(p.Separation, s.Guest.Pair.Separation)
		if len(p.SeparateBy) == 0 { // the primary's metadata come first
			p.SeparateBy = s.Guest.Pair.SeparateBy
		}
		p.Pinned = p.Pinned || s.Guest.Pair.Pinned
	}
	if len(primaries) > 0 {
		p.Primary = reported.InstanceOf(primaries[0])
		p.Demand, p.CopyGiB = primaries[0].Guest.Demand, primaries[0].Guest.CopyGiB
	}
	if len(secondaries) > 0 { // plans move the secondary, so its resources count if it exists
		p.Secondaries = []ft.Instance{*reported.InstanceOf(secondaries[0])}
		p.Demand, p.CopyGiB = secondaries[0].Guest.Demand, secondaries[0].Guest.CopyGiB
	}
	return p
}

// activeInstances returns the running instances that have the given role, without duplicates of one guest. A guest on a live
// host hides the same guest in the last report of an unreachable host. A guest that the leader is migrating appears only at its
// source, until the source reports that the move is done. migration is nil if there is no such move.
func activeInstances(all []reported.Instance, role ft.Role, migration *reported.MoveInProgress) []reported.Instance {
	var out []reported.Instance
	for _, s := range all {
		if s.Guest.Pair.Role != role || !s.IsStarted() {
			continue
		}
		isHiddenBy := func(other reported.Instance) bool {
			isSameGuestElsewhere := other.Guest.UUID == s.Guest.UUID && other.Host != s.Host
			if !isSameGuestElsewhere || other.Guest.Pair.Role != role || !other.IsStarted() {
				return false
			}
			if s.Host.State != ft.StateAlive && other.Host.State == ft.StateAlive {
				return true
			}
			if migration == nil {
				return false
			}
			return s.Host.Host == migration.Move.To && other.Host.Host == migration.Move.From && migration.ExplainsDuplicate(other.Host, s.Host)
		}
		if !slices.ContainsFunc(all, isHiddenBy) {
			out = append(out, s)
		}
	}
	return out
}

// recordConflict stores the result of findConflict in a pair.
func recordConflict(p *ft.Pair, why ft.Reason) {
	p.Conflict = why.String()
	p.SplitBrain = why.Has(reasons.RunsOnTwoHosts) || why.Has(reasons.RunsInBothRoles)
}

// findConflict returns why the instances do not form one valid pair, or no reason if they do.
func findConflict(primaries, secondaries []reported.Instance) ft.Reason {
	for _, role := range []struct {
		name      string
		instances []reported.Instance
	}{{"primary", primaries}, {"secondary", secondaries}} {
		if len(role.instances) < 2 {
			continue
		}
		a, b := role.instances[0], role.instances[1]
		if a.Guest.UUID == b.Guest.UUID {
			return reasons.RunsOnTwoHosts.With(a.Guest.Name, a.Host.Host, b.Host.Host)
		}
		return reasons.RoleClaimedTwice.With(role.name, a.Guest.Name, a.Host.Host, b.Guest.Name, b.Host.Host)
	}
	if len(primaries) > 0 && len(secondaries) > 0 {
		a, b := primaries[0].Guest, secondaries[0].Guest
		if a.Pair.Mechanism != b.Pair.Mechanism {
			return reasons.MechanismsDiffer.With(a.Pair.Mechanism, primaries[0].Host.Host, b.Pair.Mechanism, secondaries[0].Host.Host)
		}
		if a.UUID == b.UUID && !a.Pair.Mechanism.IsMirroredOrCOLO() {
			return reasons.RunsInBothRoles.With(a.Name, primaries[0].Host.Host, secondaries[0].Host.Host)
		}
	}
	return ft.Reason{}
}

// mayBeLost reports whether a protected guest must stay in the view although no host reports a copy of it. Otherwise a guest whose hosts
// were all replaced would vanish from the status without an alarm, and its archive would take it for a retired guest.
// An operator who forgets the guest's host gives the guest up, unless an archive may restore it.
func (in Inputs) mayBeLost(failoverRecord ft.FailoverRecord) bool {
	record := in.ledger().Guest(failoverRecord.UUID, failoverRecord.Pair, nil)
	if !record.Spec.Protected || record.Pair != failoverRecord.Pair || !failoverRecord.LastKnown.Protected() {
		return false
	}
	mechanism := failoverRecord.LastKnown.Settings.Mechanism
	if !mechanism.IsMirroredOrCOLO() || ft.IsSelftest(failoverRecord.UUID) {
		return false
	}
	if !in.Controls.Forgot(failoverRecord.Host) {
		return true
	}
	name := cmp.Or(failoverRecord.LastKnown.Name, failoverRecord.Pair)
	return mechanism.Has(ft.DiskReplica) && reported.IsOpenedToArchive(in.Archives, failoverRecord.UUID, name)
}
