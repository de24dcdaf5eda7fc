package secondary

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// A mirrored guest may have disks on storage that other hosts use too. These disks are not mirrored. Which disks count as
// shared is decided when the guest is protected, and is recorded in its metadata.

// isShared reports whether a disk is on storage that other hosts use too. For a protected guest, the metadata decides.
func (g *Definition) isShared(x *libvirtxml.DomainDisk) bool {
	if g.replication == nil {
		return g.storage.IsShared(x)
	}
	d, _ := diskxml.ReadWritable(x)
	return slices.Contains(g.replication.Shared, d.Target)
}

// recordedReplication returns a guest's replication state if its metadata already records which disks are shared. It returns
// nil if the guest is not protected yet.
func recordedReplication(uuid string, m *libvirtxml.DomainMetadata) *ft.Replication {
	if m == nil {
		return nil
	}
	meta, err := metadata.ParsePair(m.XML)
	if err != nil || meta.Metadata == nil || !meta.BelongsTo(uuid) {
		return nil
	}
	replication := meta.Metadata.Replication
	if replication == nil {
		return nil
	}
	// The generation numbers the guest's replicas. A guest that is being protected again already has one before its shared
	// disks are recorded, so check Disk too.
	notSetUp := replication.Generation == 0 || replication.Disk == ""
	notProtected := replication.State == ft.ProtectionUnprotected || replication.State == ft.ProtectionUnknown
	if len(replication.Shared) == 0 && notSetUp && notProtected {
		return nil
	}
	return replication
}

// recordSharedDisk records a disk on shared storage in g.guest.Shared, and returns the reasons why the disk is unsupported. The
// caller leaves such a disk out of the replica's definition, because the waiting process must not open it. The guest's original
// definition, which is used after a failover, keeps the disk.
func (g *Definition) recordSharedDisk(x *libvirtxml.DomainDisk) (why []string) {
	d, _ := diskxml.ReadWritable(x)
	g.guest.Shared = append(g.guest.Shared, ft.SharedDisk{Target: d.Target, Path: g.storage.File(x), Device: aliasOf(x.Alias)})
	if x.Device == "lun" {
		why = append(why, "is passed through (device='lun')")
	}
	if diskxml.OwnEncryption(x) != nil {
		why = append(why, "is on shared storage and encrypted")
	}
	return why
}

// sharedDiskNames returns the target names of the guest's disks on shared storage. A secondary's definition omits these disks, but its
// metadata names them.
func (g *Definition) sharedDiskNames() (names []string) {
	if g.replication != nil {
		return g.replication.Shared
	}
	for _, d := range g.guest.Shared {
		names = append(names, d.Target)
	}
	return names
}
