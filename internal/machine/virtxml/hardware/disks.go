package hardware

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/machine/virtxml/diskxml"

	"libvirt.org/go/libvirtxml"
)

// A rollback returns a guest to a restore point (a backup). A guest's operating system finds its disks by bus, address, serial
// number or WWN, and its partition tables depend on the sector size. A rollback therefore restores these settings together with
// the data. In this file, d is the guest's definition that is being changed, and point is the definition in the restore point.

// restoreDisks gives the disks of d the names and hardware settings that they have in a restore point, and applies the new
// images in newImages. matched maps the disk names in the restore point to the current names.
func restoreDisks(d, point, newImages *libvirtxml.Domain, matched map[string]string) {
	restored := map[string]libvirtxml.DomainDisk{}
	for _, old := range diskxml.HardDisks(point) {
		if current := diskxml.Named(d, matched[old.Target.Dev]); current != nil {
			restored[old.Target.Dev] = withHardwareOf(*current, old)
			current.Target = nil // This excludes the disk from others below.
		}
	}
	for _, disk := range diskxml.HardDisks(newImages) {
		restored[disk.Target.Dev] = withNewImage(restored[disk.Target.Dev], disk)
	}
	others := slices.DeleteFunc(d.Devices.Disks, func(disk libvirtxml.DomainDisk) bool { return disk.Target == nil })
	d.Devices.Disks = nil
	for _, old := range diskxml.HardDisks(point) {
		if disk, has := restored[old.Target.Dev]; has {
			restoreController(d, point, old)
			d.Devices.Disks = append(d.Devices.Disks, disk)
		}
	}
	restoreAddresses(d, point)
	for _, disk := range others {
		d.Devices.Disks = append(d.Devices.Disks, movedAside(disk, d.Devices.Disks, others))
	}
}

// withHardwareOf returns the guest's current disk with the name and the guest-visible hardware settings that the disk has in
// the restore point (old). The image stays, and so do the tuning options that the bus allows.
func withHardwareOf(current libvirtxml.DomainDisk, old *libvirtxml.DomainDisk) libvirtxml.DomainDisk {
	if current.Target.Bus != old.Target.Bus { // libvirt refuses the options of one bus on another.
		current.Model = old.Model
		current.Address = nil
		current.Alias = nil
		current.ACPI = nil
		if tuned := current.Driver; tuned != nil {
			current.Driver = &libvirtxml.DomainDiskDriver{
				Name: tuned.Name, Type: tuned.Type, Cache: tuned.Cache, IO: tuned.IO, Discard: tuned.Discard, DetectZeros: tuned.DetectZeros,
				ErrorPolicy: tuned.ErrorPolicy, RErrorPolicy: tuned.RErrorPolicy,
			}
		}
		current.Target = old.Target
	}
	target := *current.Target
	target.Dev = old.Target.Dev
	current.Target = &target
	current.Serial = old.Serial
	current.WWN = old.WWN
	current.Vendor = old.Vendor
	current.Product = old.Product
	current.BlockIO, current.Geometry = old.BlockIO, old.Geometry
	return current
}

// withNewImage returns the guest's current disk with the image of the restored disk. If the guest no longer has the disk,
// current is the zero value, and the result is based on the restored disk.
func withNewImage(current libvirtxml.DomainDisk, restored *libvirtxml.DomainDisk) libvirtxml.DomainDisk {
	if current.Target == nil {
		disk := *restored
		// The guest may have given the address, the alias and the boot order to other devices.
		disk.Address = nil
		disk.Alias = nil
		disk.Boot = nil
		disk.Driver.IOThread, disk.Driver.IOThreads = nil, nil
		return disk
	}
	current.Driver = cmp.Or(current.Driver, &libvirtxml.DomainDiskDriver{Name: "qemu"})
	current.Driver.Type = restored.Driver.Type
	current.Source = restored.Source
	current.BackingStore = restored.BackingStore
	current.Encryption = nil
	return current
}

// scsiControllerOf returns the SCSI controller of a disk in a definition, or nil if it has none.
func scsiControllerOf(d *libvirtxml.Domain, disk *libvirtxml.DomainDisk) *libvirtxml.DomainController {
	if disk.Target.Bus != "scsi" || disk.Address == nil || disk.Address.Drive == nil {
		return nil
	}
	return controllerAt(d, "scsi", disk.Address.Drive.Controller)
}

func controllerAt(d *libvirtxml.Domain, kind string, index *uint) *libvirtxml.DomainController {
	for i := range d.Devices.Controllers {
		if c := &d.Devices.Controllers[i]; c.Type == kind && numberOrZero(c.Index) == numberOrZero(index) {
			return c
		}
	}
	return nil
}

