// Package gate is the only path through which an agent starts a protected guest, or lets it begin to serve.
//
// After a failover, several hosts have a copy of the guest, and only the current one may run. The gate therefore requires two
// things: a Permit, which is the consent of the ledger (the cluster state), and the agreement of the local copy state, which is
// this host's own durable record of its copy. See DESIGN.md.
package gate

import (
	"context"
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/host/consent"
	"ftagent/internal/host/copystate"
)

// Starter starts the processes of guests. Only the gate may call it.
type Starter interface {
	Start(ctx context.Context, uuid string) error
	// StartPaused starts a guest whose processors must not run yet. Like Start, it restores saved memory.
	StartPaused(ctx context.Context, uuid string) error
}

// Booter is the part of libvirt that starts a guest paused, without restoring saved memory.
type Booter interface {
	StartWaiting(ctx context.Context, uuid string, disks ...string) error
}

// Gate lets a copy of a guest start or run only if it has a Permit and the local copy state agrees. Each method must be given
// the guest with its current metadata.
type Gate struct {
	Host       ft.HostID
	CopyStates *copystate.Store
	Images     Images           // nil if nothing watches the images
	Consent    *consent.Service // nil if the hypervisor has no hooks
	Notes      *consent.Notes   // nil if nothing can fail a guest over
}

// Start starts a guest, which runs at once.
func (gate Gate) Start(ctx context.Context, libvirt Starter, g ft.Guest, p Permit) error {
	if err := gate.check(ctx, g, p, stepStart); err != nil {
		return err
	}
	return gate.launch(ctx, g, func() {}, libvirt.Start)
}

// StartPaused starts the process of a guest paused. The guest begins to serve with a later call of Run.
func (gate Gate) StartPaused(ctx context.Context, libvirt Starter, g ft.Guest, p Permit) error {
	if err := gate.check(ctx, g, p, stepStartPaused); err != nil {
		return err
	}
	return gate.launchPaused(ctx, g, p, libvirt.StartPaused)
}

// BootPaused starts a guest paused for a takeover. Unlike StartPaused it does not restore memory that was saved on this host,
// because that would not match the images.
func (gate Gate) BootPaused(ctx context.Context, libvirt Booter, g ft.Guest, p Permit) error {
	if err := gate.check(ctx, g, p, stepStartPaused); err != nil {
		return err
	}
	return gate.launchPaused(ctx, g, p, func(ctx context.Context, uuid string) error { return libvirt.StartWaiting(ctx, uuid) })
}

// Run checks that a guest which already has a process may serve, and then calls serve to resume it.
func (gate Gate) Run(ctx context.Context, g ft.Guest, p Permit, serve func(context.Context) error) error {
	if err := gate.check(ctx, g, p, stepRun); err != nil {
		return err
	}
	return serve(ctx)
}

// CheckImages returns an error if the local copy state forbids starting a guest from its images on this host. Callers check
// this before they have replicas marked as outdated, so that a start that cannot succeed costs no replica.
func (gate Gate) CheckImages(g ft.Guest) error {
	// Sole is the generation of the replica that has the only current data since a disk failed here, or 0.
	if sole := gate.CopyStates.Of(g.UUID).Sole; sole > 0 && sole == generationOf(g) {
		return gate.refuse(g, "its images have been stale since a disk failed")
	}
	return gate.checkNotBarred(g)
}

// check returns an error unless both the permit and the local copy state allow the step s.
func (gate Gate) check(ctx context.Context, g ft.Guest, p Permit, s step) error {
	if err := gate.checkPermit(ctx, g, p, s); err != nil {
		return err
	}
	switch {
	case p.kind == permitTakeover:
		if gate.CopyStates.Of(g.UUID).Takeover == (copystate.Takeover{Generation: generationOf(g), Stage: copystate.StageWithdrawn}) {
			return gate.refuse(g, "that host has withdrawn from the guest's failover")
		}
	case s != stepRun: // a running process whose disk has failed continues from its replica, so it is exempt
		return gate.CheckImages(g)
	}
	return gate.checkNotBarred(g)
}

// checkNotBarred returns an error if a rollback is rewriting the guest's images, or if the copy is retired because another host
// has taken the guest over.
func (gate Gate) checkNotBarred(g ft.Guest) error {
	if gate.CopyStates.IsBeingRewritten(g.UUID) {
		return gate.refuse(g, "a rollback has not finished writing its disks")
	}
	if gate.CopyStates.Of(g.UUID).Bars(g.Pair) {
		return gate.refuse(g, "another host has taken it over")
	}
	return nil
}

func (gate Gate) refuse(g ft.Guest, why string) error {
	return &ft.Fault{
		Code: ft.FaultRefused,
		Text: fmt.Sprintf("%s may not run on %s, because %s", g.Name, gate.Host, why),
		Hint: text.Command("ftctl status", g.Name),
	}
}

// generationOf returns the number of the guest's replica from its metadata, or 0 if the guest has never had a replica.
func generationOf(g ft.Guest) int {
	if g.Pair == nil || g.Pair.Replication == nil {
		return 0
	}
	return g.Pair.Replication.Generation
}
