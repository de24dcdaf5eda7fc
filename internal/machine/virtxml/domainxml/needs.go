package domainxml

import (
	"encoding/xml"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"

	"libvirt.org/go/libvirtxml"
)

// This file reads from a guest's libvirt XML what the guest needs from the destination of a live migration: machine type, CPU,
// huge pages, NUMA cells, networks and files. It also finds blockers, which are settings that rule out a migration.

// needsXML is the part of a running domain that its destination must match, or that prevents a migration.
type needsXML struct {
	XMLName       xml.Name                        `xml:"domain"`
	Type          string                          `xml:"type,attr"`
	OS            osXML                           `xml:"os"`
	CPU           *libvirtxml.DomainCPU           `xml:"cpu"`
	Timers        []libvirtxml.DomainTimer        `xml:"clock>timer"`
	Memory        *libvirtxml.DomainMemory        `xml:"memory"`
	MemoryBacking *libvirtxml.DomainMemoryBacking `xml:"memoryBacking"`
	NUMATune      *libvirtxml.DomainNUMATune      `xml:"numatune"`
	Devices       struct {
		Emulator    string                        `xml:"emulator"`
		Disks       []libvirtxml.DomainDisk       `xml:"disk"`
		Interfaces  []interfaceXML                `xml:"interface"`
		Hostdevs    []hostdevXML                  `xml:"hostdev"`
		Filesystems []libvirtxml.DomainFilesystem `xml:"filesystem"`
		Shmems      []libvirtxml.DomainShmem      `xml:"shmem"`
		Memory      []memoryDeviceXML             `xml:"memory"`
	} `xml:"devices"`
}

type osXML struct {
	Type struct {
		Arch    string `xml:"arch,attr"`
		Machine string `xml:"machine,attr"`
	} `xml:"type"`
	Kernel string `xml:"kernel"`
	Initrd string `xml:"initrd"`
	DTB    string `xml:"dtb"`
	Loader string `xml:"loader"`
}

// interfaceXML is an interface of a running guest. If it is on a libvirt network, its type and the rest of its source
// describe what that network uses on this host (a bridge, a device). libvirtxml would take that for the interface's own
// type.
type interfaceXML struct {
	Type   string `xml:"type,attr"`
	Source struct {
		Network string `xml:"network,attr"`
		Bridge  string `xml:"bridge,attr"`
		Dev     string `xml:"dev,attr"`
	} `xml:"source"`
	Teaming teamingXML `xml:"teaming"`
}

// teamingXML is an interface's <teaming> element. Its type is "transient" for a device that QEMU unplugs during a migration,
// while the other interface of the team continues.
type teamingXML struct {
	Type string `xml:"type,attr"`
}

type hostdevXML struct {
	Type   string `xml:"type,attr"`
	Source struct {
		Address struct {
			Domain   string `xml:"domain,attr"`
			Bus      string `xml:"bus,attr"`
			Slot     string `xml:"slot,attr"`
			Function string `xml:"function,attr"`
		} `xml:"address"`
	} `xml:"source"`
	Teaming teamingXML `xml:"teaming"`
}

// Needs reads a guest's needs from its XML. Package capability adds the disks, and what only libvirt and QEMU know.
func Needs(doc string, storage diskxml.Storage) (n ft.GuestNeeds, err error) {
	var x needsXML
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return n, fmt.Errorf("domain xml: %w", err)
	}
	n.VirtType, n.Emulator = x.Type, x.Devices.Emulator
	n.Arch, n.Machine = x.OS.Type.Arch, x.OS.Type.Machine
	if x.CPU != nil {
		b, err := xml.Marshal(x.CPU)
		if err != nil {
			return n, fmt.Errorf("domain xml: cpu: %w", err)
		}
		n.CPU = string(b)
	}
	if x.Memory != nil {
		n.MemoryMiB = usableMiB(*x.Memory, x.Devices.Memory)
	}
	n.Pages = x.hugePageNeeds(n.MemoryMiB, int64(os.Getpagesize()>>10))
	if len(n.Pages) > 0 { // for hosts that only know a single page size
		n.HugePages, n.PageKiB = true, n.Pages[0].SizeKiB
	}
	n.HostCells = x.hostCells()
	n.Reads = x.readOnlyFiles(storage)
	x.addConnections(&n)
	n.Blockers = x.blockers()
	return n, nil
}

