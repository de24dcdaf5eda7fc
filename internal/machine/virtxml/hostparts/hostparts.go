package hostparts

import (
	"cmp"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/machine/virtxml/credentials"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/xmltree"
)

// This file lists the settings in a guest's libvirt XML that depend on its host. adapt.go uses the table hostParts to start a
// guest, or its replica, on a host that lacks some of them. The first half of the functions below find out which host resources
// a setting needs (see hostneeds.go), and the second half replace a setting. xmltree.Tag explains the syntax of paths and fields.

// hostPart describes one kind of host-specific setting in a definition: where it occurs, what it needs from the host, and how
// to replace it on a host that cannot provide that. Disks, networks, the emulator, the firmware, the kernel and NUMA cells are
// handled by domainxml.Needs instead.
type hostPart struct {
	name   string                      // name is stored in guests' metadata, so it must never change.
	path   string                      // path selects the elements that may have the setting, even after its replacement.
	needs  func(e *xmltree.Tag) []Need // needs returns the host resources that the setting requires.
	fields string                      // fields lists the attributes and children that replace changes.
	// replace changes the element so that it no longer has these needs, and returns a phrase that describes the result. It is
	// nil if the setting cannot be replaced.
	replace func(e *xmltree.Tag, h *Host) string
	// vital means that the guest starts without the setting, but may then be unreachable for its clients.
	vital bool
}

const (
	consoles = "devices/graphics[type=vnc|spice|rdp]"
	chardevs = "devices/serial|parallel|console|channel|smartcard|redirdev"
	nics     = "devices/interface"
)

