package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// A guest's snapshots and backup checkpoints are its owner's. They are in the images and in the libvirt of the host where they
// were made. After a switch or a failover those images are the replica: QEMU writes to them as the guest would, so the snapshots
// stay intact, and the bitmaps of the checkpoints record what the guest writes elsewhere.

// Snapshotter is the part of libvirt that knows a guest's snapshots and backups.
type Snapshotter interface {
	// RestorePoints returns the snapshots and backup checkpoints of a guest; nil: it has none.
	RestorePoints(ctx context.Context, uuid string) (*ft.RestorePoints, error)
	// RunningJob names the job that libvirt carries out for a guest, such as "a backup"; empty: there is none.
	RunningJob(ctx context.Context, uuid string) (string, error)
	// SnapshotsBelowQuorum reports whether libvirt can take an internal snapshot of a mirrored guest.
	SnapshotsBelowQuorum(ctx context.Context) (bool, error)
	// SpareImage reports whether an image of a guest belongs to a snapshot. If so, it saves what libvirt would forget with the guest.
	SpareImage(ctx context.Context, uuid, image, format string) (bool, error)
}

// ReadOwned adds to the result of Read what the guest's owner has made or has running, and what protection changes for them.
func ReadOwned(ctx context.Context, hv Hypervisor, g ft.GuestSpec, kind ft.Mechanism) (_ ft.GuestSpec, err error) {
	if g.RestorePoints, err = hv.RestorePoints(ctx, g.UUID); err != nil {
		return g, err
	}
	s, err := hv.OpenSession(ctx, g.UUID)
	if err != nil {
		return g, err
	}
	defer s.Close()
	if g.Job, err = ownersJob(ctx, hv, NewPrimary(s), g.UUID); err != nil {
		return g, err
	}
	if g.Notes, err = mediaNotes(ctx, hv, g.UUID, kind); err != nil {
		return g, err
	}
	if kind != ft.MechanismMirror || !slices.ContainsFunc(g.Disks, func(k ft.DiskSpec) bool { return k.Format == "qcow2" }) {
		return g, nil
	}
	can, err := hv.SnapshotsBelowQuorum(ctx)
	if err == nil && !can {
		g.Notes = append(g.Notes, "while it is mirrored, its host's libvirt (older than 10.9) cannot take or delete internal snapshots: "+
			"put \"ftctl backup "+ft.PairName(g.Name)+" --\" before virsh snapshot-create-as and snapshot-delete")
	}
	return g, err
}

// ownersJob names what libvirt does with a guest for its owner; empty: nothing.
func ownersJob(ctx context.Context, hv Hypervisor, p *Primary, uuid string) (string, error) {
	if name, err := hv.RunningJob(ctx, uuid); name != "" || err != nil {
		return name, err
	}
	id, err := p.blockJob(ctx)
	if id == "" {
		return "", err
	}
	return "block job " + id, nil
}

// blockJob returns the id of a block job that runs and is not ours; empty: there is none.
func (p *Primary) blockJob(ctx context.Context) (first string, err error) {
	all, err := p.jobs(ctx)
	for id, j := range all {
		ours := generationOf(id, "resync") > 0 || strings.HasPrefix(id, variablesExport)
		runs := slices.Contains([]string{"backup", "commit", "mirror", "stream"}, j.Type) && j.Status != "concluded" && j.Status != "null"
		if runs && !ours && (first == "" || id < first) {
			first = id
		}
	}
	return first, err
}

// idle refuses a switch that would break a job of the guest's owner.
func (t *orderRun) idle(ctx context.Context) error {
	name, err := ownersJob(ctx, t.Engine.o.Hypervisor, t.p, t.o.GuestUUID())
	if name == "" {
		return err
	}
	return ft.BusyWith(t.mark.Name, name)
}

// stopOurServer stops the NBD server that a switch has started. QEMU has only one, and that of a pull backup is left alone.
func (p *Primary) stopOurServer(ctx context.Context) error {
	id, err := p.blockJob(ctx)
	if err == nil && id != "" {
		var exports []args
		if err = p.q.m.QMP(ctx, "query-block-exports", nil, &exports); len(exports) > 0 {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("look for a backup: %w", err)
	}
	return p.q.may(ctx, "nbd-server-stop", nil)
}

// Unused reports whether an image exists, and is the disk of no guest of this host that could be protected.
func Unused(ctx context.Context, hv Hypervisor, image string) (bool, error) {
	if there, err := hv.HasImage(ctx, image); err != nil || !there {
		return false, err
	}
	guests, err := hv.Guests(ctx)
	for _, g := range guests {
		doc, err := hv.DomainXML(ctx, g.UUID)
		if err != nil {
			return false, err
		}
		if def, err := hv.ReadSpec(doc); err == nil && slices.ContainsFunc(def.Guest().Disks, func(k ft.DiskSpec) bool { return k.Image == image }) {
			return false, nil
		}
	}
	return err == nil, err
}

// deleteImage deletes an image of a secondary, unless it belongs to a snapshot. Then it is the image that the guest has left, and no
// other has that snapshot. It stays where it is, because libvirt cannot rename an image.
func (h *Secondaries) deleteImage(ctx context.Context, uuid string, i image) error {
	hv := h.o.Hypervisor
	if !i.overlay {
		spared, err := hv.SpareImage(ctx, uuid, i.path, i.format)
		if err != nil {
			return fmt.Errorf("snapshots in %s: %w", i.path, err)
		}
		if spared {
			h.o.Log.Warn().Str("uuid", uuid).Str("image", i.path).Msg("the image of a removed replica is kept, because it has snapshots: delete it when they are not needed")
			if h.o.Kept != nil {
				h.o.Kept(i.path)
			}
			return nil
		}
	}
	return hv.DeleteImage(ctx, i.path)
}
