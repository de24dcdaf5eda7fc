package leader

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// This file builds the view's pairs from the hosts' reports, as part of BuildView. A pair is a protected guest together with
// its secondaries, and there are two cases. In a mirrored guest or COLO pair all instances are the same guest, with one UUID;
// pairMaker (protectedview.go) builds those. A replicated pair consists of two separate guests, and is built here. One guest
// may appear in two reports because a report is old or the guest is migrating. Any other duplicate is a conflict, and raises an
// alarm.

// buildPairs returns all pairs, the protection status of those that are mirrored guests or COLO pairs, and the alarms about
// them. An instance in the last report of an unreachable host still counts, unless a live host reports the same guest.
func buildPairs(in Inputs, index *ownerships) (pairs []ft.Pair, pairViews []ft.PairView, alarms []ft.Alarm) {
	hosts := index.hosts
	names := slices.Clone(index.names)
	alarms = slices.Concat(guestAlarms(hosts), staleCopyAlarms(index), missingMetadataAlarms(index))
	// A pair without any reported instance is kept if its guest may be lost, or has only lost its metadata.
	for i := range in.Records {
		failoverRecord := &in.Records[i]
		if index.pairs[failoverRecord.Pair] != nil {
			continue
		}
		var noInstances []reportedInstance
		if in.mayBeLost(*failoverRecord) || guestNeedingMetadata(in.Now, hosts, index.record(failoverRecord.Pair), noInstances) != nil {
			names = append(names, failoverRecord.Pair)
		}
	}
	slices.Sort(names)
	unseenReason := "" // why a secondary that is not seen may still exist
	if someUnreported(hosts) {
		unseenReason = "its secondary is not on any host that has reported to this leader"
	}
	pairs, pairViews = slices.Grow(pairs, len(names)), slices.Grow(pairViews, len(names))
	for _, name := range names {
		var p ft.Pair
		all, record := index.instances(name), index.record(name)
		if areAllSameGuest(all) { // also true if there are no instances
			maker := pairMaker{&in, hosts, name, record, secondaryMoveInProgress(in.Run, name)}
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
				if secondaryMoveInProgress(in.Run, name) != nil {
					p.Unseen = "its secondary is in transit between hosts" // for an instant, neither host has it
				}
			}
		}
		if p.Conflict != "" {
			code := ft.AlarmRoles
			if p.SplitBrain {
				code = ft.AlarmSplitBrain
			}
			alarms = append(alarms, ft.Alarm{Code: code, Pair: name, Text: fmt.Sprintf("%s is in conflict, because %s", name, p.Conflict)})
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
			problem := cmp.Or(g.PairError, g.PairNote)
			isNewer := g.Pair != nil && isOfNewerVersion(g.Pair)
			if isNewer {
				problem = fmt.Sprintf("it is protected as %s in a way that only a newer version supports, so this leader takes no action on it", g.Pair.Name)
			}
			if problem != "" {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmMetadata, Host: host, Text: fmt.Sprintf("guest %s on %s: %s", g.Name, host, problem)})
			}
			if g.Pair == nil || isNewer {
				continue
			}
			pairName := g.Pair.Name
			if g.PromotionError != "" {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmFailover, Host: host, Pair: pairName, Text: fmt.Sprintf("%s cannot be promoted on %s: %s", pairName, host, g.PromotionError)})
			}
			if alarm := diskAlarm(host, g); alarm.Text != "" {
				alarms = append(alarms, alarm)
			}
		}
	}
	return alarms
}

// buildReplicatedPair builds a replicated pair from its instances.
func buildReplicatedPair(name string, all []reportedInstance, run *ft.Run) ft.Pair {
	p := ft.Pair{Name: name}
	primaries := activeInstances(all, ft.RolePrimary, primaryMoveInProgress(run, name))
	secondaries := activeInstances(all, ft.RoleSecondary, secondaryMoveInProgress(run, name))
	p.Conflict, p.SplitBrain = findConflict(primaries, secondaries)
	for _, s := range slices.Concat(primaries, secondaries) {
		p.Mechanism = s.guest.Pair.Mechanism
		p.Separation = max(p.Separation, s.guest.Pair.Separation)
		if len(p.SeparateBy) == 0 { // the primary's metadata come first
			p.SeparateBy = s.guest.Pair.SeparateBy
		}
		p.Pinned = p.Pinned || s.guest.Pair.Pinned
	}
	if len(primaries) > 0 {
		p.Primary = instanceOf(primaries[0])
		p.Demand, p.CopyGiB = primaries[0].guest.Demand, primaries[0].guest.CopyGiB
	}
	if len(secondaries) > 0 { // plans move the secondary, so its resources count if it exists
		p.Secondaries = []ft.Instance{*instanceOf(secondaries[0])}
		p.Demand, p.CopyGiB = secondaries[0].guest.Demand, secondaries[0].guest.CopyGiB
	}
	return p
}