// hostParts lists all host-specific settings, in the order in which they are adapted.
var hostParts = []hostPart{
	{name: "listener", path: consoles, needs: listenerNeeds, fields: credentials.ListenerFields, replace: closeConsole},
	{name: "port", path: consoles, needs: consolePortNeeds, fields: "@port @tlsPort @autoport @defaultMode", replace: useAnyPort},
	{name: "websocket", path: consoles, needs: needsAt(NeedPort, "@websocket"), fields: "@websocket", replace: dropFields("@websocket", "it has no WebSocket")},
	{name: "address", path: consoles, needs: consoleAddressNeeds, fields: "@listen listen", replace: moveConsole},
	{name: "socket", path: consoles, needs: needsAt(NeedPath, "listen/@socket"), fields: "@socket listen", replace: useAnySocket},
	{name: "display", path: "devices/graphics[type=sdl|dbus]", needs: fixedNeed(needUnchecked, "a desktop session")},
	{name: "gl", path: "devices/graphics", needs: renderNodeNeeds},
	{name: "gl", path: "devices/video", needs: needsAt(NeedFile, "model/acceleration/@rendernode")},
	{name: "backend", path: "devices/audio", needs: audioNeeds, fields: audioFields, replace: mute},

	{name: "backend", path: chardevs, needs: chardevNeeds, fields: "@type source protocol", replace: detachBackend},
	{name: "backend", path: "devices/rng", needs: rngNeeds, fields: "backend", replace: useURandom},
	addressIn(chardevs+"/source[mode=bind]", "host"),
	addressIn("devices/rng/backend/source[mode=bind]", "host"),
	{name: "connection", path: chardevs + "[type=tcp]/source[mode=connect]", needs: outgoingConnNeeds, fields: "reconnect", replace: enableReconnect},
	{name: "connection", path: "devices/rng/backend[type=tcp]/source[mode=connect]", needs: outgoingConnNeeds, fields: "reconnect", replace: enableReconnect},
	{name: "log", path: chardevs, needs: needsAt(NeedPath, "log/@file"), fields: "log", replace: dropFields("log", "it has no log")},
	{name: "reader", path: "devices/smartcard[mode=host|host-certificates]", needs: fixedNeed(needUnchecked, "the host's certificates")},
	{name: "cid", path: "devices/vsock", needs: vsockNeeds, fields: "cid", replace: useSpareCID},

	{name: "name", path: nics, needs: tapNameNeeds, fields: "target", replace: dropFields("target", "libvirt names its device")},
	{name: "tap", path: nics, needs: unmanagedTapNeeds, fields: "target", replace: dropFields("target", notConnectedEffect), vital: true},
	{name: "routes", path: nics + "[type=ethernet]", needs: routeNeeds, fields: "source", replace: dropFields("source", "its host has no route to it"), vital: true},
	{name: "socket", path: nics, needs: tunnelNeeds, fields: "@type source", replace: unplug, vital: true},
	addressIn(nics+"[type=server]/source", "address"),
	addressIn(nics+"[type=udp|mcast]/source/local", "address"),
	{name: "forwards", path: nics, needs: portForwardNeeds, fields: "portForward", replace: dropFields("portForward", "no port is forwarded to it"), vital: true},
	addressIn(nics+"/portForward", "address"),
	{name: "log", path: nics + "/backend", needs: needsAt(NeedPath, "@logFile"), fields: "@logFile", replace: dropFields("@logFile", "it has no log")},
	{name: "uplink", path: nics + "[type=user]", needs: needsAt(NeedLink, "source/@dev")},
	{name: "switch", path: nics + "[type=vhostuser]", needs: needsAt(NeedFile, "source[mode=client]/@path")},
	{name: "script", path: nics, needs: needsAt(NeedFile, "script/@path", "downscript/@path")},
	{name: "filter", path: nics, needs: needsAt(NeedFilter, "filterref/@filter")},

	{name: "cpus", path: "vcpu", needs: needsAt(NeedCPUs, "@cpuset"), fields: "@cpuset", replace: useAnyCPU},
	{name: "pin", path: "cputune/vcpupin|emulatorpin|iothreadpin", needs: needsAt(NeedCPUs, "@cpuset"), fields: "@cpuset", replace: useAnyCPU},
	optionalPart("CPU cache", "cputune/cachetune|memorytune", fixedNeed(needPeer, "a share of the host's cache")),
	optionalPart("I/O limits", "blkiotune/device", needsAt(NeedFile, "path")),
	optionalPart("resource partition", "resource/partition", partitionNeeds),
	optionalPart("input", "devices/input[type=evdev|passthrough]", needsAt(NeedDevice, "source/@dev", "source/@evdev")),
	func() hostPart { // On another host, the same address belongs to a different device.
		p := optionalPart("host device", "devices/hostdev", fixedNeed(needOtherHost, "a device of its own host"))
		p.vital = true
		return p
	}(),

	{name: "label", path: "seclabel", needs: seclabelNeeds},
	{name: "label", path: "devices/*/source/seclabel", needs: seclabelNeeds},
	{name: "encryption", path: "launchSecurity", needs: fixedNeed(needUnchecked, "encrypted memory")},
	{name: "file", path: "os/acpi/table", needs: needsAt(NeedFile, "")},
	{name: "file", path: "sysinfo/entry", needs: needsAt(NeedFile, "@file")},
	{name: "file", path: "devices/*/rom", needs: needsAt(NeedFile, "@file")},
	{name: "file", path: "devices/memory", needs: needsAt(NeedFile, "source/path")},
	{name: "file", path: "devices/pstore", needs: needsAt(NeedFile, "path")},
	{name: "file", path: "devices/shmem", needs: needsAt(NeedFile, "server/@path")},
	{name: "file", path: "devices/tpm/backend", needs: needsAt(NeedFile, "device/@path", "source[type=unix]/@path")},
	{name: "file", path: "devices/filesystem", needs: needsAt(NeedFile, "source/@dir", "source/@socket", "binary/@path")},
}

// deviceOf returns the device that contains an element. For an element outside of <devices>, it returns the enclosing child of
// the domain.
func deviceOf(e, domain *xmltree.Tag) *xmltree.Tag {
	for e != domain && e.Parent != domain && e.Parent.Name != "devices" {
		e = e.Parent
	}
	return e
}

// displayName returns the name of a device for messages. Devices with the same name are numbered.
func displayName(device *xmltree.Tag) string {
	name := nameOf(device)
	same := slices.DeleteFunc(device.Parent.All(device.Name), func(e *xmltree.Tag) bool { return nameOf(e) != name })
	if i := slices.Index(same, device); i > 0 {
		return name + " #" + strconv.Itoa(i+1)
	}
	return name
}

func nameOf(e *xmltree.Tag) string {
	switch e.Name {
	case "graphics":
		return strings.ToUpper(e.Get("@type")) + " console"
	case "serial", "parallel":
		return e.Name + " port " + cmp.Or(e.Get("target/@port"), "0")
	case "vcpu", "cputune":
		return "CPU pinning"
	}
	return strings.TrimSpace(e.Name + " " + cmp.Or(e.Get("mac/@address"), e.Get("target/@name"), e.Get("target/@port")))
}

