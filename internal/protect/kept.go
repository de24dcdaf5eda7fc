package protect

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"

	"ftagent/internal/ft"
)

// Only images that ftagent has made or has replicated to another host are ever deleted or overwritten. A definition does not say
// which these are: anybody may have given it other disks or images. So the metadata of each half list its own images
// (Replication.Images). Any other image is kept, and reported. Released agents write no such list: it is added when the half is
// next seen to replicate.

// digestOf is what the metadata say for an image. Its path may be long, and have spaces.
func digestOf(k ft.DiskSpec) string {
	sum := sha256.Sum256([]byte(k.Image))
	return hex.EncodeToString(sum[:8])
}

func digestsOf(disks []ft.DiskSpec) (all []string) {
	for _, k := range disks {
		all = append(all, digestOf(k))
	}
	return all
}

// copiedImages returns Replication.Images for a primary with these disks, whose metadata change from was to is. Images are added
// only when a copy of them has become complete, and are forgotten when the guest no longer has them.
func copiedImages(was, is ft.Replication, disks []ft.DiskSpec) []string {
	all := digestsOf(disks)
	if is.State == ft.ProtectionProtected && (is.Generation != was.Generation || is.Copied() > was.Copied() || was.State == ft.ProtectionSeeding && len(was.Images) == 0) {
		return all[:min(is.Copied(), len(all))]
	}
	return slices.DeleteFunc(all, func(d string) bool { return !slices.Contains(was.Images, d) })
}

// ownDisks returns the disks of a secondary or an old primary whose images may be deleted or overwritten, and the other disks of its
// definitions.
func (h *Secondaries) ownDisks(ctx context.Context, g ft.Guest) (own, others []ft.DiskSpec, err error) {
	hv, m := h.o.Hypervisor, g.Pair.Replication
	doc, err := hv.DomainXML(ctx, g.UUID)
	if err != nil {
		return nil, nil, err
	}
	next, err := hv.ReadSpec(doc)
	runs, err2 := h.running(ctx, g.UUID)
	if err = errors.Join(err, err2); err != nil {
		return nil, nil, err
	}
	for _, def := range []Definition{runs, next} { // if they differ in a disk, the process has the image that was written to
		for _, k := range def.Guest().Disks {
			if hasImage(own, k) || hasImage(others, k) {
				continue
			}
			ours := slices.Contains(m.Images, digestOf(k))
			if len(m.Images) == 0 {
				ours = isCopied(*m, k) && h.bootsFrom(g, def, k)
			}
			if ours && !slices.ContainsFunc(own, func(o ft.DiskSpec) bool { return o.Target == k.Target }) {
				own = append(own, k)
			} else {
				others = append(others, k)
			}
		}
	}
	return own, others, nil
}

// bootsFrom reports whether a secondary was made for the image of a disk: the definition that it stores for a takeover names it,
// too. An old primary stores none.
func (h *Secondaries) bootsFrom(g ft.Guest, def Definition, k ft.DiskSpec) bool {
	home, err := def.Home(*promoted(g))
	if err != nil || def.InArguments() {
		return err == nil
	}
	disks, _ := h.o.Hypervisor.Disks(home.Definition) // what cannot be read names none
	return hasImage(disks, k)
}

// listing returns an old primary with a list of images in its metadata. If it has none, its own are those at the paths of the
// guest's present disks: the replica that took over had its paths from it.
func listing(g ft.Guest, guest Definition) ft.Guest {
	mark, m := *g.Pair, *g.Pair.Replication
	if len(m.Images) == 0 && m.Generation > 0 && m.State == ft.ProtectionUnprotected {
		m.Images = digestsOf(slices.DeleteFunc(slices.Clone(guest.Guest().Disks), func(k ft.DiskSpec) bool { return !isCopied(m, k) }))
	}
	mark.Replication, g.Pair = &m, &mark
	return g
}

// foreignImage returns an image that a replica's process has, or would get if it were started now, and that is not the replica's.
func (h *Secondaries) foreignImage(ctx context.Context, uuid string) (string, error) {
	g, err := h.o.Hypervisor.Guest(ctx, uuid)
	if err != nil || !isReplica(g) || len(g.Pair.Replication.Images) == 0 {
		return "", err
	}
	def, err := h.running(ctx, uuid)
	if err != nil {
		return "", err
	}
	for _, k := range def.Guest().Disks {
		if !slices.Contains(g.Pair.Replication.Images, digestOf(k)) {
			return k.Image, nil
		}
	}
	return "", nil
}

