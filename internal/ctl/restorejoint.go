package ctl

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/restore"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file finds the guests that "ftctl restore" names in the cluster. Several guests are the members of a joint restore, which
// brings them back to one instant.

// chooseNamed returns the restores of the guests that args or --application name, in that order.
func (r *clusterRestore) chooseNamed(ctx context.Context, args []string) (guests []guestRestore, err error) {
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

// chooseMembersInstant chooses the instant of the named guests. Without --at, it keeps that of their unfinished joint restore, because
// the newest instant holds the very state that the restore was to replace.
func (r *clusterRestore) chooseMembersInstant(histories []restore.History) error {
	for i, h := range histories {
		previous := r.previousOfMember(h.Guest.UUID)
		if r.at != "" || previous.Stage == "" {
			continue
		}
		histories[0], histories[i] = histories[i], histories[0]
		r.atNumber = previous.Source.Point
		if !previous.AwaitsMembers() && previous.Stage != ft.RestoreDone {
			r.Warn("this command continues an unfinished restore; for another instant, use --at")
		}
		break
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
//
// A member that has already been started keeps its data only if all others are written too. Otherwise it is rolled back again.
func (r *clusterRestore) join(guests []guestRestore) {
	var names []string
	written, done := 0, 0
	for i := range guests {
		g := &guests[i]
		names = append(names, g.Request.Guest)
		g.Request.Joint.Members = r.members
		previous := r.previousOfMember(g.Request.UUID)
		isUnderWay := previous.IsFinishing() && !previous.IsStuck()
		if previous.Source != g.Request.Source || !isUnderWay && previous.Stage != ft.RestoreDone {
			continue
		}
		g.Earlier = previous
		if ft.RestoreCommitting.Before(previous.Stage) {
			written++
		}
		if previous.Stage == ft.RestoreDone {
			done++
		}
	}
	beginsAgain := written < len(guests) || done == len(guests) && r.at != ""
	staysOff := slices.ContainsFunc(guests, func(g guestRestore) bool { return g.Earlier.StaysOff && (g.Earlier.IsFinishing() || !beginsAgain) })
	for i := range guests {
		g := &guests[i]
		g.RepeatCommand = r.resumeCommandLine(guests[0].Request.Source, names...)
		g.Request.StayOff = r.noStart || staysOff
		if g.Earlier.Stage == ft.RestoreDone && beginsAgain {
			g.Earlier = ft.RestoreProgress{}
		}
		if g.continuesEarlier() {
			g.Request.New = g.Earlier.New
			g.Request.Host = g.Earlier.Host
		}
	}
}

// isCancelled reports whether --cancel applies to an open restore. The members of a joint restore are cancelled together.
func (r *clusterRestore) isCancelled(open ft.RestoreProgress, args []string) bool {
	if r.all {
		return true
	}
	return slices.ContainsFunc(r.initialStatus.Restores, func(named ft.RestoreProgress) bool {
		isNamed := slices.Contains(args, named.Guest) || slices.Contains(args, named.UUID)
		isTogether := named.IsJoint() && slices.Equal(named.Members, open.Members)
		return isNamed && (named.UUID == open.UUID || isTogether)
	})
}

// dataOfBarred says which data a member of an unfinished joint restore has.
func dataOfBarred(open ft.RestoreProgress) string {
	switch {
	case open.Stage == ft.RestoreWriting:
		return "the restored data"
	case open.Stage == ft.RestoreCommitting:
		return "the data that it had before this restore"
	}
	return "either its old data or the restored data"
}
