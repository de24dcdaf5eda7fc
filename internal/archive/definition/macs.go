package definition

import "net"

// MACs returns the MAC addresses of the guest's interfaces, in lower case. Malformed addresses are left out.
func (o Original) MACs() (all []string) {
	for _, nic := range o.root.child("devices").all("interface") {
		if mac, err := net.ParseMAC(nic.child("mac").attr("address")); err == nil {
			all = append(all, mac.String())
		}
	}
	return all
}
