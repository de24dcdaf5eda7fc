package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/restore"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	restoring "ftagent/internal/operation/restore"
)

// This file finds the guests that "ftctl restore" names in the cluster. Several guests are the members of a joint restore, which
// brings them back to one instant.

// chooseNamed returns the restores of the guests that args or --application name, in that order.
func (r *clusterRestore) chooseNamed(ctx context.Context, args []string) (guests []restoring.Restoration, err error) {
	archived, err := r.findNamed(ctx, args)
	if err != nil {
		return nil, err
	}
	histories := archivedHistories(archived)
	if err := checkDistinct(histories); err != nil {
		return nil, err
	}
	if len(archived) > 1 && !r.makesCopies() {
		for _, found := range archived {
			r.members = append(r.members, found.UUID)
		}
		slices.Sort(r.members)
	}
	if err := r.chooseMembersInstant(histories); err != nil {
		return nil, err
	}
	for _, found := range archived {
		inCluster := r.named
		if r.namesSeveral(args) {
			inCluster = operation.GuestWithUUID(r.initialStatus, found.UUID)
		}
		g, err := r.planRestore(found, inCluster)
		if err != nil {
			return nil, err
		}
		guests = append(guests, g)
	}
	if len(r.members) > 0 {
		r.join(guests)
	}
	return guests, nil
}

// makesCopies reports whether the command creates copies, and leaves the original guests alone.
func (r *restoreRun) makesCopies() bool {
	return r.isolated || r.copyName != "" && !r.fromRecoveryInstance
}

// nameOfCopy returns the name of the guest that is restored next to an original, or on the archive.
func (r *restoreRun) nameOfCopy(original, uuid string) string {
	if r.isolated {
		return definition.RehearsalName(original, uuid)
	}
	return definition.RestoredName(cmp.Or(r.copyName, original))
}

// findNamed returns what the archive has of the guests that args or --application name.
func (r *clusterRestore) findNamed(ctx context.Context, args []string) (named []wire.ArchivedGuest, err error) {
	if r.application != "" {
		return r.findApplication(ctx)
	}
	for _, name := range args {
		inCluster, err := guestOrZero(r.initialStatus, name)
		if err != nil {
			return nil, err
		}
		found, err := findArchived(ctx, r.cl, r.archive, name, inCluster.UUID)
		if err != nil {
			return nil, err
		}
		if found == nil {
			return nil, exit.New(exit.Usage, fmt.Sprintf("the archive %s has no restore point of %q", r.archive, name), "ftctl points lists the guests; for an earlier guest with the same name, use its UUID")
		}
		named = append(named, *found)
	}
	return named, nil
}

func (r *clusterRestore) findApplication(ctx context.Context) ([]wire.ArchivedGuest, error) {
	all, err := r.listArchived(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(g wire.ArchivedGuest) bool { return r.whyGone(g.Deleted, g.Retired) != "" })
	members, err := r.applicationMembers(archivedHistories(all))
	all = slices.DeleteFunc(all, func(g wire.ArchivedGuest) bool { return !slices.Contains(members, g.UUID) })
	slices.SortStableFunc(all, func(a, b wire.ArchivedGuest) int { return text.CompareNatural(a.Name, b.Name) })
	return all, err
}

// listArchived returns every guest of the archive, sorted by UUID.
func (r *clusterRestore) listArchived(ctx context.Context) (all []wire.ArchivedGuest, err error) {
	names, err := r.cl.ArchivedNames(ctx, r.archive)
	if err != nil {
		return nil, err
	}
	for _, uuid := range slices.Sorted(maps.Keys(names)) {
		found, err := r.cl.ArchivedGuest(ctx, r.archive, uuid)
		if err != nil {
			return nil, err
		}
		found.UUID = uuid
		all = append(all, found)
	}
	return all, nil
}

func archivedHistories(all []wire.ArchivedGuest) (histories []restore.History) {
	for _, g := range all {
		histories = append(histories, restore.HistoryFrom(g))
	}
	return histories
}

