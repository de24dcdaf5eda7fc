package livemigrate

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"ftagent/internal/ft"
)

// checks collects the results of one host's checks. Most of them compare what a guest needs with what this host, the
// destination, offers. Each result has the refusal code of its subject, such as ft.RefusedCPU, even if the check has passed.
type checks struct {
	host ft.HostID
	list []ft.Check
}

func (c *checks) add(r ft.CheckResult, code, format string, a ...any) {
	c.list = append(c.list, ft.Check{Code: code, Result: r, Host: c.host, Text: fmt.Sprintf(format, a...)})
}

func (c *checks) ok(code, format string, a ...any)   { c.add(ft.CheckOK, code, format, a...) }
func (c *checks) warn(code, format string, a ...any) { c.add(ft.CheckWarning, code, format, a...) }
func (c *checks) fail(code, format string, a ...any) { c.add(ft.CheckFails, code, format, a...) }

// JudgeNeeds compares what a guest needs with what its destination has. Anything that would make the migration fail is
// reported here, before data is sent. What cannot be determined is a warning.
func JudgeNeeds(host ft.HostID, n ft.GuestNeeds, offer ft.HostOffer) []ft.Check {
	c := &checks{host: host}
	c.version(n, offer)
	c.queues(n, offer)
	c.machine(n, offer)
	c.cpu(n, offer)
	c.pages(n, offer)
	c.cells(n, offer)
	for _, d := range n.Disks {
		c.disk(d, offer)
	}
	c.capacity(n, offer)
	for _, d := range n.Reads {
		c.readOnlyFile(d, offer)
	}
	for _, w := range n.Networks {
		c.network(w, offer)
	}
	for _, d := range n.HostDevices {
		c.fail(ft.RefusedHostDevice, "the guest uses a device of its host (%s), which cannot be migrated. Detach it first", d)
	}
	for _, d := range n.Devices {
		c.warn(ft.RefusedHostDevice, "the guest uses a device of its host (%s), so it can only move to a host that has the same device", d)
	}
	for _, b := range n.Blockers {
		c.blocker(b, n.Versions)
	}
	c.ports(offer)
	for _, e := range offer.Errors {
		c.warn(ft.RefusedHypervisor, "%s", e)
	}
	return c.list
}

// FirstFailure returns the refusal for the first failed check, or nil.
func FirstFailure(list []ft.Check) error {
	i := slices.IndexFunc(list, func(c ft.Check) bool { return c.Result == ft.CheckFails })
	if i < 0 {
		return nil
	}
	return ft.RefusalOn(list[i].Host, list[i].Code, list[i].Text)
}

// version compares the versions of QEMU and libvirt on the two hosts, ignoring the third number, which is for bug fixes. An
// older QEMU on the destination is a failure, because QEMU can only read a migration stream from the same or an older version.
// An older libvirt is only a warning, because it refuses a guest only if the guest uses a feature that it does not know.
func (c *checks) version(n ft.GuestNeeds, offer ft.HostOffer) {
	for _, v := range []struct {
		name        string
		from, to    uint64
		reportOlder func()
	}{
		{"QEMU", n.Versions.QEMU, offer.Versions.QEMU, func() {
			c.fail(ft.RefusedVersion, "QEMU is %s here, and the guest runs on %s. A guest cannot move to an older QEMU, so upgrade this host",
				ft.VersionText(offer.Versions.QEMU), ft.VersionText(n.Versions.QEMU))
		}},
		{"libvirt", n.Versions.Libvirt, offer.Versions.Libvirt, func() {
			c.warn(ft.RefusedVersion, "libvirt is %s here and %s on the source. It refuses the guest if the guest uses a feature that only the newer version has",
				ft.VersionText(offer.Versions.Libvirt), ft.VersionText(n.Versions.Libvirt))
		}},
	} {
		switch {
		case v.from == 0 || v.to == 0:
			c.warn(ft.RefusedVersion, "the versions of %s on the two hosts are not known", v.name)
		// a version is major*1000000 + minor*1000 + patch
		case v.to/1000 < v.from/1000:
			v.reportOlder()
		default:
			c.ok(ft.RefusedVersion, "%s is %s here and %s on the source", v.name, ft.VersionText(v.to), ft.VersionText(v.from))
		}
	}
}

