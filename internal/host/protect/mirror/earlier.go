package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// A resync that reuses a complete copy keeps that copy's content, the replica's earlier state, in undo files until the replica is
// in sync. This file begins and ends that. earlierspace.go sizes the files, and earlierrestore.go copies them back. See "The
// earlier state of a replica" in DESIGN.md.

// earlierStateOf returns the state that the old instance g holds and that a resync for req would overwrite. It returns nil if g
// is not a complete copy from the guest's present protection.
func earlierStateOf(g ft.Guest, req wire.CreateSecondary) *ft.EarlierState {
	if !isReplica(g) || !g.Pair.State().WasInSync() || g.Pair.Name != req.Metadata.Name {
		return nil
	}
	m := g.Pair.Replication
	if m.Generation == 0 || m.Generation >= req.Metadata.Replication.Generation {
		return nil
	}
	return &ft.EarlierState{Generation: m.Generation, Uncompared: m.Uncompared}
}

// checkKeepsEarlier refuses a resync that would destroy the old instance g, if the order prefers another host to that. own has
// the disks of g.
func (r *Replicas) checkKeepsEarlier(ctx context.Context, req wire.CreateSecondary, g ft.Guest, decision resync.Decision, own []ft.DiskSpec) error {
	if !req.Order.KeepEarlier || earlierStateOf(g, req) == nil {
		return nil
	}
	if decision.Strategy != resync.Copy {
		if r.undoAllowance(ctx, g.UUID) < expectedUndo(req, g, decision) {
			return r.refuseOverwrite(ft.EarlierNoSpace)
		}
		return nil
	}
	var images []string
	for _, disk := range own {
		images = append(images, disk.Image)
	}
	missing, err := r.firstMissing(ctx, images)
	if err != nil || missing != "" || len(own) == 0 { // Without its images, the copy is lost already.
		return err
	}
	return r.refuseOverwrite(ft.EarlierOtherDisks)
}

func (r *Replicas) refuseOverwrite(loss ft.EarlierLoss) error {
	return protect.Refuse(ft.RefusedOverwrite, "another host is preferred, because %s", loss.Text(r.Host))
}

// overwriting is the start of a resync on a host that has a complete copy. The instance is defined as that outdated copy first,
// and becomes the new replica only when its old blocks are being saved. So no failure or interruption in between loses the copy.
type overwriting struct {
	*Replicas
	request  wire.CreateSecondary
	old      ft.Guest
	earlier  ft.EarlierState
	decision resync.Decision
}

// overwritingFor returns the overwriting for a new replica, or nil if there is no earlier state. If the old images are reused, it
// changes the metadata with which the instance is defined.
func (r *Replicas) overwritingFor(creation *protect.Creation, decision resync.Decision) (o *overwriting, err error) {
	earlier := earlierStateOf(creation.Existing, creation.Request)
	if earlier == nil {
		return nil, nil //nolint:nilnil // most replicas have no earlier state
	}
	o = &overwriting{Replicas: r, request: creation.Request, old: creation.Existing, earlier: *earlier, decision: decision}
	if decision.Strategy != resync.Copy {
		creation.Request.Metadata, err = creation.Request.Metadata.Apply(ft.RestoreEarlier(*earlier))
	}
	return o, err
}

// mustKeep reports whether the old images must survive a failed attempt to create the replica. o may be nil.
func (o *overwriting) mustKeep() bool {
	return o != nil && o.request.Order.KeepEarlier && o.decision.Strategy != resync.Copy
}

// errOldImagesKept is added to the error of a replica's QEMU that has failed to start from a complete copy.
var errOldImagesKept = errors.New("the old images are kept, because they may be the guest's last complete copy")

// outlastsFailedStart reports whether the old images must survive the failure to start the replica's QEMU. New images would not help
// against a lack of memory or a missing network, so only a damaged image is a reason to delete them. o may be nil.
func (o *overwriting) outlastsFailedStart(ctx context.Context, images []protect.Image) bool {
	if o == nil || o.decision.Strategy == resync.Copy {
		return false
	}
	return !slices.ContainsFunc(images, func(image protect.Image) bool {
		damaged, err := o.Hypervisor.IsDamagedImage(ctx, image.Path, image.Format)
		return err == nil && damaged
	})
}

// open calls export, which resizes and exports the images, and begins to save their old blocks. o may be nil.
func (o *overwriting) open(ctx context.Context, export func() error) error {
	if o == nil {
		return export()
	}
	fits, err := o.imagesSurvive(ctx)
	if err != nil {
		return err
	}
	if !fits {
		return o.openWithout(ctx, ft.EarlierOtherDisks, export)
	}
	if err := export(); err != nil {
		return err
	}
	loss, err := o.beginUndo(ctx)
	if err != nil {
		return err
	}
	if loss != "" {
		return o.openWithout(ctx, loss, func() error { return nil })
	}
	return o.becomeReplica(ctx)
}

