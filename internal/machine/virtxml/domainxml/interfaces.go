package domainxml

import (
	"slices"
	"strings"

	"ftagent/internal/ft"

	"libvirt.org/go/libvirtxml"
)

// Attachment is an ft.Attachment as a domain's XML describes it.
type Attachment struct {
	ft.Attachment
	// Network is the libvirt network whose bridge must be looked up, because only the XML of a running guest names the bridge.
	Network string
}

// attachmentsOf returns the distinct networks of a guest's interfaces that may end at the host. It omits the interfaces that
// lead directly to a LAN, such as macvtap, and those whose link the user has set down.
func attachmentsOf(interfaces []libvirtxml.DomainInterface) (all []Attachment) {
	for i := range interfaces {
		a := attachmentOf(&interfaces[i])
		if a.Name != "" && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

func attachmentOf(x *libvirtxml.DomainInterface) (a Attachment) {
	switch s := x.Source; {
	case s == nil, x.Link != nil && x.Link.State == "down":
	case s.Network != nil:
		a.Name = "the network " + s.Network.Network
		a.Source = s.Network.Network
		a.Bridge = s.Network.Bridge
		if a.Bridge == "" {
			a.Network = s.Network.Network
		}
	case s.Bridge != nil:
		a.Name = "the bridge " + s.Bridge.Bridge
		a.Source = s.Bridge.Bridge
		a.Bridge = s.Bridge.Bridge
	case s.User != nil:
		a.Name = "the user-mode network"
		a.IsLocal = true
	case s.Ethernet != nil && len(s.Ethernet.IP)+len(s.Ethernet.Route) > 0:
		a.Name = "the routed tap device"
		a.IsLocal = true
	}
	return a
}

// IsGeneratedName reports whether libvirt has chosen the name of an interface's host device. libvirt ignores such a name in a
// definition.
func IsGeneratedName(dev string) bool {
	return strings.HasPrefix(dev, "vnet") || strings.HasPrefix(dev, "macvtap") || strings.HasPrefix(dev, "macvlan")
}

// DriverQEMU is the driver of an interface whose packets are handled by QEMU itself. Without a driver, libvirt uses
// vhost if the host has it.
const DriverQEMU = "qemu"

// NoVhost is a device path that does not exist. With it as the vhost device, libvirt falls back to packet handling in QEMU.
const NoVhost = "/dev/vhost-net.none"

// IsHandledByQEMU reports whether the definition makes QEMU handle the packets of an interface.
func IsHandledByQEMU(x *libvirtxml.DomainInterface) bool {
	if x.Driver != nil && x.Driver.Name == DriverQEMU {
		return true
	}
	return x.Backend != nil && x.Backend.VHost == NoVhost
}

// SetVhost allows vhost for virtio interfaces, or makes QEMU handle their packets. COLO compares packets in QEMU, and
// vhost would bypass that.
func SetVhost(all []libvirtxml.DomainInterface, on bool) {
	for i := range all {
		x := &all[i]
		switch {
		case x.Model == nil || !strings.HasPrefix(x.Model.Type, "virtio"):
		case on:
			SetDriver(x, "")
		default:
			SetDriver(x, DriverQEMU)
		}
	}
}

// SetDriver sets the driver of an interface. An empty name lets libvirt choose.
func SetDriver(x *libvirtxml.DomainInterface, name string) {
	driver := libvirtxml.DomainInterfaceDriver{}
	if x.Driver != nil {
		driver = *x.Driver
	}
	driver.Name = name
	x.Driver = &driver
	if driver == (libvirtxml.DomainInterfaceDriver{}) {
		x.Driver = nil
	}
}