// The following functions return what the settings need from the host.

// generatedPath matches the paths that libvirt chooses for the sockets of a running guest.
var generatedPath = regexp.MustCompile(`/libvirt/qemu/(channel/target/domain-|channel/|domain-)\d+-`)

// needsAt returns a function that reads needs of one kind from the given paths within an element. It skips empty values,
// /dev/null, and paths and ports that libvirt chooses.
func needsAt(kind NeedKind, paths ...string) func(*xmltree.Tag) []Need {
	return func(e *xmltree.Tag) (all []Need) {
		for _, p := range paths {
			name := e.Get(p)
			isPort := kind == NeedPort || kind == NeedUDP
			switch {
			case name == "", name == "/dev/null", generatedPath.MatchString(name):
			case isPort && (name == "0" || name == "-1"):
			default:
				all = append(all, Need{kind, name})
			}
		}
		return all
	}
}

// fixedNeed returns a function that reports the same need for every element.
func fixedNeed(kind NeedKind, name string) func(*xmltree.Tag) []Need {
	return func(*xmltree.Tag) []Need { return []Need{{kind, name}} }
}

func listensOnTCP(e *xmltree.Tag) bool {
	return !xmltree.OneOf("none|socket", e.Get("listen/@type")) && e.Get("@socket") == ""
}

func consolePortNeeds(e *xmltree.Tag) []Need {
	if !listensOnTCP(e) || e.Get("@autoport") == "yes" {
		return nil
	}
	return needsAt(NeedPort, "@port", "@tlsPort")(e)
}

// listenerNeeds returns the TCP ports of a console, as needs that a waiting replica may have to give up.
func listenerNeeds(e *xmltree.Tag) (all []Need) {
	if !listensOnTCP(e) {
		return nil
	}
	for _, n := range needsAt(NeedPort, "@port", "@tlsPort", "@websocket")(e) {
		if e.Get("@autoport") != "yes" || n.Name == e.Get("@websocket") {
			all = append(all, Need{needListener, n.Name})
		} else { // The guest is running, and libvirt has chosen this port.
			all = append(all, Need{needAnyPort, n.Name})
		}
	}
	if all == nil {
		return []Need{{Kind: needAnyPort}}
	}
	return all
}

func consoleAddressNeeds(e *xmltree.Tag) []Need {
	if e.Get("listen/@type") == "network" {
		return needsAt(NeedNetwork, "listen/@network")(e)
	}
	return needsAt(NeedAddress, "listen/@address")(e)
}

func renderNodeNeeds(e *xmltree.Tag) []Need {
	if e.Get("gl/@enable") != "yes" && e.Get("@type") != "egl-headless" {
		return nil
	}
	return []Need{{NeedFile, cmp.Or(e.Get("gl/@rendernode"), "/dev/dri/renderD*")}}
}

func audioNeeds(e *xmltree.Tag) []Need {
	switch kind := e.Get("@type"); kind {
	case "none", "spice":
		return nil
	case "file":
		return needsAt(NeedPath, "@path")(e)
	default:
		return []Need{{needPeer, "the host's " + kind}}
	}
}

// chardevNeeds returns the needs of a character device.
func chardevNeeds(e *xmltree.Tag) []Need {
	kind := e.Get("@type")
	binds := e.Get("source/@mode") == "bind"
	switch {
	case kind == "file", kind == "unix" && binds:
		return needsAt(NeedPath, "source/@path")(e)
	case kind == "tcp" && binds:
		return needsAt(NeedPort, "source/@service")(e)
	case kind == "udp":
		if port := needsAt(NeedUDP, "source[mode=bind]/@service")(e); port != nil { // A UDP peer does not have to answer.
			return port
		}
		return needsAt(needPeer, "source[mode=connect]/@service")(e)
	case kind == "tcp":
		return []Need{{needPeer, e.Get("source/@host") + ":" + e.Get("source/@service")}}
	case kind == "unix" && e.Get("source/reconnect/@enabled") != "yes":
		return append(needsAt(NeedFile, "source/@path")(e), needsAt(needPeer, "source/@path")(e)...)
	case kind == "unix", kind == "pipe":
		return needsAt(needPeer, "source/@path")(e)
	case kind == "dev":
		return needsAt(NeedDevice, "source/@path")(e)
	}
	return nil
}

