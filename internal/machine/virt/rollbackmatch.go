package virt

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"libvirt.org/go/libvirtxml"
)

// A target name such as vdb does not identify a disk: when a disk is removed, the next one may take its name.

// diskMatcher finds the guest's disk for each disk of a restore point.
type diskMatcher struct {
	point, own []*libvirtxml.DomainDisk // those that have no partner yet
	matched    map[string]string
}

// matchDisks returns the guest's name of each disk of a restore point that the guest still has, by the name in the restore point.
func (s sharing) matchDisks(point, own *libvirtxml.Domain) map[string]string {
	m := diskMatcher{point: hardDisks(point), own: hardDisks(own), matched: map[string]string{}}
	m.pair(func(was, is *libvirtxml.DomainDisk) bool { return was.WWN != "" && was.WWN == is.WWN })
	m.pair(func(was, is *libvirtxml.DomainDisk) bool { return was.Serial != "" && was.Serial == is.Serial })
	m.pair(func(was, is *libvirtxml.DomainDisk) bool {
		return s.imageID(was) != "" && s.imageID(was) == s.imageID(is)
	})
	m.pair(func(was, is *libvirtxml.DomainDisk) bool { return s.isBackedBy(is, was) })
	if !m.isRenumbered() { // the image may have been moved, or have another path on this host
		m.pair(func(was, is *libvirtxml.DomainDisk) bool {
			return was.Target.Dev == is.Target.Dev && was.Serial == is.Serial && was.WWN == is.WWN
		})
	}
	return m.matched
}

// pair matches the disks that are the same by one criterion. It leaves a disk that has several candidates to the next criterion.
func (m *diskMatcher) pair(isSame func(was, is *libvirtxml.DomainDisk) bool) {
	for _, was := range slices.Clone(m.point) {
		candidates := disksWhere(m.own, func(is *libvirtxml.DomainDisk) bool { return isSame(was, is) })
		if len(candidates) != 1 {
			continue
		}
		is := candidates[0]
		rivals := disksWhere(m.point, func(other *libvirtxml.DomainDisk) bool { return isSame(other, is) })
		if len(rivals) != 1 {
			continue
		}
		m.matched[was.Target.Dev] = is.Target.Dev
		m.point = disksWhere(m.point, func(other *libvirtxml.DomainDisk) bool { return other != was })
		m.own = disksWhere(m.own, func(other *libvirtxml.DomainDisk) bool { return other != is })
	}
}

// isRenumbered reports whether a disk is known to have another name now. The names of the other disks then prove nothing.
func (m *diskMatcher) isRenumbered() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(m.matched)), func(name string) bool { return m.matched[name] != name })
}

func disksWhere(all []*libvirtxml.DomainDisk, isWanted func(*libvirtxml.DomainDisk) bool) (wanted []*libvirtxml.DomainDisk) {
	for _, disk := range all {
		if isWanted(disk) {
			wanted = append(wanted, disk)
		}
	}
	return wanted
}

// hardDisks returns the disks of a definition without its CD-ROM and floppy drives.
func hardDisks(d *libvirtxml.Domain) (all []*libvirtxml.DomainDisk) {
	for i := range d.Devices.Disks {
		if disk := &d.Devices.Disks[i]; disk.Target != nil && !isDrive(disk) {
			all = append(all, disk)
		}
	}
	return all
}

// imageID returns the path of a disk's image, or its address if the image is on the network.
func (s sharing) imageID(disk *libvirtxml.DomainDisk) string {
	return cmp.Or(s.file(disk), strings.Join(sourceOf(disk), " "))
}

// isBackedBy reports whether the image of one disk is a backing file of another, as after an external snapshot.
func (s sharing) isBackedBy(disk, base *libvirtxml.DomainDisk) bool {
	for below := disk.BackingStore; below != nil && below.Source != nil; below = below.BackingStore {
		if s.imageID(&libvirtxml.DomainDisk{Source: below.Source}) == s.imageID(base) {
			return true
		}
	}
	return false
}