// qemuChecksQueuesSince is the first QEMU version that refuses a guest whose virtio queues are longer than QEMU itself would
// make them.
const qemuChecksQueuesSince = 11001000

// queues fails if the destination's QEMU would refuse the guest because of its long virtio queues.
func (c *checks) queues(n ft.GuestNeeds, offer ft.HostOffer) {
	if n.LongQueues == "" || offer.Versions.QEMU < qemuChecksQueuesSince {
		return
	}
	c.fail(ft.RefusedVersion, "QEMU %s here refuses the guest, because the virtio queues of %s are longer than configured; shut the guest down and start it on this host",
		ft.VersionText(offer.Versions.QEMU), n.LongQueues)
}

// judgeCOLO checks that the QEMU versions on the source and on this host can both run COLO.
func judgeCOLO(host, source ft.HostID, sourceQEMU, localQEMU uint64) ft.Check {
	c := &checks{host: host}
	for _, qemu := range []uint64{localQEMU, sourceQEMU} {
		if why := ft.COLOFlaw(qemu); why != "" {
			c.fail(ft.RefusedVersion, "%s (QEMU is %s here and %s on %s)", why, ft.VersionText(localQEMU), ft.VersionText(sourceQEMU), source)
			return c.list[0]
		}
	}
	c.ok(ft.RefusedMechanism, "QEMU %s here and %s on %s have no known problem with COLO", ft.VersionText(localQEMU), ft.VersionText(sourceQEMU), source)
	return c.list[0]
}

func (c *checks) machine(n ft.GuestNeeds, offer ft.HostOffer) {
	if offer.MachineError != "" {
		c.fail(ft.RefusedMachine, "machine type %s (%s, %s) is not available: %s", n.Machine, n.Arch, n.VirtType, offer.MachineError)
		return
	}
	c.ok(ft.RefusedMachine, "machine type %s (%s, %s)", n.Machine, n.Arch, n.VirtType)
}

func (c *checks) cpu(n ft.GuestNeeds, offer ft.HostOffer) {
	switch {
	case n.CPU == "":
		c.ok(ft.RefusedCPU, "the guest does not specify a CPU model")
	case offer.CPU == ft.CPUFits:
		c.ok(ft.RefusedCPU, "the host's CPU has all features of the guest's CPU model")
	case offer.CPU == ft.CPUMissingFeatures:
		c.fail(ft.RefusedCPU, "the host's CPU is missing features of the guest's CPU model: %s", orElse(offer.CPUError, "see virsh hypervisor-cpu-compare"))
	default:
		c.warn(ft.RefusedCPU, "the guest's CPU cannot be compared: %s", orElse(offer.CPUError, "libvirt does not say why"))
	}
}

func orElse(s, other string) string {
	if s == "" {
		return other
	}
	return s
}

// cells checks that the NUMA cells exist that the guest's memory is bound to.
func (c *checks) cells(n ft.GuestNeeds, offer ft.HostOffer) {
	if len(n.HostCells) == 0 {
		return
	}
	missing := slices.DeleteFunc(slices.Clone(n.HostCells), func(cell int) bool { return slices.Contains(offer.Cells, cell) })
	switch {
	case offer.Cells == nil:
		c.warn(ft.RefusedNUMA, "the guest's memory is bound to NUMA cell %s, and libvirt does not report this host's cells", numbers(n.HostCells))
	case len(missing) > 0:
		c.fail(ft.RefusedNUMA, "the guest's memory is bound to NUMA cell %s, which this host does not have. Change <numatune> (and the nodemask of memory devices), and restart the guest", numbers(missing))
	default:
		c.ok(ft.RefusedNUMA, "the host has NUMA cell %s, to which the guest's memory is bound", numbers(n.HostCells))
	}
}

