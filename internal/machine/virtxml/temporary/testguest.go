package temporary

import (
	"errors"
	"fmt"
	"strconv"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// A test guest is a temporary copy of a guest that boots from the data of the guest's replica (the copy of its disks on another
// host), to check that the replica works. It gets only the parts of the real guest's definition that this file names
// explicitly. It therefore has no network interface, no metadata, and no host device, file or socket that the real guest may
// write to.

// guestAgentPort is the name of the channel on which the QEMU guest agent listens.
const guestAgentPort = "org.qemu.guest_agent.0"

// TestGuest builds the definition of a test guest.
func TestGuest(g wire.TestGuest) (*libvirtxml.Domain, error) {
	original, err := domainxml.Read(g.Definition)
	if err != nil {
		return nil, err
	}
	running, err := domainxml.Read(g.Running)
	if err != nil {
		return nil, err
	}
	if original.OS == nil || running.OS == nil || original.VCPU == nil {
		return nil, errors.New("domain xml: no os or vcpu")
	}
	d := &libvirtxml.Domain{
		Type: original.Type, Name: g.Name, UUID: g.UUID, Title: "ftagent: test boot of " + original.Name,
		Memory: original.Memory, VCPU: &libvirtxml.DomainVCPU{Current: original.VCPU.Current, Value: original.VCPU.Value}, CPU: original.CPU,
		OS: original.OS, Features: original.Features, Clock: original.Clock, PM: original.PM, Devices: testDevices(original.Devices),
	}
	if len(original.Devices.Memorydevs) > 0 { // The test guest has no memory devices, and gets as much ordinary memory instead.
		parsed, err := domainxml.Summarize(g.Definition)
		if err != nil {
			return nil, err
		}
		d.Memory = &libvirtxml.DomainMemory{Value: uint(parsed.MemoryMiB), Unit: "MiB"}
	}
	if d.CPU != nil {
		d.CPU.Numa = nil
	}
	d.OS.SMBios, d.OS.NVRam = nil, nil
	if g.Variables != "" { // The guest has UEFI variables. Use the firmware that libvirt has chosen for them.
		d.OS.Firmware = ""
		d.OS.FirmwareInfo = nil
		d.OS.Loader = running.OS.Loader
		d.Features = running.Features
		d.OS.NVRam = &libvirtxml.DomainNVRam{Source: exportSource(g, g.Variables)}
	}
	if l := d.OS.Loader; l != nil && l.Type == "pflash" {
		l.Readonly = "yes"
	}
	for _, x := range original.Devices.Disks {
		switch {
		case diskxml.IsMedium(&x):
			x.Driver = &libvirtxml.DomainDiskDriver{Name: "qemu", Type: diskxml.Format(&x)}
			if x.Device == "floppy" && x.ReadOnly == nil { // A writable floppy may be the real guest's own file, on shared storage.
				x.Source, x.BackingStore = nil, nil
			}
		case x.Target == nil || g.Exports[x.Target.Dev] == "":
			return nil, fmt.Errorf("a disk of %s has no replica on this host", original.Name)
		default:
			x.Driver = &libvirtxml.DomainDiskDriver{Name: "qemu", Type: "raw"}
			x.Source = exportSource(g, g.Exports[x.Target.Dev])
			x.BackingStore = nil
			x.Mirror = nil
			x.IOTune = nil
			x.Encryption = nil
		}
		d.Devices.Disks = append(d.Devices.Disks, x)
	}
	return d, nil
}

// exportSource returns a disk source for one of the replica's NBD exports.
func exportSource(g wire.TestGuest, name string) *libvirtxml.DomainDiskSource {
	n := &libvirtxml.DomainDiskSourceNetwork{
		Protocol: "nbd", Name: name, TLS: "no", Hosts: []libvirtxml.DomainDiskSourceHost{{Name: g.Address, Port: strconv.Itoa(g.Port)}},
	}
	if g.TLSName != "" {
		n.TLS, n.TLSHostname = "yes", g.TLSName
	}
	return &libvirtxml.DomainDiskSource{Network: n}
}

// testDevices returns the devices that a guest needs to boot, other than its disks.
func testDevices(original *libvirtxml.DomainDeviceList) *libvirtxml.DomainDeviceList {
	d := &libvirtxml.DomainDeviceList{Emulator: original.Emulator, TPMs: original.TPMs, IOMMU: original.IOMMU, MemBalloon: original.MemBalloon}
	for _, x := range original.Controllers {
		x.Driver = nil // Drop the I/O threads.
		d.Controllers = append(d.Controllers, x)
	}
	for _, x := range original.Videos {
		x.Driver, x.Model.Accel = nil, nil // Do not use the host's GPU.
		d.Videos = append(d.Videos, x)
	}
	for _, x := range original.RNGs {
		x.Backend = &libvirtxml.DomainRNGBackend{Random: &libvirtxml.DomainRNGBackendRandom{Device: "/dev/urandom"}}
		d.RNGs = append(d.RNGs, x)
	}
	for _, x := range d.TPMs {
		if x.Backend != nil && x.Backend.Emulator != nil {
			x.Backend.Emulator.PersistentState = "" // libvirt then deletes the state with the guest.
		}
	}
	nowhere := &libvirtxml.DomainChardevSource{Null: &libvirtxml.DomainChardevSourceNull{}}
	for _, x := range original.Serials {
		d.Serials = append(d.Serials, libvirtxml.DomainSerial{Source: nowhere, Target: x.Target, Address: x.Address})
	}
	for _, x := range original.Consoles {
		if x.Target != nil && x.Target.Type == "virtio" { // libvirt adds the console of a serial port automatically.
			d.Consoles = append(d.Consoles, libvirtxml.DomainConsole{Source: nowhere, Target: x.Target, Address: x.Address})
		}
	}
	for _, x := range original.Channels {
		if x.Target != nil && x.Target.VirtIO != nil && x.Target.VirtIO.Name == guestAgentPort {
			socket := &libvirtxml.DomainChardevSource{UNIX: &libvirtxml.DomainChardevSourceUNIX{}} // libvirt chooses its path
			d.Channels = append(d.Channels, libvirtxml.DomainChannel{Source: socket, Target: x.Target, Address: x.Address})
		}
	}
	return d
}