// addConnections adds the guest's passed-through devices, bridges and networks to n.
func (x *needsXML) addConnections(n *ft.GuestNeeds) {
	for _, d := range x.Devices.Hostdevs {
		switch {
		case d.Teaming.Type == "transient", d.Type == "usb":
			n.Devices = append(n.Devices, d.name())
		default:
			n.HostDevices = append(n.HostDevices, d.name())
		}
	}
	for _, i := range x.Devices.Interfaces {
		switch {
		case i.Source.Network != "":
			n.Networks = append(n.Networks, ft.NetworkNeed{Network: i.Source.Network})
		case i.Type == "bridge":
			n.Networks = append(n.Networks, ft.NetworkNeed{Interface: i.Source.Bridge})
		case i.Type == "direct":
			n.Networks = append(n.Networks, ft.NetworkNeed{Interface: i.Source.Dev})
		}
		switch { // The destination can connect all other types itself, such as script or user mode.
		case i.Type != "hostdev" && i.Type != "vdpa":
		case i.Teaming.Type == "transient":
			n.Devices = append(n.Devices, "network interface")
		default:
			n.HostDevices = append(n.HostDevices, "network interface")
		}
	}
}

func (d *hostdevXML) name() string {
	switch a := d.Source.Address; {
	case d.Type == "pci" && a.Bus != "":
		hex := func(s string) string { return strings.TrimPrefix(s, "0x") }
		return fmt.Sprintf("pci %s:%s:%s.%s", hex(a.Domain), hex(a.Bus), hex(a.Slot), hex(a.Function))
	case d.Type == "mdev":
		return "mediated device"
	case d.Type == "scsi_host":
		return "scsi"
	case d.Type == "":
		return "device"
	}
	return d.Type
}

// readOnlyFiles lists the files that QEMU opens read-only on the destination: media, read-only disks, kernel and firmware. A
// startupPolicy of "optional" or "requisite" lets a migration drop a medium that is missing there. For a disk, only "requisite"
// does.
func (x *needsXML) readOnlyFiles(storage diskxml.Storage) (reads []ft.DiskNeed) {
	for i := range x.Devices.Disks {
		d := &x.Devices.Disks[i]
		medium := d.Device == "cdrom" || d.Device == "floppy"
		if d.Source == nil || !medium && d.ReadOnly == nil {
			continue
		}
		policy := d.Source.StartupPolicy
		r := ft.DiskNeed{Drive: medium, Optional: policy == "requisite" || medium && policy == "optional"}
		if d.Target != nil {
			r.Target = d.Target.Dev
		}
		switch s := d.Source; {
		case s.File != nil:
			r.Path = s.File.File
		case s.Block != nil:
			r.Path = s.Block.Dev
		case s.Volume != nil:
			r.Pool, r.Path = s.Volume.Pool, storage.VolumePath(s.Volume.Pool, s.Volume.Volume)
		}
		if r.Path != "" || r.Pool != "" { // Otherwise the drive is empty, or its medium is on the network.
			reads = append(reads, r)
		}
	}
	for _, f := range []ft.DiskNeed{
		{Target: "kernel", Path: x.OS.Kernel},
		{Target: "initrd", Path: x.OS.Initrd},
		{Target: "device tree", Path: x.OS.DTB},
		{Target: "firmware", Path: x.OS.Loader},
	} {
		if strings.HasPrefix(f.Path, "/") { // Xen uses names for firmware
			reads = append(reads, f)
		}
	}
	return reads
}

// blockers returns the settings in the XML for which libvirt refuses a migration (qemuMigrationSrcIsAllowed).
func (x *needsXML) blockers() (list []ft.Blocker) {
	add := func(kind, name string) { list = append(list, ft.Blocker{Kind: kind, Name: name}) }
	for _, d := range x.Devices.Disks {
		if d.Transient != nil && d.Target != nil {
			add(ft.BlockerTransient, d.Target.Dev)
		}
	}
	if x.CPU != nil && x.needsInvariantTSC() {
		add(ft.BlockerInvTSC, "")
	}
	for _, s := range x.Devices.Shmems {
		if s.Role != "master" {
			add(ft.BlockerShmem, s.Name)
		}
	}
	for _, f := range x.Devices.Filesystems {
		if f.Driver != nil && f.Driver.Type == "virtiofs" {
			name := ""
			if f.Target != nil {
				name = f.Target.Dir
			}
			add(ft.BlockerVirtiofs, name)
		}
	}
	return list
}

// needsInvariantTSC reports whether the guest relies on an invariant TSC without a fixed frequency. Then the destination
// cannot provide the same clock.
func (x *needsXML) needsInvariantTSC() bool {
	for _, t := range x.Timers {
		if t.Name == "tsc" && t.Frequency > 0 {
			return false
		}
	}
	for _, f := range x.CPU.Features {
		if f.Name == "invtsc" {
			return f.Policy == "" || f.Policy == "require" || f.Policy == "force"
		}
	}
	return false
}

