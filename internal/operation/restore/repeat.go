package restore

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file lets a joint restore continue an earlier attempt. A member that has been started may have new writes, so it must not be
// rolled back again. Its own record can be missing, because it has moved or its host is lost, so every member's record has the
// ft.JointState of the whole restore.

// AdoptJointState gives the requests of a joint restore what the hosts have recorded about an unfinished earlier attempt.
func AdoptJointState(s overview.Status, members []*Restoration) {
	earlier := writtenAttempt(s, members)
	for _, m := range members {
		// A barred member keeps its undo point even if it is now restored to another instant.
		open := m.reportedIn(s)
		if earlier.UndoPoints == nil && open.IsBarred() && slices.Equal(open.Members, m.Request.Joint.Members) {
			earlier.UndoPoints = open.Shared.UndoPoints
		}
	}
	for _, m := range members {
		if earlier.WrittenOn != nil {
			m.Request.Joint.Shared.WrittenOn = earlier.WrittenOn
		}
		if earlier.UndoPoints != nil {
			m.Request.Joint.Shared.UndoPoints = earlier.UndoPoints
		}
	}
}

// writtenAttempt returns the state of an attempt at the same restore that has written all members. It returns the zero value if there
// is none, or if a later restore has superseded it.
func writtenAttempt(s overview.Status, members []*Restoration) (written ft.JointState) {
	for _, m := range members {
		switch open := m.reportedIn(s); {
		case m.isReportedAs(open) && open.Shared.WrittenOn != nil:
			written = open.Shared
		case m.isReportedAs(open), ft.RestoreReady.Before(open.Stage), open.IsBarred():
			return ft.JointState{}
		}
	}
	return written
}

// ProgressIn returns how far a member of a joint restore has got in any attempt, or the zero value if it must begin or that is unknown.
func (one Restoration) ProgressIn(s overview.Status) ft.RestoreProgress {
	open := one.reportedIn(s)
	isOwn := one.isReportedAs(open)
	switch {
	case isOwn && open.Stage != ft.RestoreDone:
		return open
	case !one.hasWrittenData(s), open.IsBarred():
		return ft.RestoreProgress{}
	case isOwn:
		return open
	}
	g := one.guestIn(s)
	isReported := g.State == overview.ServiceRunning || g.State == overview.ServiceOff && isAlive(s, g.Host)
	if !isReported { // Its host may have a record that bars it.
		return ft.RestoreProgress{}
	}
	if one.mayHaveLeftData(s, g) {
		return ft.RestoreProgress{}
	}
	return one.doneOn(g.Host)
}

// doneOn returns the progress of a finished restore of which no host has a record.
func (one Restoration) doneOn(host ft.HostID) ft.RestoreProgress {
	done := ft.RestoreProgress{Guest: one.Request.Guest, UUID: one.Request.UUID, Host: host, Source: one.Request.Source, Stage: ft.RestoreDone}
	done.Members = one.Request.Joint.Members
	return done
}

// hasWrittenData reports whether all members of a joint restore have been written, and this one has not lost those data since.
func (one Restoration) hasWrittenData(s overview.Status) bool {
	written := ft.RestoreProgress{Host: ofMember(one, one.Request.Joint.Shared.WrittenOn)}
	if written.Host == "" {
		return false
	}
	if open := one.reportedIn(s); one.isReportedAs(open) && open.Stage == ft.RestoreDone { // The other hosts may have missed that.
		written = open
	}
	g := one.guestIn(s)
	if g.UUID == "" || g.Lost != nil {
		return false
	}
	cameWithOtherData := g.FailedOver != nil && (g.FailedOver.Outdated || g.FailedOver.Restored)
	return g.Host == written.Host || !cameWithOtherData
}

// mayHaveLeftData reports whether nothing shows how a member has left the lost host on which it was written. The status has only a
// guest's last move, and an earlier one may have been a failover to an outdated replica.
func (one Restoration) mayHaveLeftData(s overview.Status, g overview.GuestStatus) bool {
	writtenOn := ofMember(one, one.Request.Joint.Shared.WrittenOn)
	if g.Host == writtenOn || isAlive(s, writtenOn) {
		return false
	}
	return g.FailedOver == nil || g.FailedOver.From != writtenOn
}

// LeftRestoredData reports whether a guest has left the host of a finished restore in a failover to an outdated replica. That
// replica may have the data from before the restore, so a repeated command must restore the guest again.
func LeftRestoredData(guest overview.GuestStatus, finished ft.RestoreProgress) bool {
	failover := guest.FailedOver
	if failover == nil || !failover.Outdated || failover.Restored {
		return false
	}
	return failover.From == finished.Host && guest.Host != finished.Host
}

func isAlive(s overview.Status, name ft.HostID) bool {
	host := s.HostsByName()[name]
	return host != nil && host.State == ft.StateAlive
}

// ofMember returns a member's element of a list in ft.JointState, or the zero value.
func ofMember[T any](one Restoration, list []T) (element T) {
	if i := slices.Index(one.Request.Joint.Members, one.Request.UUID); i >= 0 && i < len(list) {
		return list[i]
	}
	return element
}

// listOfMembers returns a list for ft.JointState.
func listOfMembers[T any](members []*member, of func(*member) T) []T {
	list := make([]T, len(members))
	for _, m := range members {
		list[slices.Index(m.Request.Joint.Members, m.Request.UUID)] = of(m)
	}
	return list
}