func numberOrZero(n *uint) uint { return *cmp.Or(n, new(uint)) }

// restoreController gives a SCSI disk the controller model that it has in the restore point, for which the restored system has
// a driver. libvirt adds the controllers of other buses automatically.
func restoreController(d, point *libvirtxml.Domain, old *libvirtxml.DomainDisk) {
	wanted := scsiControllerOf(point, old)
	if wanted == nil {
		return
	}
	current := controllerAt(d, "scsi", wanted.Index)
	if current == nil {
		d.Devices.Controllers = append(d.Devices.Controllers, libvirtxml.DomainController{Type: "scsi", Index: wanted.Index, Model: wanted.Model})
	} else if current.Model != wanted.Model { // Drop the old address too, because the model may need another kind of PCI slot.
		*current = libvirtxml.DomainController{Type: "scsi", Index: wanted.Index, Model: wanted.Model}
	}
}

// restoreAddresses gives each disk of d the address that it has in the restore point, unless another device has taken that
// address.
func restoreAddresses(d, point *libvirtxml.Domain) {
	var displaced []*libvirtxml.DomainDisk
	taken := map[string]bool{}
	for _, disk := range diskxml.HardDisks(d) {
		wanted := diskxml.Named(point, disk.Target.Dev).Address
		if wanted == nil || !isAddressAvailable(d, wanted) {
			displaced = append(displaced, disk)
			continue
		}
		disk.Address = wanted
		taken[placeOf(disk)] = true
	}
	for _, disk := range displaced {
		if taken[placeOf(disk)] {
			disk.Address = nil
		}
	}
}

// isAddressAvailable reports whether a disk could get an address: its PCI bus exists, and no device other than a disk uses the
// address.
func isAddressAvailable(d *libvirtxml.Domain, address *libvirtxml.DomainAddress) bool {
	if address == nil || address.PCI == nil {
		return true
	}
	if bus := address.PCI.Bus; numberOrZero(bus) > 0 && controllerAt(d, "pci", bus) == nil {
		return false
	}
	devices := *d.Devices
	devices.Disks = nil
	doc, err := (&libvirtxml.Domain{Devices: &devices}).Marshal()
	if err != nil {
		return false
	}
	pci := address.PCI
	// Searching the XML covers all kinds of devices at once.
	return !strings.Contains(doc, fmt.Sprintf(`type="pci" domain="0x%04x" bus="0x%02x" slot="0x%02x" function="0x%x"`,
		numberOrZero(pci.Domain), numberOrZero(pci.Bus), numberOrZero(pci.Slot), numberOrZero(pci.Function)))
}

func describeAddress(address *libvirtxml.DomainAddress) string {
	switch {
	case address == nil:
		return ""
	case address.PCI != nil:
		return fmt.Sprintf("PCI %02x:%02x.%x", numberOrZero(address.PCI.Bus), numberOrZero(address.PCI.Slot), numberOrZero(address.PCI.Function))
	case address.Drive != nil:
		at := address.Drive
		return fmt.Sprintf("%d:%d:%d:%d", numberOrZero(at.Controller), numberOrZero(at.Bus), numberOrZero(at.Target), numberOrZero(at.Unit))
	}
	return ""
}

// placeOf returns a key for a disk's bus and address, so that conflicts can be detected. It is empty if libvirt chooses the
// address.
func placeOf(disk *libvirtxml.DomainDisk) string {
	if address := describeAddress(disk.Address); address != "" {
		return disk.Target.Bus + " " + address
	}
	return ""
}

// movedAside returns a disk or drive that is not in the restore point. If its name or address conflicts with one of the
// restored disks in placed, it gets a free name, and libvirt chooses its address.
func movedAside(disk libvirtxml.DomainDisk, placed, others []libvirtxml.DomainDisk) libvirtxml.DomainDisk {
	isInTheWay := slices.ContainsFunc(placed, func(x libvirtxml.DomainDisk) bool {
		return x.Target.Dev == disk.Target.Dev || placeOf(&x) != "" && placeOf(&x) == placeOf(&disk)
	})
	if !isInTheWay {
		return disk
	}
	all := &libvirtxml.Domain{Devices: &libvirtxml.DomainDeviceList{Disks: slices.Concat(placed, others)}}
	target := *disk.Target
	for letter := 'a'; letter <= 'z' && diskxml.Named(all, target.Dev) != nil; letter++ {
		target.Dev = fmt.Sprintf("%.2s%c", disk.Target.Dev, letter)
	}
	disk.Target, disk.Address = &target, nil
	return disk
}
