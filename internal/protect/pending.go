package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// The definition for a guest's next start may name images that the running guest lacks (virsh attach-disk --config). Nothing
// mirrors them. So the pair is degraded, a switchover is refused, and a takeover starts the guest with the images that it ran with.

// pending refuses a guest whose next start would give it local images that it does not run with.
func (t *orderRun) pending(ctx context.Context) error {
	hv, uuid := t.Engine.o.Hypervisor, t.o.GuestUUID()
	home, err := hv.Home(ctx, uuid)
	if err != nil {
		return err
	}
	next, err := hv.Disks(home.Definition)
	if err != nil || !slices.ContainsFunc(next, func(k ft.DiskSpec) bool { return !t.runsWith(k) }) {
		return err
	}
	// A snapshot or a block job changes both definitions, perhaps since t.def was read.
	doc, err := hv.RunningXML(ctx, uuid)
	if err != nil {
		return err
	}
	live, err := hv.Disks(doc)
	if err != nil {
		return err
	}
	var why, more []string
	for _, k := range next {
		if i := diskNamed(live, k.Target); i < 0 {
			more = append(more, k.Target)
		} else if live[i].Image != k.Image && !t.runsWith(k) {
			why = append(why, fmt.Sprintf("%s another image, %s", k.Target, k.Image))
		}
	}
	_, local, err := hv.WithoutDisks(home.Definition, more)
	for _, k := range local {
		why = append(why, fmt.Sprintf("the new disk %s the image %s", k.Target, k.Image))
	}
	if err != nil || len(why) == 0 {
		return err
	}
	const until = ", which has no replica until the guest is restarted"
	return refuse(ft.RefusedDisk, "the definition of %s gives %s", t.mark.Name, strings.Join(why, until+", and ")+until)
}

// runsWith reports whether the guest had a disk with this image when the order began, or has it on shared storage.
func (t *orderRun) runsWith(k ft.DiskSpec) bool {
	all := t.def.Guest().Disks
	i := diskNamed(all, k.Target)
	return i >= 0 && all[i].Image == k.Image || slices.Contains(t.mark.Replication.Shared, k.Target)
}

func diskNamed(all []ft.DiskSpec, target string) int {
	return slices.IndexFunc(all, func(k ft.DiskSpec) bool { return k.Target == target })
}

// mirroredOnly returns a guest's own definition without the local disks that its replica lacks or has only in part, and these
// disks. If this host has a file with such a path, it is not the guest's.
func (h *Secondaries) mirroredOnly(ctx context.Context, g ft.Guest, doc string) (string, []ft.DiskSpec, error) {
	if !isReplica(g) {
		return doc, nil, nil
	}
	hv, m := h.o.Hypervisor, g.Pair.Replication
	here, err := hv.RunningXML(ctx, g.UUID)
	if err != nil {
		return "", nil, err
	}
	has, err := hv.Disks(here)
	wants, err2 := hv.Disks(doc)
	if err = errors.Join(err, err2); err != nil {
		return "", nil, err
	}
	var lacks []string
	for _, k := range wants {
		if !slices.Contains(m.Shared, k.Target) && (diskNamed(has, k.Target) < 0 || slices.Index(m.Order, k.Target) >= m.Copied()) {
			lacks = append(lacks, k.Target)
		}
	}
	return hv.WithoutDisks(doc, lacks)
}

// logLeftOut logs the disks that a takeover takes out of the guest's definition.
func (h *Secondaries) logLeftOut(ctx context.Context, g ft.Guest, def Definition) {
	home, err := def.Home(*promoted(g))
	if err != nil {
		return // storedHome reports it
	}
	_, gone, _ := h.mirroredOnly(ctx, g, home.Definition)
	for _, k := range gone {
		h.o.Log.Warn().Str("guest", g.Name).Str("disk", k.Target).Str("image", k.Image).Msg("the guest starts without a disk of its definition that has no replica")
	}
}