// listImages adds the list of images to the metadata of a locked replica that a released agent has made, if it still exports them.
func (h *Secondaries) listImages(ctx context.Context, uuid string) error {
	g, err := h.o.Hypervisor.Guest(ctx, uuid)
	if err != nil || !isWhole(g) || len(g.Pair.Replication.Images) > 0 {
		return err
	}
	if why, err := h.doubt(ctx, g); err != nil || why != "" {
		return err
	}
	def, err := h.running(ctx, uuid)
	if err != nil {
		return err
	}
	mark, m := *g.Pair, *g.Pair.Replication
	m.Images, mark.Replication = digestsOf(def.Guest().Disks), &m
	return h.o.Hypervisor.SetPair(ctx, uuid, &mark)
}

// listImages makes a primary's metadata list the images that QEMU replicates now. A snapshot gives a disk another one.
func (t *orderRun) listImages(ctx context.Context) error {
	mark, m := t.mark, *t.mark.Replication
	disks := t.def.Guest().Disks
	images := digestsOf(disks[:min(m.Copied(), len(disks))])
	if len(t.detached) > 0 || slices.Equal(images, m.Images) {
		return nil
	}
	if current, _, err := t.copies(ctx); err != nil || !slices.Contains(current, m.Generation) {
		return err // the guest was restarted, perhaps with other images
	}
	defer t.Engine.o.Hold(t.o.GuestUUID())()
	g, err := t.Engine.o.Hypervisor.Guest(ctx, t.o.GuestUUID())
	if err != nil || g.Pair == nil || !hasCopy(*g.Pair) { // it has left its replica meanwhile
		return err
	}
	m.Images, mark.Replication = images, &m
	if err := t.Engine.o.Hypervisor.SetPair(ctx, g.UUID, &mark); err != nil {
		return err
	}
	t.mark = mark
	return nil
}

// isCopied reports whether a disk in the definition of a secondary is one of its primary's.
func isCopied(m ft.Replication, k ft.DiskSpec) bool {
	return slices.Contains(m.Order, k.Target) || len(m.Order) == 0 && m.Copied() > 0
}

func hasImage(disks []ft.DiskSpec, k ft.DiskSpec) bool {
	return slices.ContainsFunc(disks, func(o ft.DiskSpec) bool { return o.Image == k.Image })
}

// spare reports the images of disks that are not ours, before the definition that names them ends.
func (h *Secondaries) spare(ctx context.Context, uuid string, disks []ft.DiskSpec) error {
	hv := h.o.Hypervisor
	for _, k := range disks {
		there, err := hv.HasImage(ctx, k.Image)
		if err == nil && !there {
			continue
		}
		if there { // otherwise it may be in no storage pool
			if _, err := hv.SpareImage(ctx, uuid, k.Image, k.Format); err != nil { // for the descriptions of its snapshots
				return err
			}
		}
		h.o.Log.Warn().Err(err).Str("uuid", uuid).Str("image", k.Image).Msg("an image of a removed replica is kept, because it is not known to have been mirrored")
		if h.o.Kept != nil {
			h.o.Kept(k.Image)
		}
	}
	return nil
}

// unanswered reports whether libvirt has failed to answer. That says nothing about the images that it was asked to use.
func unanswered(err error) bool {
	var silent interface{ Unanswered() bool }
	return errors.As(err, &silent) && silent.Unanswered() || errors.Is(err, context.DeadlineExceeded)
}

// postpone ends an attempt to make a secondary from old images, and leaves it fenced, with the images, for the next attempt.
func (h *Secondaries) postpone(ctx context.Context, uuid string, generation int) error {
	hv := h.o.Hypervisor
	h.postponed.Store(uuid, generation)
	if err := hv.Destroy(ctx, uuid); err != nil {
		return err
	}
	g, err := hv.Guest(ctx, uuid)
	if err != nil || !isReplica(g) {
		return err
	}
	mark, m := *g.Pair, *g.Pair.Replication
	m.Outdated, mark.Replication = true, &m
	return hv.SetPair(ctx, uuid, &mark)
}