// rngNeeds returns the needs of a random number generator's backend.
func rngNeeds(e *xmltree.Tag) []Need {
	if egd := e.All("backend[model=egd]"); len(egd) > 0 {
		return chardevNeeds(egd[0])
	}
	if xmltree.OneOf("/dev/random|/dev/urandom", e.Get("backend")) {
		return nil
	}
	return needsAt(NeedDevice, "backend")(e)
}

// outgoingConnNeeds returns the need of an outgoing connection that QEMU waits for at its start. The server may have failed together with
// the guest's host.
func outgoingConnNeeds(e *xmltree.Tag) []Need {
	if e.Get("reconnect/@enabled") == "yes" {
		return nil
	}
	return []Need{{needAnswer, e.Get("@host") + ":" + e.Get("@service")}}
}

func vsockNeeds(e *xmltree.Tag) []Need {
	switch cid := e.Get("cid/@address"); {
	case e.Get("cid/@auto") != "no":
		return []Need{{needAnyCID, cid}}
	case cid != spareCID(e):
		return []Need{{needCID, cid}}
	}
	return nil
}

// spareCID returns a vsock CID that is derived from the guest's UUID. It is far above the CIDs that libvirt and administrators
// choose, which start at 3.
func spareCID(vsock *xmltree.Tag) string {
	uuid := vsock.Parent.Parent.Get("uuid")
	return strconv.Itoa(int(1<<30 | crc32.ChecksumIEEE([]byte(uuid))>>2))
}

func tapNameNeeds(e *xmltree.Tag) []Need {
	if e.Get("target/@managed") == "no" || domainxml.IsGeneratedName(e.Get("target/@dev")) || !xmltree.OneOf("bridge|network|direct|ethernet", e.Get("@type")) {
		return nil
	}
	return needsAt(NeedName, "target/@dev")(e)
}

func unmanagedTapNeeds(e *xmltree.Tag) []Need { return needsAt(NeedTap, "target[managed=no]/@dev")(e) }

func routeNeeds(e *xmltree.Tag) (all []Need) {
	for _, r := range e.All("source/ip|route") {
		all = append(all, Need{needRoute, r.Get("@address")})
	}
	return all
}

// tunnelNeeds returns the needs of an interface that is connected through a TCP, UDP or multicast socket.
func tunnelNeeds(e *xmltree.Tag) []Need {
	switch e.Get("@type") {
	case "server":
		return needsAt(NeedPort, "source/@port")(e)
	case "udp":
		return needsAt(NeedUDP, "source/local/@port")(e)
	case "client", "mcast":
		return []Need{{needPeer, e.Get("source/@address") + ":" + e.Get("source/@port")}}
	}
	return nil
}

// forwardsChecked is how many ports of a range are checked.
const forwardsChecked = 256

// portForwardNeeds returns the needs of an interface's port forwarding rules.
func portForwardNeeds(e *xmltree.Tag) (all []Need) {
	for _, f := range e.All("portForward") {
		kind := map[string]NeedKind{"tcp": NeedPort, "udp": NeedUDP}[f.Get("@proto")]
		all = append(all, needsAt(NeedLink, "@dev")(f)...)
		if len(f.All("range")) == 0 || len(f.All("range[exclude=yes]")) > 0 { // passt binds whichever ports are free.
			all = append(all, Need{needPeer, "the host's free ports"})
			continue
		}
		for _, r := range f.All("range") {
			first, _ := strconv.Atoi(r.Get("@start")) // libvirt has validated the numbers.
			last, _ := strconv.Atoi(r.Get("@end"))
			for p := first; p <= min(max(first, last), first+forwardsChecked); p++ {
				all = append(all, Need{kind, strconv.Itoa(p)})
			}
		}
	}
	return all
}

func partitionNeeds(e *xmltree.Tag) []Need {
	if e.Get("") == "/machine" {
		return nil
	}
	return needsAt(needUnchecked, "")(e)
}