func numbers(n []int) string { return strings.Trim(fmt.Sprint(n), "[]") }

// pages compares the huge pages of each size that the guest needs with the free ones.
func (c *checks) pages(n ft.GuestNeeds, offer ft.HostOffer) {
	needs := n.Pages
	if len(needs) == 0 && n.HugePages {
		needs = []ft.PageNeed{{SizeKiB: n.PageKiB, MemoryMiB: n.MemoryMiB}}
	}
	for _, need := range needs {
		// the most free MiB in any matching page size, or -1 if there is no such size
		freeMiB := int64(-1)
		for _, p := range offer.HugePages {
			if need.SizeKiB == 0 || p.SizeKiB == need.SizeKiB {
				freeMiB = max(freeMiB, freeIn(p, need.Cells)*p.SizeKiB/1024)
			}
		}
		size := "huge pages"
		if need.SizeKiB > 0 {
			size = fmt.Sprintf("huge pages of %d KiB", need.SizeKiB)
		}
		if len(need.Cells) > 0 {
			size += fmt.Sprintf(" in NUMA cell %s", numbers(need.Cells))
		}
		switch {
		case freeMiB < 0:
			c.fail(ft.RefusedPages, "there are no %s", size)
		case freeMiB < need.MemoryMiB:
			c.fail(ft.RefusedPages, "%d MiB of %s are free, %d MiB are needed", freeMiB, size, need.MemoryMiB)
		default:
			c.ok(ft.RefusedPages, "%d MiB of %s are free, %d MiB are needed", freeMiB, size, need.MemoryMiB)
		}
	}
}

// freeIn counts the free pages in these NUMA cells. Without cells it counts all of them.
func freeIn(p ft.HugePages, cells []int) int64 {
	if len(cells) == 0 {
		return p.Free
	}
	n := int64(0)
	for _, c := range cells {
		n += p.FreeOf[c]
	}
	return n
}

// disk checks that the file of a shared disk exists. For a disk that is copied, it checks that the file exists or that
// there is a storage pool in which libvirt can create it.
func (c *checks) disk(d ft.DiskNeed, offer ft.HostOffer) {
	exists, checked := offer.Paths[d.Path]
	mustCreate := d.Copy && checked && !exists
	isOtherFile := d.Inode != 0 && offer.Inodes[d.Path] != d.Inode
	switch {
	case d.Path != "" && isPoolInactive(d, offer):
		c.fail(ft.RefusedDisk, "%s is in storage pool %s, which is not active here", d.Target, d.Pool)
	case d.Path == "" && d.Pool == "":
		c.ok(ft.RefusedDisk, "%s is on the network", d.Target)
	case offer.Pools == nil && (d.Path == "" || mustCreate):
		c.warn(ft.RefusedDisk, "this host's storage pools are not known, so %s cannot be checked. Is virtstoraged running?", d.Target)
	case d.Path == "":
		if !hasPool(offer.Pools, d.Pool) {
			c.fail(ft.RefusedDisk, "%s is in storage pool %s, which is not active here", d.Target, d.Pool)
			return
		}
		c.ok(ft.RefusedDisk, "storage pool %s (%s) is active", d.Pool, d.Target)
	case !checked && d.Inode != 0 && d.Copy:
		c.fail(ft.RefusedDisk, "it is not known whether %s (%s) is the same file here. If all hosts share its directory, add that to libvirt.shared_paths, or let ftagent list it", d.Path, d.Target)
	case !checked:
		c.warn(ft.RefusedDisk, "it is not known whether %s (%s) exists", d.Path, d.Target)
	case !d.Copy && exists && isOtherFile:
		c.fail(ft.RefusedDisk, "%s (%s) is on shared storage at the source, but is a different file here. Is the same export mounted?", d.Path, d.Target)
	case !d.Copy && exists:
		c.ok(ft.RefusedDisk, "%s (%s) exists", d.Path, d.Target)
	case !d.Copy:
		c.fail(ft.RefusedDisk, "%s (%s) does not exist here, although it is on shared storage at the source. Is it mounted?", d.Path, d.Target)
	case exists:
		c.warn(ft.RefusedDisk, "%s (%s) already exists and will be overwritten", d.Path, d.Target)
	case poolAt(offer.Pools, path.Dir(d.Path)) == nil:
		c.fail(ft.RefusedDisk, "%s is to be copied to %s, where there is no active storage pool. Define one with that target, or create the file", d.Target, path.Dir(d.Path))
	default:
		c.ok(ft.RefusedDisk, "%d GiB of %s will be copied into storage pool %s", d.GiB, d.Target, poolAt(offer.Pools, path.Dir(d.Path)).Name)
	}
}

