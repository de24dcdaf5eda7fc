package domainxml

import "libvirt.org/go/libvirtxml"

// memoryDeviceXML is a <memory> device, such as a DIMM or a virtio-mem device. libvirtxml does not read its current size.
type memoryDeviceXML struct {
	Model     string                  `xml:"model,attr"`
	Cells     string                  `xml:"source>nodemask"`
	Size      libvirtxml.DomainMemory `xml:"target>size"`
	Requested libvirtxml.DomainMemory `xml:"target>requested"`
	Current   libvirtxml.DomainMemory `xml:"target>current"`
}

// usableMiB returns how much of a domain's <memory> the guest can use. libvirt includes the whole size of each virtio-mem device
// in that total, although the size is only an upper bound. The guest gets what the administrator has requested, and keeps more
// until it has given that back.
func usableMiB(total libvirtxml.DomainMemory, devices []memoryDeviceXML) int64 {
	usable := mib(total.Value, total.Unit)
	for _, d := range devices {
		if d.Model == "virtio-mem" {
			plugged := max(mib(d.Requested.Value, d.Requested.Unit), mib(d.Current.Value, d.Current.Unit))
			usable -= max(0, mib(d.Size.Value, d.Size.Unit)-plugged)
		}
	}
	return max(0, usable)
}
