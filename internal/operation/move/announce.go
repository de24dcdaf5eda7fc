package move

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/planner"
)

// This file has what a preview says about moves.

// announce tells the operator what will happen to a guest along its route.
func (g *Switch) announce(ctx context.Context, l Failovers, s *operation.State, log operation.Log, route planner.Route) error {
	p := *operation.PairOf(s.Status, route.Pair)
	if g.ToReplicas {
		return g.announceSwitchover(ctx, l, log, operation.WithDestination(p, route.To), s.IsDryRun || !s.IsConfirmed, s.IsDryRun)
	}
	notes.KeptCopies(log, s.Status, route.Pair, route.To)
	if route.To == route.From {
		verb := "runs"
		if p.Off != nil {
			verb = "is"
		}
		log.Say("%s %s on %s already", route.Guest, verb, route.To)
		return nil
	}
	// The replica on the destination takes the place of the first secondary.
	kept := p.Secondaries[min(1, len(p.Secondaries)):]
	p.Secondaries = append([]overview.InstanceStatus{{Instance: ft.Instance{Host: route.To}}}, kept...)
	// Announce it as in a dry run, because a refusal would otherwise only show after the whole copy.
	if err := g.announceSwitchover(ctx, l, log, p, true, true); err != nil || route.Leaves == "" {
		return err
	}
	if route.Via != "" {
		log.Note(route.Guest, fmt.Sprintf("it moves via %s, so that its replica stays in another fault domain", route.Via))
		notes.Emptying(log, p, []ft.HostID{route.From})
	}
	if !operation.SharesDisks(p) {
		log.Note(route.Guest, fmt.Sprintf("up to %d GiB are copied to %s, and its images on %s are deleted afterwards", route.CopyGiB, route.To, route.Leaves))
	}
	notes.Removal(log, p, ft.Move{From: route.Leaves, To: route.To})
	return nil
}

// announceSwitchover tells the operator what a guest leaves behind and, if say is set, where it moves. For a dry run, it reports the
// refusals and delays that otherwise only the real switchover would find.
func (g *Switch) announceSwitchover(ctx context.Context, l Failovers, log operation.Log, p overview.PairStatus, say, dryRun bool) error {
	if err := g.mover.CheckSnapshots(ctx, l, p); err != nil {
		return err
	}
	// The guest is shut off, and Off is its instance.
	if p.Off != nil {
		p.Primary = p.Off
		notes.Leaving(log, p)
		return AnnounceOff(ctx, l, log, p, say)
	}
	if err := checkDestinationAllowed(p); err != nil {
		return err
	}
	v := viewOf(ctx, l, p)
	// Only a dry run checks for a paused guest. In a real switchover the guest's host refuses, because it learns of virsh suspend
	// sooner than the leader.
	checkPause := dryRun && !operation.SharesDisks(p)
	if last := v.Record.LastKnown; checkPause && last.Stopped == ft.StopPaused && last.Host == p.Primary.Host {
		why := fmt.Sprintf("%s is paused on %s, and a switchover would unpause it", p.Called(), p.Primary.Host)
		return &ft.Fault{Code: ft.FaultRefused, Text: why, Hint: "resume it there first, with virsh resume", ReasonCodes: []string{reasons.StoppedOnPurpose.Code}}
	}
	if say {
		meanwhile := ""
		if operation.SharesDisks(p) {
			meanwhile = "; it is unprotected during the move"
		}
		log.Say("%s moves from %s to %s without stopping%s", p.Called(), p.Primary.Host, p.FirstSecondary().Host, meanwhile)
	}
	p.Protection = cmp.Or(v.Protection, p.Protection)
	notes.Leaving(log, p)
	if dryRun && v.Job != "" {
		log.Note(p.Called(), "the switch would wait for "+v.Job+" to finish")
	}
	return nil
}

// AnnounceOff says where a guest moves that is shut off, if say is set. It returns an error if the guest has saved memory on its host.
func AnnounceOff(ctx context.Context, l Failovers, log operation.Log, p overview.PairStatus, say bool) error {
	if viewOf(ctx, l, p).Record.LastKnown.Stopped == ft.StopSaved {
		return ft.KeepsSavedMemory(p.Called(), p.Off.Host)
	}
	if say {
		log.Say("%s moves from %s to %s, and stays off; its disks are compared first", p.Called(), p.Off.Host, p.FirstSecondary().Host)
	}
	return nil
}
