package hostparts

import (
	"net/netip"
	"slices"
)

// Before a guest starts on another host, adapt.go checks whether that host has the resources that the guest's definition names.
// This file lists the kinds of these resources ("needs"). A "waiting replica" is a paused QEMU
// process that receives the disk writes of a guest on another host, and must not hold resources that other guests need.

// Need is a host resource that a setting in a definition requires, such as a port, a file or a device.
type Need struct {
	Kind NeedKind
	Name string
}

// NeedKind is a kind of host resource. Its value is stored in guests' metadata, so it must never change.
type NeedKind string

// These are the kinds of needs.
const (
	NeedPort      NeedKind = "port"       // a TCP port to listen on
	NeedUDP       NeedKind = "udp"        // a UDP port
	needListener  NeedKind = "listener"   // a console's fixed port, which a waiting replica must not open
	needAnyPort   NeedKind = "any-port"   // a console port that libvirt chooses; named only while the guest runs
	NeedAddress   NeedKind = "address"    // an address of the host, or a name for one
	NeedNetwork   NeedKind = "network"    // the host's address in a libvirt network
	NeedPath      NeedKind = "path"       // a file or socket that QEMU creates
	NeedFile      NeedKind = "file"       // a file or socket that must exist
	NeedDevice    NeedKind = "device"     // a device that QEMU uses exclusively
	needPeer      NeedKind = "peer"       // a program or device that may serve only one guest
	needAnswer    NeedKind = "answer"     // a server that must answer before the guest starts
	needCID       NeedKind = "cid"        // a vsock address
	needAnyCID    NeedKind = "any-cid"    // a vsock address that libvirt chooses
	NeedName      NeedKind = "name"       // the name for a new network device
	NeedTap       NeedKind = "tap"        // a tap device that libvirt does not create
	NeedLink      NeedKind = "link"       // an interface of the host
	needRoute     NeedKind = "route"      // an address or a route of the host, on the guest's tap device
	NeedFilter    NeedKind = "filter"     // a network filter of libvirt
	NeedCPUs      NeedKind = "cpus"       // a set of the host's CPUs
	NeedModel     NeedKind = "model"      // a security driver of libvirt
	needOtherHost NeedKind = "other-host" // something that only the guest's original host has
	needUnchecked NeedKind = "unchecked"  // something that only a start can verify
)

// needKinds describes each kind of need. format describes the resource, with %s for its name, and problem completes the
// sentence if a host cannot provide it. These texts end up in the notes that are stored in guests' metadata.
var needKinds = map[NeedKind]struct {
	format, problem string
	exclusive       bool     // Only one guest per host can have the resource.
	replicaOmits    bool     // A waiting replica gives the resource up.
	collidesWith    NeedKind // libvirt chooses the resource, and may choose one that another guest needs as this kind.
}{
	NeedPort:     {format: "port %s", problem: "is in use", exclusive: true, replicaOmits: true},
	NeedUDP:      {format: "UDP port %s", problem: "is in use", exclusive: true, replicaOmits: true},
	needListener: {format: "port %s", replicaOmits: true},
	// %.0s omits the name.
	needAnyPort:   {format: "a port%.0s that another guest may need", collidesWith: needListener},
	NeedAddress:   {format: "%s", problem: "is not an address of the host"},
	NeedNetwork:   {format: "the libvirt network %s", problem: "is not active"},
	NeedPath:      {format: "%s", problem: "is in a directory that does not exist", exclusive: true},
	NeedFile:      {format: "%s", problem: "does not exist"},
	NeedDevice:    {format: "%s", problem: "does not exist", exclusive: true, replicaOmits: true},
	needPeer:      {format: "%s", replicaOmits: true},
	needAnswer:    {format: "%s", problem: "may not answer"},
	needCID:       {format: "CID %s", exclusive: true, replicaOmits: true},
	needAnyCID:    {format: "a CID%.0s that another guest may need", collidesWith: needCID},
	NeedName:      {format: "the name %s", problem: "is in use", exclusive: true, replicaOmits: true},
	NeedTap:       {format: "the tap device %s", problem: "does not exist", exclusive: true, replicaOmits: true},
	NeedLink:      {format: "the interface %s", problem: "does not exist"},
	needRoute:     {format: "the route for %s", replicaOmits: true},
	NeedFilter:    {format: "the network filter %s", problem: "is not defined"},
	NeedCPUs:      {format: "the CPU set %s", problem: "includes CPUs that the host does not have"},
	NeedModel:     {format: "the security driver %s", problem: "is not in use"},
	needOtherHost: {format: "%s", problem: "is in its definition"},
	needUnchecked: {format: "%s"},
}

// Availability says whether a host can meet a need.
type Availability uint8

// These are the results of a check of a need.
const (
	Unchecked Availability = iota
	met
	Unmet
)

// MetIf returns the result of a check that was possible.
func MetIf(condition bool) Availability {
	if condition {
		return met
	}
	return Unmet
}

// Host describes the local host's resources from the viewpoint of one guest.
type Host struct {
	// Others maps the needs of the host's other guests, including those that are shut off, to the name of one such guest.
	Others map[Need]string
	// Process holds the needs of the guest's own running QEMU process. It is nil if there is none, or if it is to be ignored.
	Process *Needs
	Meets   func(Need) Availability
	// Addresses returns the addresses of the host's interfaces.
	Addresses func() []netip.Prefix
	// CPUs returns the host's online CPUs as a set such as "0-7", or an empty string if they are unknown.
	CPUs func() string
	// Shared reports whether other hosts see a file too.
	Shared func(file string) bool
}

// nearestAddress returns this host's address in the subnet of the given address, or the loopback address if it has none there. This
// ensures that a relocated listener is never exposed to a different network.
func (h *Host) nearestAddress(address string) string {
	a, err := netip.ParseAddr(address)
	if err == nil && CanListenOn(a, h.Addresses()) {
		return address
	}
	for _, p := range h.Addresses() {
		if p.Contains(a) && !a.IsLinkLocalUnicast() {
			return p.Addr().String()
		}
	}
	return "127.0.0.1"
}

// CanListenOn reports whether a host with the given interface addresses can listen on address a.
func CanListenOn(a netip.Addr, all []netip.Prefix) bool {
	a = a.Unmap().WithZone("")
	if a.Is4() && (a.IsLoopback() || a.IsUnspecified()) {
		return true
	}
	return slices.ContainsFunc(all, func(p netip.Prefix) bool {
		return p.Addr() == a || (a.IsUnspecified() && p.Addr().Is6())
	})
}
