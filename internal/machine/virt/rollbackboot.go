package virt

import (
	"cmp"
	"maps"
	"slices"

	"libvirt.org/go/libvirtxml"
)

// restoreFirmware gives a definition the firmware of a restore point, without a file for its variables.
func restoreFirmware(d, point *libvirtxml.Domain) {
	d.OS.Firmware, d.OS.FirmwareInfo = point.OS.Firmware, point.OS.FirmwareInfo
	d.OS.Loader, d.OS.NVRam = point.OS.Loader, nil
	d.Features.SMM = point.Features.SMM                            // Secure Boot needs it
	d.Features.ACPI = cmp.Or(d.Features.ACPI, point.Features.ACPI) // UEFI needs it
}

// restoreVariables gives a definition the new file with firmware variables that another names, if there is one.
func restoreVariables(d, newImages *libvirtxml.Domain) {
	if nvramPath(newImages) == nil {
		return
	}
	if own := nvramPath(d); own != nil { // it keeps its template
		*own = nvramOf(newImages)
		return
	}
	d.OS.NVRam = newImages.OS.NVRam
}

// restoreTPM gives a definition the model and the version of a restore point's emulated TPM.
func restoreTPM(d, point *libvirtxml.Domain) {
	if len(point.Devices.TPMs) == 0 || describeTPM(d) == describeTPM(point) {
		return
	}
	was := point.Devices.TPMs[0]
	d.Devices.TPMs = []libvirtxml.DomainTPM{{Model: was.Model, Backend: was.Backend}}
}

func macAddressOf(nic libvirtxml.DomainInterface) string {
	if nic.MAC == nil {
		return ""
	}
	return nic.MAC.Address
}

// bootSettings returns where each disk and interface of a definition has its place in the boot order, by its name or MAC address.
func bootSettings(d *libvirtxml.Domain) map[string]**libvirtxml.DomainDeviceBoot {
	all := map[string]**libvirtxml.DomainDeviceBoot{}
	for i := range d.Devices.Disks {
		if disk := &d.Devices.Disks[i]; disk.Target != nil {
			all[disk.Target.Dev] = &disk.Boot
		}
	}
	for i := range d.Devices.Interfaces {
		all[macAddressOf(d.Devices.Interfaces[i])] = &d.Devices.Interfaces[i].Boot
	}
	return all
}

// bootOrder returns the kinds of devices, or else the disks and interfaces, from which a guest tries to boot.
func bootOrder(d *libvirtxml.Domain) (order []string) {
	for _, device := range d.OS.BootDevices {
		order = append(order, device.Dev)
	}
	byPlace := map[uint]string{}
	for name, boot := range bootSettings(d) {
		if *boot != nil {
			byPlace[(*boot).Order] = name
		}
	}
	for _, place := range slices.Sorted(maps.Keys(byPlace)) {
		order = append(order, byPlace[place])
	}
	return order
}

// restoreBootOrder gives a definition the boot order of another, whose disks have the same names.
func restoreBootOrder(d, point *libvirtxml.Domain) {
	if slices.Equal(bootOrder(d), bootOrder(point)) {
		return
	}
	d.OS.BootDevices = point.OS.BootDevices
	wanted := bootSettings(point)
	for name, boot := range bootSettings(d) {
		*boot = nil
		if was, has := wanted[name]; has {
			*boot = *was
		}
	}
	// libvirt refuses two devices in the same place, and a device's place beside a list of kinds.
	for i := range d.Devices.Hostdevs {
		d.Devices.Hostdevs[i].Boot = nil
	}
	for i := range d.Devices.RedirDevs {
		d.Devices.RedirDevs[i].Boot = nil
	}
}