// seclabelNeeds returns the needs of a <seclabel> element.
func seclabelNeeds(e *xmltree.Tag) []Need {
	all := slices.DeleteFunc(needsAt(NeedModel, "@model")(e), func(n Need) bool { return n.Name == "none" || e.Get("@type") == "none" })
	if name := e.Get("label"); e.Get("@type") == "static" && !strings.HasPrefix(name, "+") { // The label names a user or a profile.
		all = append(all, Need{needUnchecked, name})
	}
	return all
}

// The following functions replace settings. Each returns a phrase that describes the result, which is stored in the guest's
// metadata.

const (
	audioFields        = "@type @path @serverName @runtimeDir @driver @tryMMap @exclusive @dspPolicy input output"
	notConnectedEffect = "it is not connected"
)

// dropFields returns a replacement function that removes fields from an element, and returns effect as its description.
func dropFields(fields, effect string) func(*xmltree.Tag, *Host) string {
	return func(e *xmltree.Tag, _ *Host) string {
		e.Drop(fields)
		return effect
	}
}

// optionalPart returns a hostPart for elements that can simply be removed.
func optionalPart(name, elements string, needs func(*xmltree.Tag) []Need) hostPart {
	return hostPart{name: name, fields: elements, replace: dropFields(elements, "the setting is omitted"), needs: func(domain *xmltree.Tag) (all []Need) {
		for _, e := range domain.All(elements) {
			all = append(all, needs(e)...)
		}
		return all
	}}
}

// addressIn returns a hostPart for a listen address in an attribute. The replacement is the host's nearest address.
func addressIn(elements, attr string) hostPart {
	return hostPart{name: "address", path: elements, needs: needsAt(NeedAddress, "@"+attr), fields: "@" + attr, replace: func(e *xmltree.Tag, h *Host) string {
		return "it listens on " + e.Set(attr, h.nearestAddress(e.Get("@"+attr))).Get("@"+attr)
	}}
}

func closeConsole(e *xmltree.Tag, _ *Host) string {
	credentials.StopListening(e)
	return "it does not listen"
}

func useAnyPort(e *xmltree.Tag, _ *Host) string {
	if len(needsAt(NeedPort, "@port")(e)) == 0 { // The console has only a TLS port, and must not get an unencrypted one.
		e.Set("defaultMode", "secure")
	}
	e.Drop("@port @tlsPort").Set("autoport", "yes")
	return "libvirt chooses its port"
}

func moveConsole(e *xmltree.Tag, h *Host) string {
	to := h.nearestAddress(e.Get("listen/@address"))
	e.Drop("listen").Set("listen", to).Add("listen").Set("type", "address").Set("address", to)
	return "it listens on " + to
}

func useAnySocket(e *xmltree.Tag, _ *Host) string {
	e.Drop("@socket listen").Add("listen").Set("type", "socket")
	return "libvirt chooses its socket"
}

func mute(e *xmltree.Tag, _ *Host) string {
	e.Drop(audioFields).Set("type", "none")
	return "it has no audio"
}

func detachBackend(e *xmltree.Tag, _ *Host) string {
	isSocket := e.Get("@type") == "unix"
	e.Drop("source protocol")
	switch {
	case isSocket && e.Get("target/@type") == "virtio" && e.Name == "channel":
		e.Add("source").Set("mode", "bind")
		return "libvirt chooses its socket"
	case e.Name == "serial", e.Name == "console":
		e.Set("type", "pty")
		return "it is a terminal for virsh console"
	}
	e.Set("type", "null")
	return notConnectedEffect
}

func useURandom(e *xmltree.Tag, _ *Host) string {
	e.Drop("backend").Add("backend").Set("model", "random").Add("").Raw = "/dev/urandom"
	return "it reads /dev/urandom"
}

func enableReconnect(e *xmltree.Tag, _ *Host) string {
	e.Drop("reconnect").Add("reconnect").Set("enabled", "yes").Set("timeout", "10")
	return "it connects in the background"
}

func useSpareCID(e *xmltree.Tag, _ *Host) string {
	e.Drop("cid").Add("cid").Set("auto", "no").Set("address", spareCID(e))
	return "it has CID " + spareCID(e)
}

func unplug(e *xmltree.Tag, _ *Host) string {
	e.Drop("source").Set("type", "ethernet")
	return notConnectedEffect
}

func useAnyCPU(e *xmltree.Tag, h *Host) string {
	e.Set("cpuset", cmp.Or(h.CPUs(), e.Get("@cpuset")))
	return "it runs on any CPU"
}
