package mirror

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
)

// When a host is asked for a new replica and still has old images of the guest, it first gathers evidence about them. Package
// resync then decides whether they can be reused. No image is deleted before that decision.

// newImages returns the decision for a host that has no usable images: copy everything.
func newImages() resync.Decision { return resync.Decision{Strategy: resync.Copy} }

// reuseOrRemove clears the way for a new replica on a host that has an old instance g of the guest. It returns the decision
// about the old images, and deletes them only if the decision is to copy everything.
func (r *Replicas) reuseOrRemove(ctx context.Context, req wire.CreateSecondary, def protect.Definition, g ft.Guest, dial DialMap) (decision resync.Decision, err error) {
	if !isReplica(g) {
		return newImages(), r.Evict(ctx, g, def)
	}
	if err := r.prepareEnd(ctx, g); err != nil {
		return decision, err
	}
	defer r.RetirePorts(g)
	disks := def.Guest().Disks
	liveOnly, err := r.LiveOnlyDisks(ctx, g, disks) // This needs the stored list of images, and not one that is assumed.
	if err != nil {
		return decision, err
	}
	g = protect.WithImageList(g, def)
	own, others, err := r.OwnDisks(ctx, g)
	if err != nil {
		return decision, err
	}
	fit, err := r.imagesFit(ctx, def, g, own)
	if err != nil {
		return decision, err
	}
	evidence := resync.Evidence{Request: req, Old: g, Unfit: !fit, OtherDisks: !slices.EqualFunc(own, disks, sameImage), CannotCompare: r.Agent == nil}
	evidence.Findings = r.examineClaims(ctx, evidence, own, dial)
	decision = resync.Decide(evidence)
	points, err := r.Hypervisor.LibvirtSnapshots(ctx, g.UUID)
	if err != nil {
		return decision, err
	}
	if points.IsLayered() && !decision.Strategy.CatchesUp() { // Images with a backing file can be neither compared nor overwritten.
		decision.Strategy = resync.Copy
	}
	if err := r.checkKeepsEarlier(ctx, req, g, decision, own); err != nil {
		return decision, err
	}
	r.logDecision(g.Name, decision)
	if decision.Strategy == resync.Copy {
		return decision, r.Delete(ctx, g, liveOnly...)
	}
	if err := r.SpareImages(ctx, g, others); err != nil {
		return decision, err
	}
	err = r.Hypervisor.Destroy(ctx, g.UUID)
	for _, disk := range own {
		if err == nil && !protect.HasImage(disks, disk) {
			err = r.DeleteImage(ctx, g.UUID, protect.Image{Path: disk.Image, Format: disk.Format}) // The disk has been detached from the guest since.
		}
	}
	return decision, err
}

// imagesFit reports whether a replica with the definition def could be built from own, the images that belong to the old
// instance g.
func (r *Replicas) imagesFit(ctx context.Context, def protect.Definition, g ft.Guest, own []ft.DiskSpec) (bool, error) {
	fit := !def.InArguments() && g.Name == def.Guest().Name // libvirt refuses to define the same UUID again under another name.
	for _, disk := range def.Guest().Disks {
		exists, err := r.Hypervisor.HasImage(ctx, disk.Image)
		if err != nil {
			return false, err
		}
		fit = fit && exists && protect.HasImage(own, disk)
	}
	return fit && diskWithOtherSecret(def.Guest().Disks, own) == "", nil
}

// examineClaims checks, in order, each claim that the request makes about the old images, and stops at the first that holds.
// The caller has exclusive access to the instance.
func (r *Replicas) examineClaims(ctx context.Context, evidence resync.Evidence, own []ft.DiskSpec, dial DialMap) map[resync.Claim]resync.Finding {
	req := evidence.Request
	g := evidence.Old
	found := map[resync.Claim]resync.Finding{}
	for _, claim := range evidence.Claims() {
		switch claim {
		case resync.OwnReplica:
			found[claim] = resync.Found(nil, r.checkReplicaUnmodified(ctx, req, g))
		case resync.SiblingReplica:
			found[claim] = resync.Found(r.examineSibling(ctx, *req.Sibling, g, dial))
		case resync.LoggedImages:
			found[claim] = resync.Found(r.examineLog(ctx, req.Log.LogAttestation, g, own))
		case resync.FormerPrimaryImages:
			found[claim] = resync.Found(nil, r.checkFormerImages(ctx, *req.FormerImages, own))
		}
		if found[claim].Holds() {
			break
		}
	}
	return found
}

// checkReplicaUnmodified fails if someone other than the guest may have modified a replica's images.
func (r *Replicas) checkReplicaUnmodified(ctx context.Context, req wire.CreateSecondary, g ft.Guest) error {
	err := r.checkUntouched(ctx, g, req.Restarted)
	if err != nil && req.Log != nil {
		return r.checkUntouchedSinceCrash(ctx, *req.Log, g)
	}
	return err
}

func (r *Replicas) logDecision(guest string, d resync.Decision) {
	line := r.Log.Info().Str("guest", guest).AnErr("why", d.Doubt)
	if d.Strategy.CatchesUp() {
		line = line.Int("since", d.Since).Str("rests_on", string(d.Basis))
	}
	switch d.Strategy {
	case resync.Copy:
		line.Msg("replacing the old images")
	case resync.Overwrite:
		line.Msg("overwriting the old images")
	case resync.Compare:
		line.Msg("comparing the old images with the guest's disks")
	case resync.CatchUp:
		line.Msg("bringing the old replica up to date")
	case resync.CatchUpAndCompare:
		line.Msg("updating the images from before the failover, and comparing them afterwards")
	}
}
