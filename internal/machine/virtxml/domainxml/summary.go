package domainxml

import (
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/metadata"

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
	Metadata   *metadata.Element        `xml:"metadata"`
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

// Summary holds the facts that the guest list takes from a domain's XML.
type Summary struct {
	UUID, Name string
	CPU        int64
	HostCPU    *ft.HostCPU
	MemoryMiB  int64
	HugeMiB    int64 // HugeMiB is the part of MemoryMiB that is in huge pages.
	Resident   bool  // Resident means that QEMU occupies all of the memory as soon as it starts.
	NICMbps    int64
	Disks      []diskxml.Writable
	// Pair is ftagent's metadata about the guest's protection. PairErr is set if that is malformed.
	Pair          metadata.Pair
	PairErr       error
	Group         *ft.GroupMetadata
	GroupErr      error
	SourcesDigest string // SourcesDigest is a digest of the shared disks' images. See diskxml.SourcesDigest.
	// Uplinks names the host's bridges and devices that the guest's interfaces are connected to.
	Uplinks        []string
	Attachments    []Attachment // Attachments lists the networks that may end at the host.
	MACs           []string     // MACs are the MAC addresses of the interfaces.
	LoadedDrives   []string     // LoadedDrives names the drives that contain a medium.
	AgentConnected bool         // AgentConnected means that the QEMU guest agent is connected.
}

// Summarize parses the result of virDomainGetXMLDesc.
func Summarize(doc string) (Summary, error) { return summarize(doc, nil) }

// SummarizeStale is like Summarize, for XML that is out of date. current replaces the content of its <metadata>.
func SummarizeStale(doc, current string) (Summary, error) {
	return summarize(doc, &metadata.Element{XML: current})
}

// summarize parses a domain. If current is not nil, it replaces the domain's own metadata.
func summarize(doc string, current *metadata.Element) (Summary, error) {
	var x domainXML
	if err := xml.Unmarshal([]byte(doc), &x); err != nil {
		return Summary{}, fmt.Errorf("domain xml: %w", err)
	}
	if current != nil {
		x.Metadata = current
	}
	d := Summary{UUID: x.UUID, Name: x.Name, HostCPU: x.CPU.hostCPU(), AgentConnected: slices.Contains(x.Devices.Channels, connectedAgent)}
	if d.UUID == "" || d.Name == "" {
		return Summary{}, errors.New("domain xml: no uuid or no name")
	}
	if x.VCPU != nil {
		d.CPU = saturating.Int64(uint64(x.VCPU.Value))
		if x.VCPU.Current > 0 {
			d.CPU = saturating.Int64(uint64(x.VCPU.Current))
		}
	}
	if x.Memory != nil {
		if _, ok := unitBytes(x.Memory.Unit); !ok {
			return Summary{}, fmt.Errorf("domain %s: memory: unknown unit %q", d.Name, x.Memory.Unit)
		}
		d.MemoryMiB = usableMiB(*x.Memory, x.Devices.Memory)
	}
	d.Resident = x.Locked != nil || x.Allocation.Mode == "immediate"
	if x.Huge != nil {
		n, err := Needs(doc, diskxml.Storage{})
		if err != nil {
			return Summary{}, err
		}
		for _, p := range n.Pages {
			d.HugeMiB += p.MemoryMiB
		}
		d.HugeMiB = min(d.HugeMiB, d.MemoryMiB)
	}
	for i := range x.Devices.Disks {
		if k, ok := diskxml.ReadWritable(&x.Devices.Disks[i]); ok {
			d.Disks = append(d.Disks, k)
		}
		if k := &x.Devices.Disks[i]; diskxml.IsDrive(k) && k.Target != nil && strings.Join(diskxml.Source(k), "") != "" {
			d.LoadedDrives = append(d.LoadedDrives, k.Target.Dev)
		}
	}
	d.Attachments = attachmentsOf(x.Devices.Interfaces)
	var rate uint64 // kB/s
	for i := range x.Devices.Interfaces {
		rate = saturating.Add(rate, ifaceRate(x.Devices.Interfaces[i].Bandwidth))
		if mac := x.Devices.Interfaces[i].MAC; mac != nil && mac.Address != "" {
			d.MACs = append(d.MACs, strings.ToLower(mac.Address))
		}
		if name := uplinkOf(&x.Devices.Interfaces[i]); name != "" && !slices.Contains(d.Uplinks, name) {
			d.Uplinks = append(d.Uplinks, name)
		}
	}
	// libvirt passes the average to tc as "kbps", which means 1000 bytes per second.
	d.NICMbps = saturating.Int64(saturating.CeilDiv(saturating.Mul(rate, 8), 1000))
	if x.Metadata != nil {
		elements, err := x.Metadata.Elements(x.Attrs)
		if err == nil {
			d.Pair, err = metadata.ParsePair(elements)
			// Ignore metadata that was copied from the guest that this one was cloned from.
			if !d.Pair.BelongsTo(d.UUID) {
				d.Pair = metadata.Pair{}
			}
			d.Group, d.GroupErr = metadata.ParseGroup(elements)
		}
		d.PairErr = err
	}
	if p := d.Pair.Metadata; p != nil && p.Replication != nil {
		d.SourcesDigest = diskxml.SourcesDigest(x.Devices.Disks, p.Replication.Shared)
	}
	return d, nil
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

// ReadPair returns the pair metadata in a guest's definition as the guest list reports them, or nil if the guest has none.
func ReadPair(doc string) (*ft.PairMetadata, error) {
	d, err := Summarize(doc)
	return d.Pair.Metadata, errors.Join(err, d.PairErr)
}

// channelXML is the target of a channel. libvirt updates its state when a program in the guest opens or closes the port.
type channelXML struct {
	Name  string `xml:"name,attr"`
	State string `xml:"state,attr"`
}

var connectedAgent = channelXML{Name: "org.qemu.guest_agent.0", State: "connected"}
