package definition

import (
	"cmp"
	"slices"
	"strings"
)

// virtualDevices lists the devices that have no backend on the machine that runs the guest.
var virtualDevices = strings.Fields("controller video memballoon input hub sound watchdog panic iommu memory redirfilter")

// devices returns the devices element of the restored guest's libvirt definition, and records in omitted what was left out. The
// original definition comes from a host and is not trusted. Each device is therefore reduced to the allowlist in allowed.go,
// and then gets a harmless backend.
func (o Original) devices(p Place, omitted *omissions) *element {
	devices := newElement("devices")
	for _, original := range o.root.child("devices").Children {
		device := o.device(p, original)
		isSecondScreen := device != nil && device.XMLName.Local == "graphics" && devices.child("graphics") != nil
		if isSecondScreen {
			device = nil
		}
		omitted.compareDevice(original, device)
		devices.add(device)
	}
	return devices
}

// device returns the restored guest's version of a device, or nil if it is left out. The device's backend on the machine never
// comes from the original definition, except for a network that the operator has chosen to keep.
func (o Original) device(p Place, original *element) *element {
	device := sanitize(original)
	name := original.XMLName.Local
	if device == nil || slices.Contains(virtualDevices, name) {
		return device
	}
	hasSpice := o.root.child("devices").child("graphics").attr("type") == "spice" && !p.OnArchive
	switch name {
	case "disk":
		return p.disk(device)
	case "interface":
		return p.Networks.connect(device, original, slices.Index(o.root.child("devices").all("interface"), original))
	case "rng":
		return device.add(newElement("backend", "model", "random").withText("/dev/urandom"))
	case "tpm":
		return device.add(newElement("backend", "type", "emulator", "version", o.TPMVersion()))
	case "serial", "parallel", "console":
		return device.with("type", "pty")
	case "channel":
		return channel(device, original.attr("type"), hasSpice)
	case "graphics": // The display is reachable only through libvirt, as with virt-viewer --attach.
		if !hasSpice {
			device.Children = nil
			return device.with("type", "vnc").add(newElement("listen", "type", "none"))
		}
		return device.with("type", "spice").add(newElement("listen", "type", "none"))
	case "redirdev":
		if hasSpice {
			return device
		}
	}
	return nil
}

// channel returns a virtio channel with a harmless backend, or nil for any other channel. kind is its original type.
func channel(device *element, kind string, hasSpice bool) *element {
	switch {
	case device.child("target").attr("type") != "virtio":
		return nil
	case kind == "spicevmc" && hasSpice:
		return device.with("type", kind)
	case device.child("target").attr("name") == guestAgentPort:
		return device.with("type", "unix") // libvirt chooses the path
	}
	return device.with("type", "pty")
}

// disk attaches the restored images to a disk element. A CD-ROM or floppy drive without an image stays empty, and for any other
// disk without one, disk returns nil.
func (p Place) disk(disk *element) *element {
	image, hasImage := p.Disks[disk.child("target").attr("dev")]
	isDrive := cmp.Or(disk.attr("device"), "disk") != "disk"
	if !hasImage && !isDrive {
		return nil
	}
	if disk.child("driver") == nil {
		disk.add(newElement("driver"))
	}
	driver := disk.child("driver").with("name", "qemu").with("type", cmp.Or(image.Format, "raw"))
	if p.OnArchive {
		driver.with("cache", "").with("io", "")
	}
	// Each further file is nested in the backingStore element of the previous one. The last, empty backingStore ends the chain.
	layer := disk.with("type", "file")
	for n, file := range image.Files {
		source, below := newElement("source", "file", file), newElement("backingStore")
		if image.Secret != "" {
			source.add(newElement("encryption", "format", "luks").add(newElement("secret", "type", "passphrase", "uuid", image.Secret)))
		}
		if n > 0 {
			layer.add(newElement("format", "type", image.Format))
		}
		layer.add(source, below).set("type", "file")
		layer = below
	}
	return disk
}
