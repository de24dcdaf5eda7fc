package definition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft/wire"
)

const (
	// keepNetwork, given instead of a new network, keeps an interface on its original network.
	keepNetwork = "keep"
	// libvirtPrefix identifies a new network as a libvirt network. It cannot be confused with a bridge, whose name never has a
	// colon.
	libvirtPrefix = "network:"
)

// Network is what an interface is connected to.
type Network wire.GuestNetwork

// sourceAttr maps each kind of network that can be kept to the attribute of the source element that holds its name.
var sourceAttr = map[string]string{"bridge": "bridge", "network": "network", "direct": "dev"}

func networkOf(nic *element) Network {
	kind := plainValue.FindString(nic.attr("type"))
	source := nic.child("source")
	return Network{Kind: kind, Name: source.attr(sourceAttr[kind]), Portgroup: source.attr("portgroup")}
}

func (n Network) String() string {
	return strings.TrimSuffix(cmp.Or(n.Name, n.Kind)+"/"+n.Portgroup, "/")
}

// Networks returns the network of each of the guest's interfaces.
func (o Original) Networks() (all []Network) {
	for _, nic := range o.root.child("devices").all("interface") {
		all = append(all, networkOf(nic))
	}
	return all
}

// Networks maps a guest's original networks to the networks of its restored copy. With the zero value, the restored guest has
// no interfaces.
type Networks struct {
	mapped   map[string]string // the new network, by the name of the original one
	fallback string            // the new network for all other original ones, or empty to leave them out
	// LinuxBridges lists the bridges that are known not to belong to Open vSwitch.
	LinuxBridges []string
	// NewMACs makes libvirt choose new MAC addresses, so that the guest can share a network with its original.
	NewMACs bool
	// Rehearsal connects the interfaces to the switch of a rehearsal, and to no other network. It may be nil.
	Rehearsal *wire.RehearsalMember
}

// ParseNetworks parses the values of the --network flag. OLD=NEW maps one network, and NEW alone maps all others. NEW is a
// bridge, network:NAME, or keep.
func ParseNetworks(requests []string) (Networks, error) {
	n := Networks{mapped: map[string]string{}}
	for _, request := range requests {
		old, to, isSingle := strings.Cut(request, "=")
		if !isSingle {
			to = request
			n.fallback = request
		} else if n.mapped[old] != "" {
			return n, fmt.Errorf("%q is mapped twice", old)
		} else {
			n.mapped[old] = to
		}
		if old == "" || strings.TrimPrefix(to, libvirtPrefix) == "" || strings.ContainsAny(to, "=,") {
			return n, fmt.Errorf("%q: want OLD=NEW, a bridge, or keep; repeat the flag for each network", request)
		}
	}
	return n, nil
}

// Unknown returns the original networks that the mapping names but that are not among existing.
func (n Networks) Unknown(existing []Network) (names []string) {
	for name := range n.mapped {
		if !slices.ContainsFunc(existing, func(old Network) bool { return name == old.Name || name == old.String() }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// For returns the network that replaces old, and whether an interface on old is connected at all.
func (n Networks) For(old Network) (_ Network, isConnected bool) {
	to := cmp.Or(n.mapped[old.String()], n.mapped[old.Name], n.fallback)
	if to == keepNetwork {
		return old, plainValue.MatchString(old.Name)
	}
	if name, isLibvirtNetwork := strings.CutPrefix(to, libvirtPrefix); isLibvirtNetwork {
		return Network{Kind: "network", Name: name, Portgroup: old.Portgroup}, true
	}
	return Network{Kind: "bridge", Name: to}, to != ""
}

// connect attaches nic to the network that replaces the one of original. It returns nil if there is none. index counts the
// guest's interfaces from 0.
func (n Networks) connect(nic, original *element, index int) *element {
	if n.Rehearsal != nil {
		return plugIntoSwitch(nic, index, *n.Rehearsal)
	}
	if n.NewMACs {
		nic.remove("mac")
	}
	to, isConnected := n.For(networkOf(original))
	if !isConnected {
		return nil
	}
	source := newElement("source", sourceAttr[to.Kind], to.Name, "portgroup", to.Portgroup)
	if to.Kind == "direct" {
		source.set("mode", plainValue.FindString(original.child("source").attr("mode")))
	}
	if to.Kind != "bridge" || slices.Contains(n.LinuxBridges, to.Name) { // A libvirt network chooses its own type of port.
		nic.remove("virtualport")
	}
	return nic.with("type", to.Kind).add(source)
}
