package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// This file creates a replica on this host when the guest's host asks for one. A replica is a libvirt domain whose QEMU never
// runs the guest, and only exports its images over NBD. Each new replica of a guest has a higher number, its generation.
//
// The same request is sent again to update the replica, and to declare it in sync once it has been filled. creation.Found says
// what this host already has: nothing, the requested generation (FindSame), or another instance of the guest, whose old images
// may be reused.

// create handles a request from a guest's host to create or update a replica on this host, and returns where the replica
// listens. The request is safe to repeat.
//
// A request that declares the replica in sync only ever updates an existing replica. A new replica would be empty, and a
// failover to it would lose all data.
func (r *Replicas) create(ctx context.Context, creation protect.Creation, dial DialMap) (endpoint wire.Endpoint, err error) {
	uuid := creation.Definition.Guest().UUID
	g := creation.Existing
	if r.Gate.CopyStates.IsBeingRewritten(uuid) {
		return endpoint, refuseRewritten(g.Name, r.Host)
	}
	defer r.Workers.Hurry(uuid, readinessRoutine)
	wasPrimary := isReplica(g) && g.Pair.State() == ft.FormerPrimary
	defer func() {
		if err != nil && wasPrimary { // It may have writes of its own, and a failed order must not cost them.
			r.spareInCleanup(uuid, creation.Request.Metadata.Replication.Generation)
		}
	}()
	if creation.Found == protect.FindSame {
		if err := r.checkOpen(ctx, g); err != nil {
			return endpoint, err
		}
		// The agent on the guest's host was downgraded, and would never compare the replica.
		if g.Pair.Replication.Uncompared && !creation.Request.ComparesLater {
			return endpoint, r.outdateSelf(ctx, g, "it was not compared")
		}
	}
	if creation.Found != protect.FindNothing {
		err = r.invalidateIfLost(ctx, g)
	}
	if errors.As(err, new(*ft.Refusal)) && creation.Found != protect.FindSame { // A new generation replaces the lost replica anyway.
		g, err = r.Hypervisor.Guest(ctx, uuid)
	}
	if err != nil {
		return endpoint, err
	}
	if creation.Definition, err = r.placeImages(ctx, &creation.Request, uuid, g); err != nil {
		if creation.Found == protect.FindSame && inSync(g) {
			err = refuseIfStalled(err)
		}
		return endpoint, err
	}
	if err := r.checkCanEncrypt(ctx, creation); err != nil {
		return endpoint, err
	}
	req := creation.Request
	if creation.Found == protect.FindSame && inSync(g) && req.Original != nil {
		if err := r.outdateIfForeign(ctx, g); err != nil {
			return endpoint, err
		}
		if asksToRejoin(req) {
			return r.rejoin(ctx, req, creation.Definition, g)
		}
		if req.Off && !g.State.Active() {
			if g, err = r.revive(ctx, req, g); err != nil {
				return endpoint, err
			}
		}
		if endpoint, err = r.update(ctx, req, creation.Definition, g); err == nil {
			err = r.markInSync(ctx, req, uuid)
		}
		endpoint.Uncompared = g.Pair.Replication.Uncompared
		return endpoint, err
	}
	if creation.Found == protect.FindSame && g.State.Active() {
		if endpoint, err = r.reopen(ctx, req, g, creation.State); err == nil {
			endpoint.Uncompared = g.Pair.Replication.Uncompared
			return r.reuseDecision(uuid, g.Pair.Replication.Generation).In(endpoint), r.markInSync(ctx, req, uuid)
		}
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the replica cannot export its images: recreating it")
	}
	if req.Metadata.State().Synced() { // A new replica would be empty, so it must not be declared in sync.
		return endpoint, protect.Refuse(ft.RefusedNotHere, "%s has no replica of %s with number %d that could be in sync", r.Host, req.Metadata.Name, req.Metadata.Replication.Generation)
	}
	if err := r.CheckSpace(ctx, creation); err != nil {
		return endpoint, err
	}
	images := newImages()
	if creation.Found != protect.FindNothing {
		if creation.Existing, err = r.restoreBeforeResync(ctx, req.Order, g); err != nil {
			return endpoint, err
		}
		if images, err = r.reuseOrRemove(ctx, req, creation.Definition, creation.Existing, dial); err != nil {
			return endpoint, err
		}
	}
	endpoint, err = r.build(ctx, creation, images)
	// The old images may be unusable, for example because a volume has the wrong size.
	imagesAreKept := protect.Unanswered(err) || hasCode(err, ft.RefusedOverwrite) || errors.Is(err, errOldImagesKept)
	if err != nil && images.Strategy != resync.Copy && !imagesAreKept {
		r.Log.Warn().Err(err).Str("guest", req.Metadata.Name).Msg("the old images are unusable and were deleted")
		return r.build(ctx, creation, newImages())
	}
	return endpoint, err
}

