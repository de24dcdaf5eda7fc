package definition

import (
	"fmt"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file builds the network of a rehearsal. It has no bridge and no tap device, because the machine's kernel would answer on
// those, for example at its IPv6 link-local addresses. Instead, each guest's QEMU wraps the guest's frames in UDP datagrams, and
// sends them over the loopback interface to the switch, which is another QEMU. The switch repeats them to the other guests.
//
// Invariant: a guest chooses only the payload of these datagrams, so none of its frames ever reaches a network stack outside of
// the rehearsal's guests.

// rehearsalUDPPort is the port of both ends of each link. It is below the range from which the kernel gives ports to other programs.
const rehearsalUDPPort = 7945

// linkEnds returns the loopback addresses of the two ends of the link at a port of the switch.
func linkEnds(port int) (atGuest, atSwitch string) {
	return fmt.Sprintf("127.79.%d.%d", port>>8, port&0xff), fmt.Sprintf("127.80.%d.%d", port>>8, port&0xff)
}

// RehearsalName returns the name that a guest has in a rehearsal. If the original's name has characters that must be replaced, a
// part of its UUID keeps two such names apart.
func RehearsalName(guest, uuid string) string {
	if FileName(guest) == guest {
		return ft.RehearsalPrefix + guest
	}
	return fmt.Sprintf("%s%.60s-%.8s", ft.RehearsalPrefix, FileName(guest), uuid)
}

// plugIntoSwitch connects a guest's nth interface to the rehearsal's switch. It returns nil if the guest has no port for it.
func plugIntoSwitch(nic *element, n int, member wire.RehearsalMember) *element {
	if n >= member.Ports {
		return nil
	}
	nic.remove("driver", "mtu", "port", "virtualport", "vlan", "filterref", "bandwidth") // These need a tap device.
	atGuest, atSwitch := linkEnds(member.FirstPort + n)
	port := strconv.Itoa(rehearsalUDPPort)
	source := newElement("source", "address", atSwitch, "port", port).add(newElement("local", "address", atGuest, "port", port))
	return nic.with("type", "udp").add(source)
}

// Switch returns the definition of a rehearsal's switch, for the machine that can run this guest. The switch has nothing to boot,
// but must not be paused, because QEMU forwards no frames then.
func (o Original) Switch(ports int) (string, error) {
	if ports > wire.RehearsalPortsMax {
		return "", fmt.Errorf("a rehearsal can have %d interfaces, and this one has %d", wire.RehearsalPortsMax, ports)
	}
	arguments := newElement("commandline", "xmlns", "http://libvirt.org/schemas/domain/qemu/1.0")
	addNetdev := func(format string, args ...any) {
		arguments.add(newElement("arg", "value", "-netdev"), newElement("arg", "value", fmt.Sprintf(format, args...)))
	}
	for port := range ports {
		atGuest, atSwitch := linkEnds(port)
		addNetdev("socket,id=link%d,udp=%s:%d,localaddr=%s:%[3]d", port, atGuest, rehearsalUDPPort, atSwitch)
		addNetdev("hubport,id=port%d,hubid=0,netdev=link%[1]d", port)
	}
	system := newElement("os").add(sanitize(o.root.child("os")).child("type"))
	devices := newElement("devices").add(newElement("controller", "type", "usb", "model", "none"), newElement("memballoon", "model", "none"))
	return o.newDomain(ft.RehearsalSwitchName).add(
		newElement("uuid").withText(ft.RehearsalSwitchUUID),
		newElement("title").withText("ftagent: the network of a rehearsal"),
		newElement("memory", "unit", "MiB").withText("16"),
		system, devices, arguments,
	).format()
}
