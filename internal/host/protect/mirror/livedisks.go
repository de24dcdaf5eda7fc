package mirror

import (
	"context"

	"ftagent/internal/host/worker"
)

// libvirt forgets a disk that was attached only to the running guest when the guest stops, and its replicas then drop that disk.
// That is right if the guest's owner stops it. If the shutdown of its host does, the guest must come back with the disk.

// keepLiveDisks adds the disks that only a running guest has to its persistent definition.
func (d *Driver) keepLiveDisks(ctx context.Context, uuid string) error {
	if doc, err := d.withLiveDisks(ctx, uuid); doc == "" || err != nil { // Most guests have none, and need no exclusive access.
		return err
	}
	return d.Workers.Do(ctx, uuid, worker.Upkeep, func(ctx context.Context) error {
		doc, err := d.withLiveDisks(ctx, uuid) // The definition includes the metadata, which may have changed meanwhile.
		if doc == "" || err != nil {
			return err
		}
		if err := d.Hypervisor.Define(ctx, doc); err != nil {
			return err
		}
		return d.update(ctx, d.Lease(uuid), uuid) // Otherwise the new definition would count as a change that the replicas are missing.
	})
}

// withLiveDisks returns a guest's persistent definition with the disks that only the running guest has. It returns an empty string
// if there are none.
func (d *Driver) withLiveDisks(ctx context.Context, uuid string) (string, error) {
	original, err := d.Hypervisor.OriginalDefinition(ctx, uuid)
	if err != nil || original.Transient {
		return "", err
	}
	live, err := d.Hypervisor.PortableXML(ctx, uuid)
	if err != nil {
		return "", err
	}
	doc, err := d.Hypervisor.WithLiveDisks(original.Definition, live)
	if err != nil || doc == original.Definition {
		return "", err
	}
	return doc, nil
}
