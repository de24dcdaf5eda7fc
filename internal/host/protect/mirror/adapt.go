package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// While a replica waits, its QEMU process runs without the parts of the definition that other guests on the host may need, such
// as the fixed port of the guest's console. The process is restarted with these parts when the guest is about to move into it.
//
// A waiting process can end up holding such parts: the guest has just left it, a switchover did not complete, or it has been
// running since before an upgrade. It is then restarted without them (see renewal.go).

// startProcess starts a replica's QEMU process, configured for the given use. If the process cannot start with everything that
// an arriving guest needs, it is started as a plain waiting replica instead, so that the guest stays protected.
func (r *Replicas) startProcess(ctx context.Context, g ft.Guest, use ft.Use) error {
	r.forgetResting(g.UUID)
	err := r.StartSecondary(ctx, g.UUID, use)
	if err == nil || use == ft.UseWait || protect.Unanswered(err) {
		return err
	}
	r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the replica's process could not be started with all the resources that the guest needs")
	return r.StartSecondary(ctx, g.UUID, ft.UseWait)
}

// checkCanReceive refuses a switchover into a process that was started without some parts of the guest's definition.
func (r *Replicas) checkCanReceive(ctx context.Context, g ft.Guest) error {
	why, err := r.Hypervisor.RestartReason(ctx, g.UUID, ft.UseReceive)
	if err != nil || why == "" {
		return err
	}
	return protect.Refuse(ft.RefusedHostDevice, "%s cannot move to %s, where QEMU can start as a replica but not as the guest (%s); see the ftagent log on that host", g.Name, r.Host, why)
}

// missingPart names a part of the guest's definition that this host can neither provide nor substitute, or returns an empty
// string. It also updates lastCheck with the parts that would be substituted, whether the process uses so much memory that its
// restart would be slow, and whether it is due for a restart or an eject.
func (r *Replicas) missingPart(ctx context.Context, g ft.Guest, def protect.Definition) (string, error) {
	original, err := def.OriginalDefinition(g.Pair.AsPrimary())
	if err != nil {
		return "", err
	}
	adaptation, err := r.Hypervisor.Adapted(ctx, g.UUID, original.Definition)
	if err != nil {
		return "", err
	}
	r.recordIfHeavy(ctx, g)
	holds := r.isRenewalDue(ctx, g) || g.State.Active() && len(r.mediaToEject(ctx, g.UUID)) > 0
	memoryOf(r.Workers, g.UUID).lastCheck.Change(func(c *lastCheck) {
		c.adapted = adaptation.Notes
		c.needsRenewal = holds
	})
	return adaptation.Lacks, nil
}
