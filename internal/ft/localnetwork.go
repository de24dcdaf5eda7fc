package ft

import (
	"fmt"
	"strings"
)

// A local network ends at its host, as a NAT, routed or isolated libvirt network does. Other machines reach a guest on such a
// network only through the guest's host, so they lose the guest when it moves, unless an address hook redirects them.

// Attachment is what a network interface of a guest is connected to on the guest's host.
type Attachment struct {
	// Name describes the connection for messages, such as "the network default" or "the bridge br0".
	Name string
	// Source is the name of the libvirt network or the bridge that the interface names, or empty for other types of interfaces.
	Source string
	// Bridge is the host's bridge, or an empty string if the interface uses none or the bridge is unknown.
	Bridge string
	// IsLocal is true if the type of the interface shows that the network ends at the host.
	IsLocal bool
}

// SeeAddressHooks refers to the section of the manual about address hooks.
const SeeAddressHooks = `see "Move an address with a hook" in man 7 ftagent`

// LocalNetworksText says what a guest's local networks mean for its clients. networks holds values of Attachment.Name. The
// result is empty if there are none.
func LocalNetworksText(networks []string) string {
	if len(networks) == 0 {
		return ""
	}
	verb := "ends"
	if len(networks) > 1 {
		verb = "end"
	}
	return fmt.Sprintf("%s %s at the host, so clients will lose the guest when it moves", strings.Join(networks, " and "), verb)
}
