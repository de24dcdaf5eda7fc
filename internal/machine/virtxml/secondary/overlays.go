package secondary

import (
	"path"
	"slices"

	"libvirt.org/go/libvirtxml"
)

// OverlayOf returns the path of the empty overlay for a disk.
func OverlayOf(dir, target string) string { return path.Join(dir, "ftagent-left-"+target) }

// RelabelledSharedDisks returns the disks on shared storage whose files libvirt relabels when the QEMU process exits.
func (g *Definition) RelabelledSharedDisks() []libvirtxml.DomainDisk {
	return slices.DeleteFunc(slices.Clone(g.allDisks), func(x libvirtxml.DomainDisk) bool {
		labels := g.sharedLabelsOf(&x)
		return labels == nil || len(g.relabellingModels(*labels)) == 0
	})
}

// OverlaySnapshotXML returns the XML of an external snapshot of the given disks, whose overlays are in dir.
func (g *Definition) OverlaySnapshotXML(disks []libvirtxml.DomainDisk, dir string) (string, error) {
	var all libvirtxml.DomainSnapshotDisks
	for _, x := range g.allDisks {
		k := libvirtxml.DomainSnapshotDisk{Name: x.Target.Dev, Snapshot: "no"}
		if slices.ContainsFunc(disks, func(o libvirtxml.DomainDisk) bool { return o.Target.Dev == k.Name }) {
			k.Snapshot = "external"
			k.Source = &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: OverlayOf(dir, k.Name), SecLabel: g.withoutRelabelling(nil)}}
		}
		all.Disks = append(all.Disks, k)
	}
	return (&libvirtxml.DomainSnapshot{Disks: &all}).Marshal()
}