// capacity checks that each pool has space for everything that is copied into it.
func (c *checks) capacity(n ft.GuestNeeds, offer ft.HostOffer) {
	gibByDir := map[string]int64{}
	for _, d := range n.Disks {
		if d.Copy && d.Path != "" && !offer.Paths[d.Path] {
			gibByDir[path.Dir(d.Path)] += d.GiB + d.ReserveGiB
		}
	}
	for _, p := range offer.Pools { // in a fixed order, unlike the map
		switch need := gibByDir[path.Clean(p.Path)]; {
		case p.Path == "" || need <= p.FreeGiB:
		case p.FreeGiB == 0:
			c.fail(ft.RefusedDisk, "storage pool %s has less than 1 GiB free, but the copy needs %d GiB, because each disk is rounded up to whole GiB", p.Name, need)
		default:
			c.fail(ft.RefusedDisk, "storage pool %s has %d GiB free, but %d GiB must be copied into it", p.Name, p.FreeGiB, need)
		}
	}
}

// isPoolInactive reports whether a disk is in a storage pool that is known not to be active on the destination.
func isPoolInactive(d ft.DiskNeed, offer ft.HostOffer) bool {
	return d.Pool != "" && offer.Pools != nil && !hasPool(offer.Pools, d.Pool)
}

func hasPool(pools []ft.Pool, name string) bool {
	return slices.ContainsFunc(pools, func(p ft.Pool) bool { return p.Name == name })
}

// poolAt returns the storage pool whose target is the directory dir, or nil if there is none.
func poolAt(pools []ft.Pool, dir string) *ft.Pool {
	i := slices.IndexFunc(pools, func(p ft.Pool) bool { return p.Path != "" && path.Clean(p.Path) == dir })
	if i < 0 {
		return nil
	}
	return &pools[i]
}

func (c *checks) network(need ft.NetworkNeed, offer ft.HostOffer) {
	name := need.Interface
	kind := "bridge or interface"
	all := offer.Interfaces
	if need.Network != "" {
		name = need.Network
		kind = "libvirt network"
		all = offer.Networks
	}
	switch {
	case slices.Contains(all, name):
		c.ok(ft.RefusedNetwork, "%s %s exists", kind, name)
	case all == nil:
		c.warn(ft.RefusedNetwork, "it is not known whether %s %s exists", kind, name)
	default:
		c.fail(ft.RefusedNetwork, "there is no active %s %s", kind, name)
	}
}

// ports checks that the destination's libvirt accepts connections from other hosts, and has a free port for the migration.
func (c *checks) ports(offer ft.HostOffer) {
	switch {
	case offer.Port > 0 && !offer.Listens:
		c.fail(ft.RefusedPorts, "nothing is listening on port %d, which other hosts connect to (libvirt.migration_uri). Start libvirtd-tls.socket or virtproxyd-tls.socket", offer.Port)
	case offer.Port > 0:
		c.ok(ft.RefusedPorts, "libvirt listens on port %d", offer.Port)
	}
	switch {
	case offer.PortsAll == 0:
		c.warn(ft.RefusedPorts, "it is not known which migration ports are free")
	case offer.PortsFree == 0:
		c.fail(ft.RefusedPorts, "none of the %d migration ports is free", offer.PortsAll)
	default:
		c.ok(ft.RefusedPorts, "%d of the %d migration ports are free", offer.PortsFree, offer.PortsAll)
	}
}
