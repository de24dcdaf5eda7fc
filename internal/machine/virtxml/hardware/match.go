package hardware

import (
	"maps"
	"slices"

	"ftagent/internal/machine/virtxml/diskxml"

	"libvirt.org/go/libvirtxml"
)

// A rollback returns a guest to a restore point (a backup). This file decides which of the guest's disks correspond to the
// disks in the restore point. A target name such as vdb is not enough, because a new disk may reuse the name of a removed one,
// and a wrong match would overwrite an unrelated image.

// diskMatcher finds the guest's disk for each disk of a restore point.
type diskMatcher struct {
	storage diskxml.Storage
	host    Host
	// withoutData names the disks whose data the restore point does not have.
	withoutData                    []string
	unmatchedOld, unmatchedCurrent []*libvirtxml.DomainDisk // These are the unmatched disks of the restore point and of the guest.

	// matched maps the name of each matched disk in the restore point to its current name in the guest.
	matched map[string]string
	// replaced names the disks that were not matched with the guest's disk of the same name, because their old images still
	// exist.
	replaced []string
}

// match matches the disks by WWN, serial number, image, backing chain and finally name, in this order.
func (m *diskMatcher) match() {
	m.matched = map[string]string{}
	m.matchBy(func(old, current *libvirtxml.DomainDisk) bool { return old.WWN != "" && old.WWN == current.WWN })
	m.matchBy(func(old, current *libvirtxml.DomainDisk) bool {
		return old.Serial != "" && old.Serial == current.Serial
	})
	m.matchBy(func(old, current *libvirtxml.DomainDisk) bool {
		return m.storage.ImageID(old) != "" && m.storage.ImageID(old) == m.storage.ImageID(current)
	})
	m.matchByBackingChain()
	if !m.isRenumbered() {
		m.matchByName()
	}
}

// matchByBackingChain matches the disks whose old image has become a backing file through an external snapshot.
func (m *diskMatcher) matchByBackingChain() {
	if len(m.unmatchedOld) == 0 {
		return
	}
	chains := map[*libvirtxml.DomainDisk][]string{}
	for _, current := range m.unmatchedCurrent {
		chains[current] = m.backingChain(current)
	}
	m.matchBy(func(old, current *libvirtxml.DomainDisk) bool {
		return slices.Contains(chains[current], m.storage.ImageID(old))
	})
}

// backingChain returns the backing files of a disk. It also reads the images' headers, because the definition does not list the
// backing files after a snapshot of a guest that is shut off.
func (m *diskMatcher) backingChain(disk *libvirtxml.DomainDisk) (chain []string) {
	for below := disk.BackingStore; below != nil && below.Source != nil; below = below.BackingStore {
		if id := m.storage.ImageID(&libvirtxml.DomainDisk{Source: below.Source}); id != "" {
			chain = append(chain, id)
		}
	}
	if file := m.storage.File(disk); file != "" && diskxml.Format(disk) == "qcow2" { // A guest can write a forged header to a raw image.
		chain = append(chain, m.host.BackingFiles(file)...)
	}
	return chain
}

// matchByName matches disks with the same name, serial number and WWN. Their images have been moved, or have other paths on this
// host.
func (m *diskMatcher) matchByName() {
	isNamesake := func(old, current *libvirtxml.DomainDisk) bool {
		return old.Target.Dev == current.Target.Dev && old.Serial == current.Serial && old.WWN == current.WWN
	}
	for _, old := range m.unmatchedOld {
		if slices.ContainsFunc(m.unmatchedCurrent, func(current *libvirtxml.DomainDisk) bool {
			return isNamesake(old, current) && m.mayBeReplaced(old, current)
		}) {
			m.replaced = append(m.replaced, old.Target.Dev)
		}
	}
	m.matchBy(func(old, current *libvirtxml.DomainDisk) bool {
		return isNamesake(old, current) && !slices.Contains(m.replaced, old.Target.Dev)
	})
}

// mayBeReplaced reports whether matching two disks could overwrite an unrelated image, because the restore point's image still
// exists in addition to the current one.
func (m *diskMatcher) mayBeReplaced(old, current *libvirtxml.DomainDisk) bool {
	if current.ReadOnly != nil || slices.Contains(m.withoutData, old.Target.Dev) { // The rollback writes nothing to this disk.
		return false
	}
	oldFile := m.storage.File(old)
	if oldFile == "" || !m.host.MayExist(oldFile) {
		return false
	}
	if m.storage.PoolOf(oldFile) == "" { // The archive has supplied the path, so only a file in a storage pool may be read.
		return true
	}
	isCommitted := slices.Contains(m.backingChain(old), m.storage.ImageID(current)) // blockcommit leaves the overlay behind.
	return !isCommitted
}

// matchBy matches the remaining disks by one criterion. Ambiguous disks are left for the next criterion.
func (m *diskMatcher) matchBy(isSame func(old, current *libvirtxml.DomainDisk) bool) {
	for _, old := range slices.Clone(m.unmatchedOld) {
		candidates := disksWhere(m.unmatchedCurrent, func(current *libvirtxml.DomainDisk) bool { return isSame(old, current) })
		if len(candidates) != 1 {
			continue
		}
		current := candidates[0]
		rivals := disksWhere(m.unmatchedOld, func(other *libvirtxml.DomainDisk) bool { return isSame(other, current) })
		if len(rivals) != 1 {
			continue
		}
		m.matched[old.Target.Dev] = current.Target.Dev
		m.unmatchedOld = disksWhere(m.unmatchedOld, func(other *libvirtxml.DomainDisk) bool { return other != old })
		m.unmatchedCurrent = disksWhere(m.unmatchedCurrent, func(other *libvirtxml.DomainDisk) bool { return other != current })
	}
}

// isRenumbered reports whether a matched disk has changed its name. The names of the other disks are then unreliable too.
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