// hugePageNeeds adds up the guest's memory by huge page size and by the host cells to which it is bound. A page size may be set for
// specific NUMA cells of the guest, and a size without cells applies to the rest. Pages of the machine's normal size, baseKiB,
// are not huge pages.
func (x *needsXML) hugePageNeeds(totalMiB, baseKiB int64) (pages []ft.PageNeed) {
	if x.MemoryBacking == nil || x.MemoryBacking.MemoryHugePages == nil {
		return nil
	}
	const notHuge = -1
	sizes := x.MemoryBacking.MemoryHugePages.Hugepages
	pageKiB := func(h libvirtxml.DomainMemoryHugepage) int64 {
		unit, _ := unitBytes(h.Unit)
		if kib := saturating.Int64(saturating.Mul(uint64(h.Size), unit) >> 10); kib > baseKiB {
			return kib
		}
		return notHuge
	}
	defaultKiB := int64(notHuge)
	if len(sizes) == 0 {
		// 0 stands for the host's default size of huge pages.
		defaultKiB = 0
	}
	for _, h := range sizes {
		if h.Nodeset == "" {
			defaultKiB = pageKiB(h)
		}
	}
	add := func(kib, mib int64, cells []int) {
		if kib == notHuge || mib <= 0 {
			return
		}
		for i := range pages {
			if pages[i].SizeKiB == kib && slices.Equal(pages[i].Cells, cells) {
				pages[i].MemoryMiB += mib
				return
			}
		}
		pages = append(pages, ft.PageNeed{SizeKiB: kib, MemoryMiB: mib, Cells: cells})
	}
	if x.CPU != nil && x.CPU.Numa != nil {
		for i, c := range x.CPU.Numa.Cell {
			id := uint(i)
			if c.ID != nil {
				id = *c.ID
			}
			cellPageKiB := defaultKiB
			for _, h := range sizes {
				if InSet(h.Nodeset, id) {
					cellPageKiB = pageKiB(h)
				}
			}
			cellMiB := mib(c.Memory, c.Unit)
			add(cellPageKiB, cellMiB, x.boundHostCells(int(id)))
			totalMiB -= cellMiB
		}
	}
	add(defaultKiB, totalMiB, x.boundHostCells(-1)) // including hot-plugged memory
	return pages
}

// boundHostCells returns the host's NUMA cells to which the memory of a guest's cell is strictly bound, or nil if it is not bound. A
// guestCell of -1 stands for memory outside of the guest's cells.
func (x *needsXML) boundHostCells(guestCell int) (cells []int) {
	if x.NUMATune == nil {
		return nil
	}
	mode, set := "", ""
	if m := x.NUMATune.Memory; m != nil {
		mode, set = m.Mode, m.Nodeset
	}
	for _, m := range x.NUMATune.MemNodes {
		if int(m.CellID) == guestCell {
			mode, set = m.Mode, m.Nodeset
		}
	}
	if mode != "strict" && mode != "" { // strict is the default
		return nil
	}
	return CellsIn(set)
}

// hostCells returns all NUMA cells of the host that the guest's memory must or should use. libvirt does not start a
// guest if one of them is missing, whatever the mode.
func (x *needsXML) hostCells() []int {
	var sets []string
	if t := x.NUMATune; t != nil {
		if t.Memory != nil {
			sets = append(sets, t.Memory.Nodeset)
		}
		for _, m := range t.MemNodes {
			sets = append(sets, m.Nodeset)
		}
	}
	for _, m := range x.Devices.Memory {
		sets = append(sets, m.Cells)
	}
	var cells []int
	for _, s := range sets {
		cells = append(cells, CellsIn(s)...)
	}
	slices.Sort(cells)
	return slices.Compact(cells)
}

// CellsIn lists the numbers in a set in libvirt's format, such as NUMA cells or CPUs. It returns nil for an empty set.
func CellsIn(set string) (cells []int) {
	if set == "" {
		return nil
	}
	const most = 1024 // MAX_NUMNODES of the kernel
	for n := range uint(most) {
		if InSet(set, n) {
			cells = append(cells, int(n))
		}
	}
	return cells
}

// InSet reports whether a number is in a set in libvirt's format: "0-3,^2,8".
func InSet(set string, n uint) bool {
	in := false
	for part := range strings.SplitSeq(set, ",") {
		part, isExclusion := strings.CutPrefix(strings.TrimSpace(part), "^")
		first, last, isRange := strings.Cut(part, "-")
		from, err := strconv.ParseUint(first, 10, 32)
		to := from
		if isRange && err == nil {
			to, err = strconv.ParseUint(last, 10, 32)
		}
		if err == nil && uint64(n) >= from && uint64(n) <= to {
			in = !isExclusion
		}
	}
	return in
}

func mib(value uint, unit string) int64 {
	bytes, _ := unitBytes(unit) // 0 for a unit that libvirt does not know either
	return saturating.Int64(saturating.CeilDiv(saturating.Mul(uint64(value), bytes), 1<<20))
}
