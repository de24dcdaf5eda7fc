package mirror

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// libvirt hangs if it starts or ends a process while the file server of one of its media does not answer. That would delay a
// failover, and stall the other guests on the host. So a waiting replica's process has no such medium: it is ejected from the
// process, and stays in the replica's definition. A switchover then restarts the process with it (see needsRestart).

// mediaToEject returns the media on file servers that a replica's process has open, and that can be ejected now. It returns none
// after an error, and for a process that is receiving a guest or is kept ready for one (see expectGuest).
func (r *Replicas) mediaToEject(ctx context.Context, uuid string) (media []ft.Medium) {
	hv := r.Hypervisor
	loaded, _ := protect.MediaIn(ctx, hv, uuid, hv.RunningXML)
	for _, m := range hv.OnFileServers(ctx, loaded) {
		if hv.CheckMedium(ctx, m.Path) == nil {
			media = append(media, m)
		}
	}
	if len(media) == 0 || r.nextUse(ctx, uuid) == ft.UseReceive {
		return nil
	}
	_, st, _, err := r.Inspect(ctx, uuid)
	isUnused := processOf(st) == processWaiting || st.Run == qmp.RunPostMigrate
	if err != nil || !isUnused {
		return nil
	}
	return media
}

// ejectRemoteMedia ejects the media on file servers from a replica's process. The readiness check notices any that remain, and has
// the guest's host request another update. The caller has exclusive access to the replica, and knows that no switchover is about to
// send the guest's memory to this process.
func (r *Replicas) ejectRemoteMedia(ctx context.Context, uuid string) {
	hv := r.Hypervisor
	for _, m := range r.mediaToEject(ctx, uuid) {
		// Until the next readiness check, the status would otherwise say that the drive is empty after a move.
		if defined, err := protect.MediaIn(ctx, hv, uuid, hv.DomainXML); err == nil {
			r.recordLoaded(uuid, defined)
		}
		if err := hv.Eject(ctx, uuid, m.Target); err != nil {
			r.Log.Warn().Err(err).Str("uuid", uuid).Str("drive", m.Target).Msg("a medium on a file server could not be ejected from the replica's process")
		}
	}
}

// checkMedia returns an error if the file server of one of the media does not answer.
func (r *Replicas) checkMedia(ctx context.Context, media []ft.Medium) error {
	for _, m := range r.Hypervisor.OnFileServers(ctx, media) {
		if err := r.Hypervisor.CheckMedium(ctx, m.Path); err != nil {
			return err
		}
	}
	return nil
}

// checkMediaForFailover returns an error if libvirt would wait for a file server when it ends the replica's process or starts the
// guest. A definition that cannot be read is no reason to leave the guest down.
func (r *Replicas) checkMediaForFailover(ctx context.Context, g ft.Guest) error {
	hv := r.Hypervisor
	doc, _ := hv.DomainXML(ctx, g.UUID)
	if def, err := hv.ReadSpec(doc); err == nil {
		if original, err := def.OriginalDefinition(g.Pair.AsPrimary()); err == nil { // Otherwise doc is already the guest's own definition.
			doc = original.Definition
		}
	}
	media, _ := hv.Media(doc)
	if g.State.Active() {
		loaded, _ := protect.MediaIn(ctx, hv, g.UUID, hv.RunningXML)
		media = append(media, loaded...)
	}
	return r.checkMedia(ctx, media)
}

// refuseIfStalled turns an error about a medium's file server into a refusal, which other hosts can recognize.
func refuseIfStalled(err error) error {
	if stalled, found := errors.AsType[*qmp.StalledMediumError](err); found {
		return protect.Refuse(ft.RefusedStalled, "%v", stalled)
	}
	return err
}

// isStalled reports whether an update has failed because a medium's file server does not answer this host or the replica's.
func isStalled(err error) bool { return hasCode(refuseIfStalled(err), ft.RefusedStalled) }

// refuseSwitchIfStalled ends a switchover that has failed because of a medium's file server, provided that the guest cannot have
// left: its instance here is still the primary, and QEMU has neither sent its memory nor is sending it.
func (d *Driver) refuseSwitchIfStalled(ctx context.Context, uuid string, cause error) error {
	if !errors.As(cause, new(*qmp.StalledMediumError)) {
		return cause
	}
	g, st, _, err := d.Replicas.Inspect(ctx, uuid)
	isHere := (st.Running || st.Run == qmp.RunPaused) && !qmp.Sending(st.Migrate)
	if err != nil || !isRelayedPrimary(g.Pair) || !isHere {
		return cause
	}
	return refuseIfStalled(cause)
}
