package hostinfo

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// flagNoARP is IFF_NOARP in the flags of a network device. Among Ethernet devices, only a dummy device has it by default.
const flagNoARP = 0x80

// EndsAtHost reports whether a Linux bridge connects only this host and its guests, as the bridge of a NAT or routed network
// does. It returns false if there is no such bridge.
func EndsAtHost(root fs.FS, bridge string) bool {
	ports, err := fs.ReadDir(root, path.Join("sys/class/net", bridge, "brif"))
	if err != nil {
		return false
	}
	for _, port := range ports {
		if leadsElsewhere(root, path.Join("sys/class/net", port.Name())) {
			return false
		}
	}
	return true
}

// leadsElsewhere reports whether the bridge port with this sysfs directory may lead to another machine.
func leadsElsewhere(root fs.FS, dir string) bool {
	attribute := func(name string) string {
		value, _ := fs.ReadFile(root, path.Join(dir, name)) // A missing attribute is empty.
		return strings.TrimSpace(string(value))
	}
	address := attribute("address")
	if address == "" {
		return false // The port has just been removed.
	}
	if attribute("tun_flags") != "" {
		// libvirt gives a guest's tap device an address that begins with fe, or with fa if the guest's own address begins with fe.
		// Any other tap device may belong to a VPN.
		return !strings.HasPrefix(address, "fe:") && !strings.HasPrefix(address, "fa:")
	}
	flags, _ := strconv.ParseUint(attribute("flags"), 0, 32) // Unknown flags count as none.
	return flags&flagNoARP == 0
}
