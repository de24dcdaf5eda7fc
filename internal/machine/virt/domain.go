package virt

import (
	"encoding/xml"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"ftagent/internal/ft"

	"libvirt.org/go/libvirtxml"
)

// domainXML is the part of a libvirt domain that the guest list needs. Skipping the rest saves time, and ensures that unusual
// XML there cannot hide a guest.
type domainXML struct {
	XMLName    xml.Name                 `xml:"domain"`
	Attrs      []xml.Attr               `xml:",any,attr"`
	UUID       string                   `xml:"uuid"`
	Name       string                   `xml:"name"`
	Memory     *libvirtxml.DomainMemory `xml:"memory"`
	VCPU       *libvirtxml.DomainVCPU   `xml:"vcpu"`
	CPU        hostCPUXML               `xml:"cpu"`
	Metadata   *metadata                `xml:"metadata"`
	Huge       *struct{}                `xml:"memoryBacking>hugepages"`
	Locked     *struct{}                `xml:"memoryBacking>locked"`
	Allocation struct {
		Mode string `xml:"mode,attr"`
	} `xml:"memoryBacking>allocation"`
	Devices struct {
		Disks      []libvirtxml.DomainDisk      `xml:"disk"`
		Interfaces []libvirtxml.DomainInterface `xml:"interface"`
		Channels   []channelXML                 `xml:"channel>target"`
		Memory     []memoryDeviceXML            `xml:"memory"`
	} `xml:"devices"`
}

// domain holds the facts that the guest list takes from a domain's XML.
type domain struct {
	uuid, name string
	cpu        int64
	hostCPU    *ft.HostCPU
	memoryMiB  int64
	hugeMiB    int64 // hugeMiB is the part of memoryMiB that is in huge pages.
	resident   bool  // resident means that QEMU occupies all of the memory as soon as it starts.
	nicMbps    int64
	disks      []writableDisk
	// pairXML is ftagent's metadata about the guest's protection. pairErr is set if that is malformed.
	pairXML       pairXML
	pairErr       error
	group         *ft.GroupMetadata
	groupErr      error
	sourcesDigest string // sourcesDigest is a digest of the shared disks' images. See sourcesOf.
	// uplinks names the host's bridges and devices that the guest's interfaces are connected to.
	uplinks        []string
	attachments    []attachment // attachments lists the networks that may end at the host.
	macs           []string     // macs are the MAC addresses of the interfaces.
	loadedDrives   []string     // loadedDrives names the drives that contain a medium.
	agentConnected bool         // agentConnected means that the QEMU guest agent is connected.
}

// writableDisk describes a hard disk that the guest can write to. CD-ROM and floppy drives do not count.
type writableDisk struct {
	target       string // target, such as "vda", names the disk in statistics and in migrate_disks.
	path         string // path is set for a file or block device.
	pool         string // pool is set for a volume of a storage pool.
	volume       string // volume is the volume's name in the pool.
	network      bool   // network is set for rbd, iscsi, nbd and the like.
	shareable    bool   // shareable means <shareable/>: other guests use the disk too.
	backingFiles int    // backingFiles is the number of backing files in the definition.
	dense        bool   // dense means that a copy of the disk takes its full size.
}

// parseDomain parses the result of virDomainGetXMLDesc.
func parseDomain(doc string) (domain, error) { return document{xml: doc}.parse() }

func (doc document) parse() (domain, error) {
	var x domainXML
	if err := xml.Unmarshal([]byte(doc.xml), &x); err != nil {
		return domain{}, fmt.Errorf("domain xml: %w", err)
	}
	// If the XML is out of date, use the current metadata, which was fetched separately.
	if doc.stale {
		x.Metadata = &metadata{XML: doc.metadataXML}
	}
	d := domain{uuid: x.UUID, name: x.Name, hostCPU: x.CPU.hostCPU(), agentConnected: slices.Contains(x.Devices.Channels, connectedAgent)}
	if d.uuid == "" || d.name == "" {
		return domain{}, errors.New("domain xml: no uuid or no name")
	}
	if x.VCPU != nil {
		d.cpu = clampToInt64(uint64(x.VCPU.Value))
		if x.VCPU.Current > 0 {
			d.cpu = clampToInt64(uint64(x.VCPU.Current))
		}
	}
	if x.Memory != nil {
		if _, ok := unitBytes(x.Memory.Unit); !ok {
			return domain{}, fmt.Errorf("domain %s: memory: unknown unit %q", d.name, x.Memory.Unit)
		}
		d.memoryMiB = usableMiB(*x.Memory, x.Devices.Memory)
	}
	d.resident = x.Locked != nil || x.Allocation.Mode == "immediate"
	if x.Huge != nil {
		n, err := parseNeeds(doc.xml, storageInfo{})
		if err != nil {
			return domain{}, err
		}
		for _, p := range n.Pages {
			d.hugeMiB += p.MemoryMiB
		}
		d.hugeMiB = min(d.hugeMiB, d.memoryMiB)
	}
	for i := range x.Devices.Disks {
		if k, ok := readDisk(&x.Devices.Disks[i]); ok {
			d.disks = append(d.disks, k)
		}
		if k := &x.Devices.Disks[i]; isDrive(k) && k.Target != nil && strings.Join(sourceOf(k), "") != "" {
			d.loadedDrives = append(d.loadedDrives, k.Target.Dev)
		}
	}
	d.attachments = attachmentsOf(x.Devices.Interfaces)
	var rate uint64 // kB/s
	for i := range x.Devices.Interfaces {
		rate = addSat(rate, ifaceRate(x.Devices.Interfaces[i].Bandwidth))
		if mac := x.Devices.Interfaces[i].MAC; mac != nil && mac.Address != "" {
			d.macs = append(d.macs, strings.ToLower(mac.Address))
		}
		if name := uplinkOf(&x.Devices.Interfaces[i]); name != "" && !slices.Contains(d.uplinks, name) {
			d.uplinks = append(d.uplinks, name)
		}
	}
	// libvirt passes the average to tc as "kbps", which means 1000 bytes per second.
	d.nicMbps = clampToInt64(ceilDiv(mulSat(rate, 8), 1000))
	if x.Metadata != nil {
		elements, err := x.Metadata.elements(x.Attrs)
		if err == nil {
			d.pairXML, err = parsePairXML(elements)
			// Ignore metadata that was copied from the guest that this one was cloned from.
			if !d.pairXML.belongsTo(d.uuid) {
				d.pairXML = pairXML{}
			}
			d.group, d.groupErr = parseGroup(elements)
		}
		d.pairErr = err
	}
	if p := d.pairXML.pair; p != nil && p.Replication != nil {
		d.sourcesDigest = sourcesOf(x.Devices.Disks, p.Replication.Shared)
	}
	return d, nil
}