// build creates a new replica and exports its images. kept says whether old images are reused; new ones are created only if its
// strategy is resync.Copy.
//
// The domain is defined before any image is created. So if the agent is stopped halfway, the definition identifies the files
// that were left behind.
func (r *Replicas) build(ctx context.Context, creation protect.Creation, kept resync.Decision) (endpoint wire.Endpoint, err error) {
	if creation.Request.Metadata, err = creation.Request.Metadata.Apply(ft.Reconfigure(func(m *ft.Replication) {
		m.ImagesCreatedFor = m.Generation
		if kept.Strategy != resync.Copy {
			m.ImagesCreatedFor = creation.Existing.Pair.Replication.ImagesCreatedFor
			m.LogResync = max(m.LogResync, creation.Existing.Pair.Replication.LogResync)
		}
		if kept.Basis == resync.ActivityLog {
			m.LogResync = clock.Now(ctx).Unix()
		}
	})); err != nil {
		return endpoint, err
	}
	if kept.Strategy == resync.CatchUpAndCompare {
		if creation.Request.Metadata, err = creation.Request.Metadata.Apply(ft.DeferComparison{}); err != nil {
			return endpoint, err
		}
	}
	if kept.Strategy == resync.Copy {
		if err := r.AvoidKeptImages(ctx, &creation); err != nil {
			return endpoint, err
		}
		if err := r.flatten(&creation); err != nil {
			return endpoint, err
		}
	}
	hv := r.Hypervisor
	req := creation.Request
	g := creation.Definition.Guest()
	images, err := creation.Images()
	if err == nil {
		err = r.checkShared(ctx, req)
	}
	if err != nil {
		return endpoint, err
	}
	images = slices.DeleteFunc(images, func(i protect.Image) bool { return i.Overlay })
	var ownImages []protect.Image
	if kept.Strategy != resync.Copy {
		ownImages = images
		images = nil
	}
	overwriting, err := r.overwritingFor(&creation, kept)
	if err != nil {
		return endpoint, err
	}
	replication := *req.Metadata.Replication
	if err := r.resetForNewReplica(g.UUID, replication.Peer.Host); err != nil {
		return endpoint, err
	}
	created, defined, err := r.Claim(ctx, images, func(ctx context.Context) error {
		oldDoc, _ := hv.DomainXML(ctx, g.UUID) // If there is no old definition, there are no old media to delete.
		var stored ft.Replication
		err := r.Define(ctx, creation, &stored)
		replication.Ports = stored.Ports
		if err == nil && oldDoc != "" {
			if next, err := hv.DomainXML(ctx, g.UUID); err == nil {
				r.dropMedia(ctx, g.UUID, oldDoc, next)
			}
		}
		return err
	})
	r.RecordCreated(ctx, g.UUID, created)
	if err == nil && len(ownImages) > 0 {
		r.upgradeImages(ctx, creation.Definition)
	}
	ownImages = append(ownImages, created...)
	if r.Agent != nil && slices.ContainsFunc(created, func(i protect.Image) bool { return i.Thin }) {
		kept.Strategy = resync.Compare // A copy would fill a thin volume with zeroes, whereas a comparison skips them.
	}
	if err == nil {
		err = r.startProcess(ctx, ft.Guest{UUID: g.UUID, Name: g.Name}, r.nextUse(ctx, g.UUID))
		if err != nil && overwriting.outlastsFailedStart(ctx, ownImages) {
			err = fmt.Errorf("%w; %w", err, errOldImagesKept)
		}
	}
	if err == nil {
		err = overwriting.open(ctx, func() (err error) {
			endpoint, err = r.open(ctx, g.UUID, req, replication, kept)
			return err
		})
		endpoint = kept.In(endpoint)
		endpoint.Uncompared = kept.Strategy == resync.CatchUpAndCompare
		memoryOf(r.Workers, g.UUID).history.Change(func(past *history) {
			past.createdGeneration = replication.Generation
			past.images = kept
		})
	}
	switch {
	case len(created) == 0 && len(ownImages) > 0 && protect.Unanswered(err): // Old images were reused, and libvirt or QEMU did not answer.
		return endpoint, errors.Join(err, r.postpone(ctx, g.UUID, replication.Generation))
	case err != nil && overwriting.mustKeep():
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the old images are kept, because they may be the guest's last complete copy")
		if !hasCode(err, ft.RefusedOverwrite) {
			err = r.refuseOverwrite(ft.EarlierFailed)
		}
		return endpoint, errors.Join(err, r.postpone(ctx, g.UUID, replication.Generation))
	case errors.Is(err, errOldImagesKept):
		return endpoint, errors.Join(err, r.postpone(ctx, g.UUID, replication.Generation))
	case err != nil && defined:
		return endpoint, errors.Join(err, r.Discard(ctx, g.UUID, ownImages))
	case err != nil:
		return endpoint, err
	}
	r.Log.Info().Str("guest", g.Name).Int("generation", replication.Generation).Str("address", endpoint.Address).Int("port", replication.Ports.Migrate).Msg("the replica is waiting for its guest")
	return endpoint, nil
}

