package hardware

import (
	"cmp"
	"maps"
	"slices"

	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// A rollback returns a guest to a restore point (a backup). This file copies the settings that the restored system needs to boot
// from the restore point's definition, point, into the guest's definition, d.

// restoreFirmware gives a definition the firmware of a restore point, without a file for its variables.
func restoreFirmware(d, point *libvirtxml.Domain) {
	d.OS.Firmware, d.OS.FirmwareInfo = point.OS.Firmware, point.OS.FirmwareInfo
	d.OS.Loader, d.OS.NVRam = point.OS.Loader, nil
	d.Features.SMM = point.Features.SMM                            // Secure Boot needs it
	d.Features.ACPI = cmp.Or(d.Features.ACPI, point.Features.ACPI) // UEFI needs it
}

// restoreVariables makes d use the file with UEFI variables that the definition newImages names, if it names one.
func restoreVariables(d, newImages *libvirtxml.Domain) {
	if domainxml.NVRAMPath(newImages) == nil {
		return
	}
	if own := domainxml.NVRAMPath(d); own != nil { // Change only the path, and keep the template.
		*own = domainxml.NVRAMOf(newImages)
		return
	}
	d.OS.NVRam = newImages.OS.NVRam
}

// restoreTPM gives a definition the model and the version of a restore point's emulated TPM.
func restoreTPM(d, point *libvirtxml.Domain) {
	if len(point.Devices.TPMs) == 0 || describeTPM(d) == describeTPM(point) {
		return
	}
	tpm := point.Devices.TPMs[0]
	d.Devices.TPMs = []libvirtxml.DomainTPM{{Model: tpm.Model, Backend: tpm.Backend}}
}

func macAddressOf(nic libvirtxml.DomainInterface) string {
	if nic.MAC == nil {
		return ""
	}
	return nic.MAC.Address
}

// bootSettings returns pointers to the <boot> settings of a definition's disks and interfaces, by target name or MAC address.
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

// bootOrder returns a guest's boot order: either the device types in <os>, or the names of the disks and interfaces that have a
// <boot> setting.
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

// restoreBootOrder gives d the boot order of point. The disks must have the same names in both definitions.
func restoreBootOrder(d, point *libvirtxml.Domain) {
	if slices.Equal(bootOrder(d), bootOrder(point)) {
		return
	}
	d.OS.BootDevices = point.OS.BootDevices
	wanted := bootSettings(point)
	for name, boot := range bootSettings(d) {
		*boot = nil
		if wantedBoot, ok := wanted[name]; ok {
			*boot = *wantedBoot
		}
	}
	// libvirt refuses two devices with the same boot order, and refuses per-device settings together with a list in <os>.
	for i := range d.Devices.Hostdevs {
		d.Devices.Hostdevs[i].Boot = nil
	}
	for i := range d.Devices.RedirDevs {
		d.Devices.RedirDevs[i].Boot = nil
	}
}
