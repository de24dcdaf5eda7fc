package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// A guest's persistent definition may name images that the running guest does not have, as after virsh attach-disk --config.
// Nothing mirrors these images. So the guest is reported as degraded, a switchover is refused, and a failover starts the guest
// with the images that it was running with.

// checkNextStart refuses a guest whose next start would give it local images that it is not running with.
func (j *Job) checkNextStart(ctx context.Context) error {
	hv := j.Hypervisor
	uuid := j.Order.GuestUUID()
	original, err := hv.OriginalDefinition(ctx, uuid)
	if err != nil {
		return err
	}
	next, err := hv.Disks(original.Definition)
	if err != nil || !slices.ContainsFunc(next, func(disk ft.DiskSpec) bool { return !j.runsWith(disk) }) {
		return err
	}
	// Read the live definition again. A snapshot or a block job changes both definitions, and may have done so since the job
	// began.
	doc, err := hv.RunningXML(ctx, uuid)
	if err != nil {
		return err
	}
	live, err := hv.Disks(doc)
	if err != nil {
		return err
	}
	const noReplica = "which has no replica until then"
	var reasons, added []string
	for _, spec := range next {
		switch i := diskNamed(live, spec.Target); {
		case j.runsWith(spec) || i >= 0 && live[i].Image == spec.Image:
		// A new disk is harmless if it is on shared storage. WithoutDisks picks out the local ones below.
		case i < 0 || slices.Contains(j.Metadata.Replication.Shared, spec.Target):
			added = append(added, spec.Target)
		default:
			reasons = append(reasons, fmt.Sprintf("its next start gives %s the image %s, %s", spec.Target, spec.Image, noReplica))
		}
	}
	_, local, err := hv.WithoutDisks(original.Definition, added)
	for _, spec := range local {
		reasons = append(reasons, fmt.Sprintf("its next start adds %s, %s. If you do not want that, run %s",
			spec.Image, noReplica, text.Command("virsh detach-disk {} --config", j.Definition.Guest().Name, spec.Target)))
	}
	if err != nil || len(reasons) == 0 {
		return err
	}
	return protect.Refuse(ft.RefusedDisk, "%s", strings.Join(reasons, "; "))
}

// runsWith reports whether the guest had a disk with this target name and image when the job began.
func (j *Job) runsWith(disk ft.DiskSpec) bool {
	g := j.Definition.Guest()
	if i := diskNamed(g.Disks, disk.Target); i >= 0 {
		return g.Disks[i].Image == disk.Image
	}
	return slices.ContainsFunc(g.Shared, func(s ft.SharedDisk) bool { return s.Target == disk.Target && s.Path == disk.Image })
}

// diskNamed returns the index of the disk with a target name, or -1.
func diskNamed(all []ft.DiskSpec, target string) int {
	return slices.IndexFunc(all, func(disk ft.DiskSpec) bool { return disk.Target == target })
}

// mirroredOnly removes from a guest's original definition the local disks that the replica g does not have or has only in part.
// It returns the new definition and the removed disks. A file on this host at the path of such a disk is not the guest's data,
// so a failover must not attach it.
func (r *Replicas) mirroredOnly(ctx context.Context, g ft.Guest, doc string) (string, []ft.DiskSpec, error) {
	if !isReplica(g) {
		return doc, nil, nil
	}
	hv := r.Hypervisor
	m := g.Pair.Replication
	runningDoc, err := hv.RunningXML(ctx, g.UUID)
	if err != nil {
		return "", nil, err
	}
	present, err := hv.Disks(runningDoc)
	wanted, wantedErr := hv.Disks(doc)
	if err = errors.Join(err, wantedErr); err != nil {
		return "", nil, err
	}
	var omit []string
	for _, disk := range wanted {
		if !slices.Contains(m.Shared, disk.Target) && (diskNamed(present, disk.Target) < 0 || slices.Index(m.DiskOrder, disk.Target) >= m.Copied()) {
			omit = append(omit, disk.Target)
		}
	}
	missing, err := r.missingReadOnly(ctx, doc)
	loaded, wantedErr := hv.Media(runningDoc)
	if err = errors.Join(err, wantedErr); err != nil {
		return "", nil, err
	}
	for _, k := range missing { // Replace a missing read-only disk with the one that the guest was running with, or omit it.
		if i := mediumNamed(loaded, k.Target); i < 0 {
			omit = append(omit, k.Target)
		} else if doc, err = hv.WithMedia(doc, loaded[i:i+1]); err != nil {
			return "", nil, err
		}
	}
	return hv.WithoutDisks(doc, omit)
}

// missingReadOnly returns the read-only disks of a definition whose images do not exist on this host. libvirt would not start a
// guest with them.
func (r *Replicas) missingReadOnly(ctx context.Context, doc string) (missing []ft.Medium, err error) {
	all, err := r.Hypervisor.Media(doc)
	for _, disk := range all {
		if disk.Drive || disk.Path == "" {
			continue
		}
		state, err := r.Hypervisor.FileState(ctx, disk.Path)
		if err != nil {
			return nil, err
		}
		if state == ft.FileMissing {
			missing = append(missing, disk)
		}
	}
	return missing, err
}

// readOnlyDiskProblem describes a read-only disk that a failover would have to omit or replace, or returns an empty string.
func (r *Replicas) readOnlyDiskProblem(ctx context.Context, g ft.Guest, def protect.Definition) (string, error) {
	original, err := def.OriginalDefinition(g.Pair.AsPrimary())
	if err != nil {
		return "", err
	}
	missing, err := r.missingReadOnly(ctx, original.Definition)
	if len(missing) == 0 {
		return "", err
	}
	return fmt.Sprintf("%s does not exist, but the guest's persistent definition uses it as the read-only disk %s", missing[0].Path, missing[0].Target), nil
}

// recordLeftOut remembers which of the disks that the replica g has in full are not in failoverDoc, the definition that a failover
// would use.
func (r *Replicas) recordLeftOut(g ft.Guest, def protect.Definition, failoverDoc string) error {
	kept, err := r.Hypervisor.Disks(failoverDoc)
	if err != nil {
		return err
	}
	var leftOut []string
	for _, disk := range def.Guest().Disks {
		if diskNamed(kept, disk.Target) < 0 && protect.IsCopied(*g.Pair.Replication, disk) {
			leftOut = append(leftOut, disk.Target)
		}
	}
	memoryOf(r.Workers, g.UUID).lastCheck.Change(func(c *lastCheck) { c.leftOut = leftOut })
	return nil
}

// logLeftOut logs the disks that a takeover removes from the guest's definition.
func (r *Replicas) logLeftOut(ctx context.Context, g ft.Guest, def protect.Definition) {
	original, err := def.OriginalDefinition(g.Pair.AsPrimary())
	if err != nil {
		return // storedOriginal reports this error.
	}
	_, gone, _ := r.mirroredOnly(ctx, g, original.Definition)
	for _, disk := range gone {
		r.Log.Warn().Str("guest", g.Name).Str("disk", disk.Target).Str("image", disk.Image).Msg("starting the guest without a disk that is in its definition but has no replica")
	}
}