// reopen exports the images of a replica whose process is already running. If the replica is in sync or is receiving the
// guest's memory, reopen leaves it alone and only returns where it listens.
func (r *Replicas) reopen(ctx context.Context, req wire.CreateSecondary, g ft.Guest, st protect.State) (wire.Endpoint, error) {
	m := *g.Pair.Replication
	inUse := inSync(g) && !st.Running
	migrating := st.Migrate != "" && st.Migrate != "none"
	if inUse || migrating {
		return wire.Endpoint{Address: r.Address, Ports: m.Ports}, nil
	}
	return r.open(ctx, g.UUID, req, m, newImages())
}

// open exports a replica's images unless they are exported already, and returns where the replica listens. It resizes reused
// images to match the guest's disks, and refuses images of the wrong size.
func (r *Replicas) open(ctx context.Context, uuid string, req wire.CreateSecondary, m ft.Replication, kept resync.Decision) (wire.Endpoint, error) {
	endpoint := wire.Endpoint{Address: r.Address, Ports: m.Ports}
	def, err := r.RunningDefinition(ctx, uuid)
	if err != nil {
		return endpoint, err
	}
	g := def.Guest()
	var others []string
	if r.Agent != nil && m.State == ft.ProtectionSeeding { // This agent reads the images during the resync, so it must be allowed to connect.
		me, err := CertificateName(r.Agent)
		if err != nil {
			return endpoint, err
		}
		others = append(others, me)
	}
	o := r.offering(uuid, m.Ports, clientOf(req), others...)
	return endpoint, r.WithMonitor(ctx, uuid, func(q protect.Monitor) error {
		if kept.Strategy == resync.Compare || kept.Strategy == resync.Overwrite {
			if err := checkNoBacking(ctx, protect.On(q)); err != nil {
				return err
			}
		}
		if kept.Strategy != resync.Copy {
			if err := NewSecondary(q).Resize(ctx, o, g.Disks, req.Sizes); err != nil {
				return err
			}
		}
		if err := checkSizes(ctx, protect.On(q), g, req.Sizes); err != nil {
			return err
		}
		return r.offer(ctx, q, o, g.Disks)
	})
}

