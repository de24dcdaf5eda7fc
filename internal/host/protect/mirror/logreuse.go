package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
)

// An activity log lists the regions in which a guest's images and its replicas may differ after a crash. This file uses it to
// update old images with only those regions, instead of comparing them in full. The old images are either the former primary's
// after a failover, or a replica's after the guest has crashed and restarted.
//
// A log is trusted only together with an attestation: a replica host's durable statement that the log is still valid.

// logUse identifies the activity log that lets the images on the new replica's host catch up. It returns nil if there is none.
func (r *replacement) logUse() *wire.LogUse {
	if r.driver.Logs == nil {
		return nil
	}
	uuid := r.Order.GuestUUID()
	if use := r.adoptedLogFor(r.host, r.catchUpFrom); use != nil {
		return use
	}
	atPromotion := memoryOf(r.Workers, uuid).formerPrimaryImages.Get().attestation
	// The attestation may have been withdrawn since the promotion.
	if r.formerImages() == nil || atPromotion.Log == "" || r.driver.Logs.Attestations.Of(uuid).LogAttestation != atPromotion {
		return nil
	}
	return &wire.LogUse{LogAttestation: atPromotion}
}

// attestationFor returns this host's attestation of the activity log of a replica's guest. It returns the zero value if the
// host has given none for this generation and primary.
func (r *Replicas) attestationFor(g ft.Guest) wire.LogAttestation {
	if r.Logs == nil {
		return wire.LogAttestation{}
	}
	attestation := r.Logs.Attestations.Of(g.UUID)
	m := g.Pair.Replication
	if attestation.Generation != m.Generation || attestation.Primary != m.Peer.Host {
		return wire.LogAttestation{}
	}
	return attestation.LogAttestation
}

// formerImagesFromLog is the fallback for readFormerImages when the replica's recent writes are not known. The former primary's
// activity log covers those writes too, so an attestation of that log is enough. Without one, it logs the cause and returns the
// zero value.
func (r *Replicas) formerImagesFromLog(ref wire.SecondaryRef, g ft.Guest, cause error) formerPrimaryImages {
	former := formerPrimaryImages{host: g.Pair.Replication.Peer.Host, generation: ref.Generation, attestation: r.attestationFor(g)}
	if former.attestation.Log == "" {
		r.logNoFailback(g.Name, cause)
		return formerPrimaryImages{}
	}
	former.bytes = map[string]uint64{}
	former.missing = map[string][]relay.Span{}
	for disk, image := range r.Logs.Attestations.Of(g.UUID).Images {
		former.bytes[disk] = image.Bytes
	}
	return former
}

// examineLog reads and removes a former primary's activity log. If the log is trusted, it returns the blocks that the resync
// must send.
func (r *Replicas) examineLog(ctx context.Context, attestation wire.LogAttestation, g ft.Guest, disks []ft.DiskSpec) (resync.Extents, error) {
	if r.Logs == nil {
		return nil, activity.ErrMissing
	}
	evidence := activity.Evidence{AttestedLog: attestation.Log, Generation: attestation.Generation}
	evidence.Log, evidence.ReadErr = r.Logs.take(ctx, g.UUID)
	if evidence.ReadErr == nil {
		evidence.Images, evidence.ReadErr = r.describeStoppedImages(ctx, evidence.Log.Images, disks)
	}
	if err := activity.Trust(evidence); err != nil {
		r.Log.Info().Str("guest", g.Name).AnErr("why", err).Msg(notTrusted)
		return nil, err
	}
	r.Log.Info().Str("guest", g.Name).Uint64("bytes", evidence.Log.Extents.Bytes()).Msg("the images from before the failover will receive the blocks listed in their activity log")
	return spansOf(evidence.Log), nil
}

// describeStoppedImages describes the images of an instance that has no process. Facts that only QEMU could supply are copied
// from an earlier description.
func (r *Replicas) describeStoppedImages(ctx context.Context, earlier activity.Images, disks []ft.DiskSpec) (activity.Images, error) {
	all := activity.Images{}
	for _, disk := range disks {
		image := earlier[disk.Target]
		image.Path = disk.Image
		all[disk.Target] = image
	}
	return all, statImages(ctx, r.ShutdownRecords, all)
}

// checkUntouchedSinceCrash fails if a replica's images may have been modified by someone else, in the case that its guest has
// crashed and restarted. It prefers the replica's shutdown record, which is more exact. It falls back on the attestation of the
// activity log, because most block devices have no such record, and no record survives a power failure.
func (r *Replicas) checkUntouchedSinceCrash(ctx context.Context, use wire.LogUse, g ft.Guest) error {
	if r.Logs == nil {
		return activity.ErrNoAttestation
	}
	if record := r.ensureShutdownRecord(ctx, g); len(record.Files) > 0 {
		return r.ShutdownRecords.Check(ctx, record)
	}
	disks, _, err := r.ListedDisks(ctx, g)
	if err != nil {
		return err
	}
	attestation := r.Logs.Attestations.Of(g.UUID)
	images, err := r.describeStoppedImages(ctx, attestation.Images, disks)
	if err != nil {
		return err
	}
	return activity.Trust(attestation.Evidence(use, images))
}
