package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
)

// A replica is a libvirt domain whose definition follows its guest's, and also stores the guest's original definition for a
// failover. This file applies changes of a guest's definition to its replica on this host. update.go is the guest host's side.

// update applies the changes in a guest's definition to a replica that is in sync, and makes sure that the replica exports its
// images. It restarts the process if the devices have changed or the process is due for a restart.
func (r *Replicas) update(ctx context.Context, req wire.CreateSecondary, def protect.Definition, g ft.Guest) (wire.Endpoint, error) {
	if err := r.finishSwitchover(ctx, g); err != nil {
		return wire.Endpoint{}, err
	}
	if err := r.outdateIfUntrusted(ctx, g); err != nil {
		return wire.Endpoint{}, err
	}
	change, err := r.compareDefinitions(ctx, &req, def, g)
	if change.doc != "" { // The guest may boot with another size.
		defer r.Workers.Hurry(g.UUID, readinessRoutine)
	}
	if err == nil && change.otherDevices {
		return r.changeDevices(ctx, req, g, change)
	}
	if err == nil && change.doc != "" {
		err = r.redefine(ctx, g, change)
	}
	if err != nil {
		return wire.Endpoint{}, err
	}
	if g.State.Active() && !r.isRenewalDue(ctx, g) {
		endpoint, err := r.open(ctx, g.UUID, req, *g.Pair.Replication, newImages())
		if err == nil {
			return endpoint, nil
		}
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the replica cannot export its images: restarting its process")
	}
	return r.restart(ctx, g, clientOf(req))
}

// redefinition describes a change to a replica's definition.
type redefinition struct {
	old, def     protect.Definition
	oldDoc, doc  string // These are the old and the new XML. doc is empty if nothing changes.
	metadata     ft.Replication
	otherDevices bool // otherDevices means that the replica's process must be restarted.
}

// compareDefinitions works out how a replica's definition must change to match its guest's. It may adjust req.
func (r *Replicas) compareDefinitions(ctx context.Context, req *wire.CreateSecondary, def protect.Definition, g ft.Guest) (change redefinition, err error) {
	hv := r.Hypervisor
	current := *g.Pair.Replication
	desired := req.Metadata.Replication
	if change.oldDoc, err = hv.DomainXML(ctx, g.UUID); err != nil {
		return change, err
	}
	if change.old, err = hv.ReadSpec(change.oldDoc); err != nil {
		return change, err
	}
	stored, err := change.old.OriginalDefinition(g.Pair.AsPrimary())
	oldMedia, oldMediaErr := hv.Media(change.oldDoc)
	media, mediaErr := hv.Media(req.Definition)
	if err = errors.Join(err, oldMediaErr, mediaErr); err != nil {
		return change, err
	}
	original := *req.Original
	diskCount := len(def.Guest().Disks)
	if len(desired.DiskOrder) > diskCount { // A disk was detached, but the request does not drop it yet.
		req.Sizes = nil
		desired.Machine = current.Machine
		desired.Exports = current.Exports
		def = change.old
	} else if desired.Copied() < diskCount { // Keep the stored definition, or a failover would start the guest with a disk that is not in sync.
		original = stored
	}
	if len(desired.DiskOrder) <= diskCount && len(desired.DiskOrder) > 0 && !slices.EqualFunc(desired.DiskOrder, def.Guest().Disks, func(name string, spec ft.DiskSpec) bool { return name == spec.Target }) {
		return change, errors.New("the guest's disks changed while its definition was being read")
	}
	change.def = def
	otherMachine := desired.Machine != "" && current.Machine != desired.Machine
	change.otherDevices = otherMachine || len(except(current.DiskOrder, req.Drop)) < len(current.DiskOrder)
	sameDisks := current.Copied() == desired.Copied() && sameImages(change.old, def) && slices.Equal(oldMedia, media)
	if !change.otherDevices && sameDisks && stored == *req.Original {
		return change, nil
	}
	meta, err := g.Pair.Apply(ft.Reconfigure(func(m *ft.Replication) {
		m.Machine = desired.Machine
		m.DiskOrder = desired.DiskOrder
		m.Disks = desired.Disks
		m.NICs = desired.NICs
		m.NetDev = desired.NetDev
		m.Bridge = desired.Bridge
		if change.otherDevices {
			m.Images = protect.DigestsOf(def.Guest().Disks)
			m.Exports = desired.Exports
		}
	}))
	if err != nil {
		return change, err
	}
	change.metadata = *meta.Replication
	change.doc, err = def.Secondary(meta, &original, r.Bridge, r.Address, current.Ports)
	return change, err
}

