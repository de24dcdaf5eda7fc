package editor

import (
	"fmt"

	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// ChangedInterfaces returns the updated XML of each interface whose bridge or network differs between the running and the
// wanted definition.
func ChangedInterfaces(running, wanted string) (devices []string, err error) {
	var current, want libvirtxml.Domain
	for _, x := range []struct {
		d   *libvirtxml.Domain
		doc string
	}{{&current, running}, {&want, wanted}} {
		if err := x.d.Unmarshal(x.doc); err != nil {
			return nil, fmt.Errorf("domain xml: %w", err)
		}
		if x.d.Devices == nil {
			x.d.Devices = &libvirtxml.DomainDeviceList{}
		}
	}
	wantedByMAC := map[string]libvirtxml.DomainInterface{}
	for _, x := range want.Devices.Interfaces {
		if x.MAC != nil {
			wantedByMAC[x.MAC.Address] = x
		}
	}
	for _, x := range current.Devices.Interfaces {
		if x.MAC == nil {
			continue
		}
		target, ok := wantedByMAC[x.MAC.Address]
		if !ok || networkID(target) == networkID(x) {
			continue
		}
		original := x
		x.Source = target.Source
		x.VirtualPort = target.VirtualPort
		x.PortOptions = target.PortOptions
		device, err := domainxml.MarshalDevice(&x, &original, running, "interface", x.MAC.Address)
		if err != nil {
			return nil, err
		}
		devices = append(devices, device)
	}
	return devices, nil
}

// networkID returns a text that identifies the bridge or libvirt network of an interface. It is empty for other kinds of
// interfaces.
func networkID(x libvirtxml.DomainInterface) string {
	switch s := x.Source; {
	case s == nil:
		return ""
	case s.Network != nil:
		return "network " + s.Network.Network
	case s.Bridge != nil:
		return "bridge " + s.Bridge.Bridge
	}
	return ""
}