// openWithout gives up the earlier state and calls export, unless the order prefers another host.
func (o *overwriting) openWithout(ctx context.Context, loss ft.EarlierLoss, export func() error) error {
	if o.mustKeep() {
		return o.refuseOverwrite(loss)
	}
	if err := o.becomeReplica(ctx); err != nil {
		return err
	}
	if err := export(); err != nil {
		return err
	}
	return o.giveUpEarlier(ctx, o.old, loss)
}

// imagesSurvive reports whether the old images are reused, and none has to be shrunk.
func (o *overwriting) imagesSurvive(ctx context.Context) (survive bool, err error) {
	if o.decision.Strategy == resync.Copy {
		return false, nil
	}
	err = o.withDisks(ctx, o.old.UUID, func(_ protect.QEMU, _ []ft.DiskSpec, disks []datapath.Disk) error {
		survive = slices.EqualFunc(disks, o.request.Sizes, func(d datapath.Disk, size uint64) bool { return d.Bytes <= size })
		return nil
	})
	return survive, err
}

// beginUndo starts to save the old blocks of all disks, or returns why it cannot.
func (o *overwriting) beginUndo(ctx context.Context) (loss ft.EarlierLoss, err error) {
	uuid := o.old.UUID
	err = o.withDisks(ctx, uuid, func(q protect.QEMU, specs []ft.DiskSpec, _ []datapath.Disk) (err error) {
		undo := datapath.Undo{UUID: uuid, Earlier: o.earlier}
		if specs, err = datapath.WithVariables(ctx, q, specs); err != nil {
			return err
		}
		if undo.Disks, err = datapath.Observe(ctx, q, specs); err != nil {
			return err
		}
		if undo.Limits = o.reserveUndo(ctx, uuid, undo.Disks, expectedUndo(o.request, o.old, o.decision)); undo.Limits == nil {
			loss = ft.EarlierNoSpace
			return nil
		}
		if (ft.GuestSpec{Disks: specs}).Encrypted() {
			undo.Dir.WriteHead = o.Hypervisor.WriteHead
		}
		if undo.Dir.Path, err = datapath.OwnDir(ctx, q); err == nil {
			err = undo.Begin(ctx, q)
		}
		if err != nil && !protect.Unanswered(err) {
			o.Log.Warn().Err(err).Str("guest", o.old.Name).Msg("the undo files of a replica could not be created")
			loss = ft.EarlierFailed
			return nil
		}
		return errors.Join(err, o.refreshUndo(ctx, uuid, q))
	})
	return loss, err
}

// becomeReplica gives the instance the metadata of the new replica, before anything overwrites the old images.
func (o *overwriting) becomeReplica(ctx context.Context) error {
	if err := o.Gate.CopyStates.BeginOverwriting(o.old.UUID, o.earlier.Generation); err != nil {
		return err
	}
	g, err := o.Hypervisor.Guest(ctx, o.old.UUID)
	if err != nil || o.decision.Strategy == resync.Copy {
		return err
	}
	m := o.request.Metadata.Replication
	return o.Apply(ctx, g, ft.BeginResync{Generation: m.Generation, Peer: m.Peer, Uncompared: m.Uncompared})
}

// giveUpEarlier frees a replica's undo files, and records why its resync continues without them.
func (r *Replicas) giveUpEarlier(ctx context.Context, g ft.Guest, loss ft.EarlierLoss) error {
	r.Log.Warn().Str("guest", g.Name).Str("why", string(loss)).Msg("the resync continues without keeping the replica's earlier state")
	return r.endUndo(ctx, g.UUID, loss)
}

// dropEarlier frees the undo files of a replica whose images are complete.
func (r *Replicas) dropEarlier(ctx context.Context, g ft.Guest) error {
	if err := r.Gate.CopyStates.EndOverwriting(g.UUID); err != nil || !g.State.Active() {
		return err
	}
	return r.endUndo(ctx, g.UUID, "")
}

func (r *Replicas) endUndo(ctx context.Context, uuid string, loss ft.EarlierLoss) error {
	return r.WithMonitor(ctx, uuid, func(m protect.Monitor) error {
		if err := datapath.EndUndo(ctx, protect.On(m), loss); err != nil {
			return err
		}
		r.setUndo(uuid, datapath.UndoState{Earlier: lostFor(loss)})
		return nil
	})
}

// lostFor returns the earlier state that was lost for a reason, or nil if there is no reason.
func lostFor(loss ft.EarlierLoss) *ft.EarlierState {
	if loss == "" {
		return nil
	}
	return &ft.EarlierState{Loss: loss}
}
