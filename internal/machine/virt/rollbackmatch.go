package virt

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"libvirt.org/go/libvirtxml"
)

// A target name such as vdb does not identify a disk: when a disk is removed, the next one may take its name.

// inspectWithin limits each question about an image, including the wait for a connection to libvirt.
const inspectWithin = 15 * time.Second

// imageFiles answers questions about the images on this host.
type imageFiles interface {
	BackingFiles(ctx context.Context, image string) []string
	mayExist(ctx context.Context, image string) bool
}

// diskMatcher finds the guest's disk for each disk of a restore point.
type diskMatcher struct {
	storage sharing
	images  imageFiles
	// withoutData names the disks whose data the restore point does not have.
	withoutData []string
	point, own  []*libvirtxml.DomainDisk // those that have no partner yet

	// matched has the guest's name of each disk of the restore point that the guest still has, by the name in the restore point.
	matched map[string]string
	// replaced names the disks that are not matched with their namesakes, because their old images still exist.
	replaced []string
}

func (m *diskMatcher) match(ctx context.Context) {
	m.matched = map[string]string{}
	m.pair(func(was, is *libvirtxml.DomainDisk) bool { return was.WWN != "" && was.WWN == is.WWN })
	m.pair(func(was, is *libvirtxml.DomainDisk) bool { return was.Serial != "" && was.Serial == is.Serial })
	m.pair(func(was, is *libvirtxml.DomainDisk) bool {
		return m.storage.imageID(was) != "" && m.storage.imageID(was) == m.storage.imageID(is)
	})
	m.pairByBackingChain(ctx)
	if !m.isRenumbered() {
		m.pairByName(ctx)
	}
}

// pairByBackingChain matches the disks that have got an external snapshot.
func (m *diskMatcher) pairByBackingChain(ctx context.Context) {
	if len(m.point) == 0 {
		return
	}
	chains := map[*libvirtxml.DomainDisk][]string{}
	for _, is := range m.own {
		chains[is] = m.backingChain(ctx, is)
	}
	m.pair(func(was, is *libvirtxml.DomainDisk) bool { return slices.Contains(chains[is], m.storage.imageID(was)) })
}

// backingChain returns the backing files of a disk. It also reads the images' headers, because a definition does not list the backing
// files after a snapshot of a guest that is off.
func (m *diskMatcher) backingChain(ctx context.Context, disk *libvirtxml.DomainDisk) (chain []string) {
	for below := disk.BackingStore; below != nil && below.Source != nil; below = below.BackingStore {
		if id := m.storage.imageID(&libvirtxml.DomainDisk{Source: below.Source}); id != "" {
			chain = append(chain, id)
		}
	}
	if file := m.storage.file(disk); file != "" && formatOf(disk) == "qcow2" { // a guest can write any header to a raw image
		ctx, cancel := context.WithTimeout(ctx, inspectWithin)
		defer cancel()
		chain = append(chain, m.images.BackingFiles(ctx, file)...)
	}
	return chain
}

// pairByName matches the disks whose images have been moved, or have other paths on this host.
func (m *diskMatcher) pairByName(ctx context.Context) {
	isNamesake := func(was, is *libvirtxml.DomainDisk) bool {
		return was.Target.Dev == is.Target.Dev && was.Serial == is.Serial && was.WWN == is.WWN
	}
	for _, was := range m.point {
		if slices.ContainsFunc(m.own, func(is *libvirtxml.DomainDisk) bool { return isNamesake(was, is) && m.mayBeReplaced(ctx, was, is) }) {
			m.replaced = append(m.replaced, was.Target.Dev)
		}
	}
	m.pair(func(was, is *libvirtxml.DomainDisk) bool {
		return isNamesake(was, is) && !slices.Contains(m.replaced, was.Target.Dev)
	})
}

// mayBeReplaced reports whether a match of two disks could overwrite an unrelated image: the restore point's image still exists beside it.
func (m *diskMatcher) mayBeReplaced(ctx context.Context, was, is *libvirtxml.DomainDisk) bool {
	if is.ReadOnly != nil || slices.Contains(m.withoutData, was.Target.Dev) { // nothing is written to the disk
		return false
	}
	old := m.storage.file(was)
	if old == "" || !m.images.mayExist(ctx, old) {
		return false
	}
	if m.storage.poolOf(old) == "" { // the archive has chosen the path, so only a file in a storage pool is read
		return true
	}
	isCommitted := slices.Contains(m.backingChain(ctx, was), m.storage.imageID(is)) // blockcommit leaves the overlay behind
	return !isCommitted
}

// mayExist reports whether this host has an image, or cannot tell. A device counts only if the agent or a storage pool sees it.
func (c *Client) mayExist(ctx context.Context, image string) bool {
	ctx, cancel := context.WithTimeout(ctx, inspectWithin)
	defer cancel()
	if _, err := c.stat(ctx, image); err == nil {
		return true
	}
	if c.IsGone(ctx, image) {
		return false
	}
	has, err := c.HasImage(ctx, image)
	if errors.Is(err, errNoPool) { // such as the volume group of another host
		return !strings.HasPrefix(image, "/dev/")
	}
	return has || err != nil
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