// chooseMembersInstant chooses the instant of the named guests. It keeps that of their unfinished joint restore if --at is missing,
// because the newest instant holds the very state that the restore was to replace. After the commit, it does so too for the same --at,
// because an age such as 2h means a later instant by now.
func (r *clusterRestore) chooseMembersInstant(histories []restore.History) error {
	var unfinished ft.RestoreProgress
	for i, h := range histories {
		previous := r.previousOfMember(h.Guest.UUID)
		isCommitted := previous.IsBarred() || previous.Shared.WrittenOn != nil
		isRepeated := r.at == "" || r.at == previous.Shared.At && isCommitted
		isBehind := unfinished.Stage == "" || previous.Stage.Before(unfinished.Stage) // Of two restores, the newer one has got less far.
		if previous.Stage != "" && isRepeated && isBehind {
			unfinished = previous
			histories[0], histories[i] = histories[i], histories[0]
		}
	}
	if !r.atTime.IsZero() {
		r.typedTime = r.at
	}
	if unfinished.Stage == "" {
		return r.chooseInstants(histories)
	}
	r.atNumber, r.atTime = unfinished.Source.Point, time.Time{}
	r.typedTime = unfinished.Shared.At
	if !unfinished.AwaitsMembers() && unfinished.Stage != ft.RestoreDone {
		r.Warn("this command continues an unfinished restore; for another instant, use --at")
	}
	return r.chooseInstants(histories)
}

// previousOfMember returns a member's part in an earlier restore of the same guests, or the zero value. A restore on a host that the
// guest has left does not count.
func (r *clusterRestore) previousOfMember(uuid string) ft.RestoreProgress {
	inCluster := operation.GuestWithUUID(r.initialStatus, uuid)
	for _, open := range r.initialStatus.Restores {
		isSameRestore := open.IsJoint() && slices.Equal(open.Members, r.members) && open.Source.Archive == r.archive
		isOnItsHost := open.Host == inCluster.Host || open.New && open.Stage != ft.RestoreDone
		if open.UUID == uuid && isSameRestore && isOnItsHost {
			return open
		}
	}
	return ft.RestoreProgress{}
}

// join makes the guests the members of one restore, which continues an interrupted one with the same restore points.
func (r *clusterRestore) join(guests []restoring.Restoration) {
	var names []string
	var members []*restoring.Restoration
	for i := range guests {
		g := &guests[i]
		names = append(names, g.Request.Guest)
		members = append(members, g)
		g.Request.Joint.Members = r.members
		g.Request.Joint.Shared.At = r.typedTime
		if previous := r.previousOfMember(g.Request.UUID); previous.New && g.Request.New {
			g.Request.Host = previous.Host
		}
	}
	restoring.AdoptJointState(r.initialStatus, members)
	staysOff := r.noStart
	for _, m := range members {
		earlier := m.ProgressIn(r.initialStatus)
		isUnderWay := earlier.IsFinishing() && !earlier.IsStuck()
		if isUnderWay || earlier.Stage == ft.RestoreDone {
			m.Earlier = earlier
			m.Request.New = earlier.New
			staysOff = staysOff || earlier.StaysOff
		}
	}
	for _, m := range members {
		m.RepeatCommand = r.resumeCommandLine(guests[0].Request.Source, names...)
		m.Request.StayOff = staysOff
	}
}

// closeJoint ends a joint restore whose result the operator has seen.
func (r *clusterRestore) closeJoint(ctx context.Context) {
	r.run.Log = operation.Lines(func(line string) { r.Warn("%s", line) })
	for _, progress := range r.answer.Restores {
		if progress.IsJoint() {
			restoring.CloseFinished(ctx, r.cl, r.run, progress)
		}
	}
}

// isCancelled reports whether --cancel applies to an open restore. The members of a joint restore are cancelled together.
func (r *clusterRestore) isCancelled(open ft.RestoreProgress, args []string) bool {
	if r.all {
		return true
	}
	for _, name := range args { // A member that has moved may have no record.
		if g, _ := guestOrZero(r.initialStatus, name); slices.Contains(open.Members, g.UUID) {
			return true
		}
	}
	return slices.ContainsFunc(r.initialStatus.Restores, func(named ft.RestoreProgress) bool {
		isNamed := slices.Contains(args, named.Guest) || slices.Contains(args, named.UUID)
		isTogether := named.IsJoint() && slices.Equal(named.Members, open.Members)
		return isNamed && (named.UUID == open.UUID || isTogether)
	})
}
