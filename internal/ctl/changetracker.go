package ctl

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/changes"
)

// changeTracker records whether a command's requests have changed something, in the cluster or on the agent's own host.
//
// Unlike an operation, a command sends the settings of a pair or a group without comparing them. The leader does not report whether they
// differed, so the tracker reads the state before the request.
type changeTracker struct {
	changes.Tracker
	agentRequests
}

func (t changeTracker) Standalone(ctx context.Context, r wire.StandaloneRequest) (wire.StandaloneView, error) {
	answer, err := t.agentRequests.Standalone(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

func (t changeTracker) FreeCopy(ctx context.Context, r wire.FreeRequest) (wire.RetiredCopy, error) {
	answer, err := t.agentRequests.FreeCopy(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// Suspend suspends or resumes the mirroring of a guest. The request is a change unless the mirroring was active before it, and
// still is.
func (t changeTracker) Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error) {
	before := t.pairBefore(ctx, r.Pair)
	wasSuspended := before == nil || before.Suspended()
	answer, err := t.Cluster.Suspend(ctx, r)
	return answer, t.CountChange(ctx, wasSuspended || !answer.Until.IsZero(), err)
}

func (t changeTracker) SetPair(ctx context.Context, set wire.PairSet) error {
	status := t.pairBefore(ctx, set.Name)
	isUnchanged := status != nil && reflect.DeepEqual(status.Migration, set.Migration) &&
		slices.ContainsFunc(t.snapshotBefore(ctx).Pairs, func(p ft.Pair) bool { return pairHasSettings(p, set) })
	return t.CountChange(ctx, !isUnchanged, t.Cluster.SetPair(ctx, set))
}

func (t changeTracker) SetGroup(ctx context.Context, set ft.GroupSet) error {
	isUnchanged := slices.ContainsFunc(t.snapshotBefore(ctx).Groups, func(g ft.Group) bool { return groupHasSettings(g, set) })
	return t.CountChange(ctx, !isUnchanged, t.Cluster.SetGroup(ctx, set))
}

// pairBefore returns the status of a pair before a request is sent. It returns nil in a dry run, if the pair does not exist, or if
// the status cannot be read.
func (t changeTracker) pairBefore(ctx context.Context, name string) *overview.PairStatus {
	if api.IsDryRun(ctx) {
		return nil
	}
	s, err := t.Status(ctx)
	if err != nil {
		return nil
	}
	p, _ := operation.Lookup(s, name) // The request itself reports a wrong name.
	return p
}

// snapshotBefore returns the cluster's snapshot before a request is sent. The snapshot is empty in a dry run, or if it cannot be
// read.
func (t changeTracker) snapshotBefore(ctx context.Context) (s ft.Snapshot) {
	if !api.IsDryRun(ctx) {
		s, _ = t.Snapshot(ctx) // After an error, the request counts as a change.
	}
	return s
}

// pairHasSettings reports whether a pair already has the settings in set, not counting its migration options.
func pairHasSettings(p ft.Pair, set wire.PairSet) bool {
	isInstance := func(current *ft.Instance, want ft.Instance) bool {
		return current != nil && current.Host == want.Host && current.Domain == want.Domain
	}
	sameInstances := p.Name == set.Name && isInstance(p.Primary, set.Primary) && isInstance(p.FirstSecondary(), set.Secondary)
	sameSeparation := p.Separation == set.Separation && slices.Equal(p.SeparateBy, set.SeparateBy)
	sameOptions := p.Mechanism == set.Mechanism && p.Pinned == set.Pinned
	return sameInstances && sameSeparation && sameOptions
}

// groupHasSettings reports whether a group already has the members and settings in set.
func groupHasSettings(g ft.Group, set ft.GroupSet) bool {
	keep := cmp.Or(set.Keep, ft.DefaultKeep(len(set.Members)))
	sameSettings := g.Name == set.Name && g.Keep == keep && slices.Equal(g.SeparateBy, set.SeparateBy)
	if !sameSettings || len(g.Members) != len(set.Members) {
		return false
	}
	for _, m := range g.Members {
		isMember := func(name string) bool { return name == m.Domain || name == string(m.Host)+"/"+m.Domain }
		if !slices.ContainsFunc(set.Members, isMember) || m.Pinned != slices.ContainsFunc(set.Pinned, isMember) {
			return false
		}
	}
	return true
}
