package replicas

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// This file finds out for a preview whether new replicas would fit, and how much they would copy. In all of its functions, p is nil for a
// guest without protection, and count is 0 unless the request gives a number.

// Wanted returns how many replicas a guest is to have.
func Wanted(s *overview.Status, p *overview.PairStatus, kind ft.Mechanism, count int) int {
	switch {
	case !kind.Has(ft.DiskReplica):
		return 1
	case p != nil:
		return cmp.Or(count, summary.SetOf(p).Wanted)
	}
	return cmp.Or(count, s.DefaultReplicas, 1)
}

// Missing returns how many replicas must be created for a mirrored guest.
func Missing(s *overview.Status, p *overview.PairStatus, count int) int {
	wanted := Wanted(s, p, ft.MechanismMirror, count)
	if p == nil {
		return wanted
	}
	return wanted - len(p.Secondaries)
}

// Preview returns the images of the replicas that a mirrored guest would get, and a shortfall if some of them do not fit.
func Preview(ctx context.Context, l Leader, s *overview.Status, p *overview.PairStatus, request wire.ProtectRequest, count int) ([]ft.ReplicaImage, *wire.ReplicaShortfall) {
	request.Check = true
	request.PreviewReplicas = Wanted(s, p, ft.MechanismMirror, count)
	request.Start = ft.StartSpec{}
	response, _ := l.Protect(ctx, request) // The result is only informative.
	// The replacement of a lost replica may use the reserve, which the preview does not allow for.
	if p != nil && count == 0 {
		return response.Images, nil
	}
	return response.Images, response.Shortfall
}

// Shortfall returns why a guest would not get its second or third replica, or nil. It sends no request for a guest that needs no such
// replica.
func Shortfall(ctx context.Context, l Leader, s *overview.Status, p *overview.PairStatus, request wire.ProtectRequest, count int) *wire.ReplicaShortfall {
	if Wanted(s, p, request.Kind, count) < 2 || Missing(s, p, count) < 1 {
		return nil
	}
	_, shortfall := Preview(ctx, l, s, p, request, count)
	return shortfall
}

// DescribeShortfall returns the message for a guest that would get fewer replicas than requested.
func DescribeShortfall(guest string, shortfall *wire.ReplicaShortfall) string {
	return fmt.Sprintf("%s can have only %s, because %s", guest, phrase.Count(shortfall.Replicas, "replica"), shortfall.Why)
}

// TooFewHosts returns a note about a guest that is to have more replicas than the cluster has hosts for. It returns an empty string
// if there are enough hosts. The leader accepts such a request, because more hosts may join.
func TooFewHosts(s overview.Status, count int) string {
	hosts := len(slices.DeleteFunc(operation.HostsOf(s), func(h ft.Host) bool { return h.Witness }))
	if count < hosts || count == 0 {
		return ""
	}
	return fmt.Sprintf("it cannot get %s with only %s for guests, because each replica needs a host of its own", phrase.Count(count, "replica"), phrase.Count(hosts, "host"))
}

// NoteShrinking tells the operator what happens to the snapshots and checkpoints in a guest's replicas if their number is reduced.
func NoteShrinking(log operation.Log, p *overview.PairStatus) {
	if p == nil || p.Protection == nil {
		return
	}
	for _, h := range summary.SetOf(p).Hosts() {
		notes.Removed(log, p.Called(), h, p.Protection.SnapshotsElsewhere[h], fmt.Sprintf("if its replica on %s is deleted, ", h))
	}
}

// Surplus returns the hosts of the replicas that the leader would delete now for a request, or nil if the leader does not respond.
func Surplus(ctx context.Context, l operation.Snapshots, p *overview.PairStatus, spec ft.ReplicaSpec) []ft.HostID {
	s, _ := l.Snapshot(ctx)
	return planner.SurplusReplicaHosts(s, p.Protection, spec)
}

// CopiesOfPair returns the work of creating n replicas or secondaries for a pair. It returns nil if the pair is nil.
func CopiesOfPair(pair *ft.Pair, n int) []ft.Work {
	if pair == nil {
		return nil
	}
	return slices.Repeat([]ft.Work{{Guest: pair.Called(), Kind: ft.WorkReplica, CopyMiB: pair.MoveMiB()}}, max(n, 0))
}

// CopiesOfGuest returns the work of creating n replicas or secondaries for a guest that a survey has found.
func CopiesOfGuest(g *wire.Protectable, n int) []ft.Work {
	return slices.Repeat([]ft.Work{{Guest: g.Guest, Kind: ft.WorkReplica, CopyMiB: SyncMiB(g)}}, max(n, 0))
}

// SyncMiB returns the amount of data that the initial sync of a guest sends.
func SyncMiB(g *wire.Protectable) int64 {
	if g.Kind.Has(ft.DiskReplica) {
		return 1024 * g.DiskGiB
	}
	return g.MemoryMiB + 1024*g.DiskGiB
}