// Resize gives reused images the current sizes of the guest's disks. Call it before Offer.
//
// A QEMU that waits for a migration cannot resize an image until an export has activated the image, and cannot resize it while
// it is exported. So Resize exports the images briefly, stops the server, and then resizes them.
func (s *Secondary) Resize(ctx context.Context, o Offering, disks []ft.DiskSpec, sizes []uint64) error {
	all, err := datapath.Observe(ctx, s.qemu, disks)
	if err != nil || len(all) != len(sizes) || slices.EqualFunc(all, sizes, func(d datapath.Disk, size uint64) bool { return d.Bytes == size }) {
		return err
	}
	if err := s.Offer(ctx, o, disks); err != nil {
		return err
	}
	err = s.qemu.NBDServerStop(ctx)
	for i, d := range all {
		if err == nil && d.Bytes != sizes[i] {
			err = datapath.ResizeReplica(ctx, s.qemu, d.Image, sizes[i])
		}
	}
	return err
}

// reuseDecision returns the decision about old images with which this agent created the replica of a generation. If it does not
// remember one, it returns the decision to copy everything.
func (r *Replicas) reuseDecision(uuid string, generation int) resync.Decision {
	if past := memoryOf(r.Workers, uuid).history.Get(); past.createdGeneration > 0 && past.createdGeneration == generation {
		return past.images
	}
	return newImages()
}

// markInSync records in the replica's metadata that it is in sync, if the request says so. From then on the replica receives
// every write and can be promoted, so its earlier state is no longer needed.
func (r *Replicas) markInSync(ctx context.Context, req wire.CreateSecondary, uuid string) error {
	want := req.Metadata.Replication
	if want.State != ft.ProtectionProtected {
		return nil
	}
	g, err := r.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	if g.Pair.Replication.State == ft.ProtectionProtected {
		return r.dropEarlier(ctx, g) // The previous request may have failed to do that.
	}
	if req.Off { // The copy sends no heartbeats, and the replica's shutdown record accepts no write after the last one.
		r.lastHeartbeats.assumeHeartbeat(clock.Now(ctx), uuid)
	}
	if err := r.Apply(ctx, g, ft.MarkInSync{}); err != nil {
		return err
	}
	return r.dropEarlier(ctx, g)
}

// postpone gives up an attempt to create a replica from old images. It terminates the process and leaves the replica outdated,
// but keeps the images for the next attempt.
func (r *Replicas) postpone(ctx context.Context, uuid string, generation int) error {
	r.spareInCleanup(uuid, generation)
	r.forgetUndo(uuid)
	return errors.Join(r.Gate.CopyStates.EndOverwriting(uuid), r.endAndOutdate(ctx, uuid, r.Hypervisor.Destroy))
}

// spareInCleanup keeps the old images when the order that has failed to create a generation asks for its removal.
func (r *Replicas) spareInCleanup(uuid string, generation int) {
	memoryOf(r.Workers, uuid).history.Change(func(past *history) { past.postponedGeneration = generation })
}

// takePostponed reports whether the attempt to create a generation was postponed, and forgets that it was.
func (r *Replicas) takePostponed(uuid string, generation int) (postponed bool) {
	memoryOf(r.Workers, uuid).history.Change(func(past *history) {
		postponed = generation > 0 && past.postponedGeneration == generation
		if postponed {
			past.postponedGeneration = 0
		}
	})
	return postponed
}