// readDisk returns the location of a writable disk. The result is false for drives, read-only disks, and sources that neither
// take space in a pool nor are copied by a move.
func readDisk(x *libvirtxml.DomainDisk) (writableDisk, bool) {
	isHardDisk := x.Device == "" || x.Device == "disk" || x.Device == "lun"
	if !isHardDisk || x.ReadOnly != nil || x.Source == nil {
		return writableDisk{}, false
	}
	d := writableDisk{shareable: x.Shareable != nil, dense: isRawLUKS(x)}
	if x.Target != nil {
		d.target = x.Target.Dev
	}
	for b := x.BackingStore; b != nil && b.Format != nil; b = b.BackingStore { // An empty element ends the chain.
		d.backingFiles++
	}
	switch s := x.Source; {
	case s.File != nil:
		d.path = s.File.File
	case s.Block != nil:
		d.path = s.Block.Dev
	case s.Volume != nil:
		d.pool, d.volume = s.Volume.Pool, s.Volume.Volume
	case s.Network != nil:
		d.network = true
	default: // dir, nvme and vhost sources are not in a pool, and a move does not copy them.
		return writableDisk{}, false
	}
	return d, true
}

// uplinkOf returns the Linux bridge or host device that an interface is connected to. It returns an empty string if there is
// none, or if the user has set the link down.
func uplinkOf(x *libvirtxml.DomainInterface) string {
	openVSwitch := x.VirtualPort != nil && x.VirtualPort.Params != nil && x.VirtualPort.Params.OpenVSwitch != nil
	switch s := x.Source; {
	case s == nil, openVSwitch, x.Link != nil && x.Link.State == "down":
	case s.Bridge != nil:
		return s.Bridge.Bridge
	case s.Network != nil:
		return s.Network.Bridge
	case s.Direct != nil:
		return s.Direct.Dev
	}
	return ""
}

// ifaceRate returns the greater of an interface's average inbound and outbound limits, in kB/s, or 0 if neither is set.
func ifaceRate(b *libvirtxml.DomainInterfaceBandwidth) uint64 {
	var most uint64
	if b == nil {
		return 0
	}
	for _, p := range []*libvirtxml.DomainInterfaceBandwidthParams{b.Inbound, b.Outbound} {
		if p != nil && p.Average != nil && *p.Average > 0 {
			most = max(most, uint64(*p.Average))
		}
	}
	return most
}

// unitBytes returns the number of bytes in one of the units of libvirt's virScaleInteger, and whether the unit is known. An
// empty unit means KiB.
func unitBytes(unit string) (uint64, bool) {
	switch u := strings.ToLower(unit); u {
	case "", "k", "kib":
		return 1 << 10, true
	case "b", "byte", "bytes":
		return 1, true
	case "kb":
		return 1e3, true
	case "m", "mib":
		return 1 << 20, true
	case "mb":
		return 1e6, true
	case "g", "gib":
		return 1 << 30, true
	case "gb":
		return 1e9, true
	case "t", "tib":
		return 1 << 40, true
	case "tb":
		return 1e12, true
	}
	return 0, false
}

func ceilDiv(a, b uint64) uint64 {
	if a == 0 {
		return 0
	}
	return (a-1)/b + 1
}

// mulSat and addSat return the largest number instead of overflowing: a large value must never look small.
func mulSat(a, b uint64) uint64 {
	if a != 0 && b > math.MaxUint64/a {
		return math.MaxUint64
	}
	return a * b
}

func addSat(a, b uint64) uint64 {
	if a > math.MaxUint64-b {
		return math.MaxUint64
	}
	return a + b
}

// clampToInt64 converts v to int64, and limits it to the largest int64.
func clampToInt64(v uint64) int64 { return int64(min(v, math.MaxInt64)) }

// guestState translates a state from virDomainGetState. For a paused guest, stateIfMoving then distinguishes an incoming
// migration from an outgoing one.
func guestState(state int32, active bool) ft.GuestState {
	switch libvirtState(state) {
	case stateRunning, stateBlocked, stateShutdown: // a guest that shuts down still holds its memory
		return ft.GuestRunning
	case statePaused, statePMSuspended:
		return ft.GuestPaused
	case stateShutOff:
		return ft.GuestShutOff
	case stateCrashed:
		if active {
			return ft.GuestPaused // libvirt keeps the crashed guest for examination.
		}
		return ft.GuestShutOff
	case stateNone:
	}
	return ft.GuestUnknown
}