// redefine applies a change to a replica's definition that needs no restart of its process.
func (r *Replicas) redefine(ctx context.Context, g ft.Guest, change redefinition) error {
	if err := r.Hypervisor.Define(ctx, change.doc); err != nil {
		return err
	}
	if err := r.Apply(ctx, g, ft.Reconfigure(func(m *ft.Replication) { *m = change.metadata })); err != nil {
		return err
	}
	r.dropMedia(ctx, g.UUID, change.oldDoc, change.doc)
	return nil
}

// changeDevices restarts a replica's process with a new set of devices, and creates the images of new disks. If the new process
// cannot start, the old definition and process are restored. The metadata of the running process say which devices it has, so
// an agent that is stopped halfway simply starts again.
func (r *Replicas) changeDevices(ctx context.Context, req wire.CreateSecondary, g ft.Guest, change redefinition) (endpoint wire.Endpoint, err error) {
	hv := r.Hypervisor
	disks := change.def.Guest().Disks
	if len(req.Sizes) != len(disks) {
		return endpoint, protect.Refuse(ft.RefusedMechanism, "the request lists the sizes of %d disks, but its definition has %d", len(req.Sizes), len(disks))
	}
	var images []protect.Image
	for i, disk := range disks {
		if i < req.Metadata.Replication.Copied() || slices.ContainsFunc(change.old.Guest().Disks, func(o ft.DiskSpec) bool { return o.Image == disk.Image }) {
			continue // The image already exists, perhaps from an earlier attempt.
		}
		images = append(images, protect.Image{Path: disk.Image, Format: disk.Format, Bytes: req.Sizes[i], Thin: slices.Contains(req.Thin, disk.Target), Secret: disk.Secret})
	}
	own, _, err := r.OwnDisks(ctx, g)
	if err != nil {
		return endpoint, err
	}
	created, defined, err := r.Claim(ctx, images, func(ctx context.Context) error { return hv.Define(ctx, change.doc) })
	if !defined {
		return endpoint, err
	}
	if err == nil {
		err = r.flushAndEndProcess(ctx, g)
	}
	ended := err == nil
	if ended {
		endpoint, err = r.startAndExport(ctx, g, clientOf(req))
	}
	if err == nil {
		r.Log.Info().Str("guest", g.Name).Int("disks", len(disks)).Msg("the replica was updated with the guest's current devices")
		r.deleteDropped(ctx, g, own, req.Drop)
		return endpoint, nil
	}
	undoErr := hv.Define(ctx, change.oldDoc)
	if undoErr == nil && ended {
		undoErr = hv.Destroy(ctx, g.UUID)
		if undoErr == nil {
			_, undoErr = r.startAndExport(ctx, g, clientOf(req))
		}
	}
	for _, i := range created {
		if undoErr == nil {
			undoErr = hv.DeleteImage(ctx, i.Path)
		}
	}
	return endpoint, errors.Join(err, undoErr)
}

// deleteDropped deletes the images of disks that were removed from a replica. An image that cannot be deleted is reported
// through Kept, like any other image that stays behind.
func (r *Replicas) deleteDropped(ctx context.Context, g ft.Guest, own []ft.DiskSpec, dropped []string) {
	for _, disk := range own {
		if !slices.Contains(dropped, disk.Target) {
			continue
		}
		if err := r.DeleteImage(ctx, g.UUID, protect.Image{Path: disk.Image, Format: disk.Format}); err != nil {
			r.Log.Warn().Err(err).Str("guest", g.Name).Str("image", disk.Image).Msg("the replica of a detached disk could not be deleted")
			if r.Kept != nil {
				r.Kept(disk.Image)
			}
		}
	}
}