func instanceOf(s reportedInstance) *ft.Instance {
	return &ft.Instance{Domain: s.guest.Name, Host: s.host.Host, UUID: s.guest.UUID}
}

// activeInstances returns the running instances that have the given role, without duplicates of one guest. A guest on a live
// host hides the same guest in the last report of an unreachable host. A guest that the leader is migrating appears only at its
// source, until the source reports that the move is done. migration is nil if there is no such move.
func activeInstances(all []reportedInstance, role ft.Role, migration *moveInProgress) []reportedInstance {
	var out []reportedInstance
	for _, s := range all {
		if s.guest.Pair.Role != role || !s.isStarted() {
			continue
		}
		isHiddenBy := func(other reportedInstance) bool {
			isSameGuestElsewhere := other.guest.UUID == s.guest.UUID && other.host != s.host
			if !isSameGuestElsewhere || other.guest.Pair.Role != role || !other.isStarted() {
				return false
			}
			if s.host.State != ft.StateAlive && other.host.State == ft.StateAlive {
				return true
			}
			if migration == nil {
				return false
			}
			return s.host.Host == migration.move.To && other.host.Host == migration.move.From && migration.explainsDuplicate(other.host, s.host)
		}
		if !slices.ContainsFunc(all, isHiddenBy) {
			out = append(out, s)
		}
	}
	return out
}

// moveInProgress is a move of the running plan that has begun, with the ID of the order that the leader sends for it.
type moveInProgress struct {
	move    ft.Move
	orderID string
}

// secondaryMoveInProgress returns the move of the running plan that is under way for a pair's secondary, or nil. run may be
// nil.
func secondaryMoveInProgress(run *ft.Run, pair string) *moveInProgress {
	return findMoveInProgress(run, func(m *ft.Move) bool { return m.Pair == pair })
}

// primaryMoveInProgress returns the move that is under way for the primary of a replicated pair, or nil.
func primaryMoveInProgress(run *ft.Run, pair string) *moveInProgress {
	return findMoveInProgress(run, func(m *ft.Move) bool { return m.Primary == pair })
}

func findMoveInProgress(run *ft.Run, matches func(*ft.Move) bool) *moveInProgress {
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	for i := range run.Plan.Moves {
		if m := &run.Plan.Moves[i]; run.Moves[i].Phase == ft.MoveIntent && matches(m) {
			return &moveInProgress{*m, ft.OrderID(run, m.ID, run.Moves[i].Attempt)}
		}
	}
	return nil
}

// explainsDuplicate reports whether the move explains why both its source and its destination list the guest. It does while the
// source is still executing the order. If the source has not reported the order at all, it does if the source's report is older
// than the destination's. It does not once the order has ended or its outcome is unknown.
func (t moveInProgress) explainsDuplicate(source, dest *ft.HostView) bool {
	if orderStatus := source.Order(t.orderID); orderStatus != nil {
		return orderStatus.Phase == ft.OrderChecking || orderStatus.Phase == ft.OrderMigrating
	}
	return source.Age > dest.Age
}

// findConflict returns why the instances do not form one valid pair, or an empty string if they do. splitBrain is true if the
// reason is that one guest runs on two hosts.
func findConflict(primaries, secondaries []reportedInstance) (why string, splitBrain bool) {
	for _, role := range []struct {
		name      string
		instances []reportedInstance
	}{{"primary", primaries}, {"secondary", secondaries}} {
		if len(role.instances) < 2 {
			continue
		}
		a, b := role.instances[0], role.instances[1]
		if a.guest.UUID == b.guest.UUID {
			return fmt.Sprintf("%s is running on both %s and %s; ftagent takes no action on it until an operator resolves this", a.guest.Name, a.host.Host, b.host.Host), true
		}
		return fmt.Sprintf("two guests claim to be its %s: %s on %s and %s on %s; correct one with ftctl pair set", role.name, a.guest.Name, a.host.Host, b.guest.Name, b.host.Host), false
	}
	if len(primaries) > 0 && len(secondaries) > 0 {
		a, b := primaries[0].guest, secondaries[0].guest
		if a.Pair.Mechanism != b.Pair.Mechanism {
			return fmt.Sprintf("its primary and secondary specify different mechanisms: %v on %s, %v on %s", a.Pair.Mechanism, primaries[0].host.Host, b.Pair.Mechanism, secondaries[0].host.Host), false
		}
		if a.UUID == b.UUID && !a.Pair.Mechanism.IsMirroredOrCOLO() {
			return fmt.Sprintf("%s is running on both %s and %s, as primary and as secondary", a.Name, primaries[0].host.Host, secondaries[0].host.Host), true
		}
	}
	return "", false
}
