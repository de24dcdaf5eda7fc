// Package hardware gives a guest the virtual hardware that the data of a restore point depend on.
package hardware

import (
	"cmp"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/editor"

	"libvirt.org/go/libvirtxml"
)

// AfterRollback returns a guest's current definition with the disks, firmware, TPM and boot order that it has after a rollback to
// a restore point. These are derived from the definition with which the rollback was planned, so the call can be repeated on
// its own result. If the guest has a VM generation ID, it gets a new one, which tells Windows that the guest has gone back in
// time.
func AfterRollback(e editor.Editor, current string, r ft.Rollback) (string, error) {
	next, err := plannedHardware(e, r)
	if err != nil {
		return "", err
	}
	d, err := readHardware(current)
	if err != nil {
		return "", err
	}
	d.Devices.Disks = slices.Clone(next.Devices.Disks) // restoreBootOrder modifies these disks while it reads those of next.
	d.Devices.Controllers, d.Devices.TPMs = next.Devices.Controllers, next.Devices.TPMs
	if r.Firmware {
		restoreFirmware(d, next)
	}
	d.OS.NVRam = next.OS.NVRam
	restoreBootOrder(d, next)
	if d.GenID != nil {
		d.GenID.Value = ""
	}
	return domainxml.Marshal(d, current)
}

// plannedHardware applies a rollback to the definition with which it was planned. r.Hardware is the restore point's sanitized
// definition, and is empty in a stored rollback that has matched its disks by name. r.NewImages is that definition reduced to the
// disks that get new images.
func plannedHardware(e editor.Editor, r ft.Rollback) (*libvirtxml.Domain, error) {
	doc, _, err := e.WithoutDisks(r.Planned, r.Detached)
	if err != nil {
		return nil, err
	}
	d, plannedErr := readHardware(doc)
	point, pointErr := readHardware(cmp.Or(r.Hardware, r.NewImages))
	newImages, imagesErr := readHardware(r.NewImages)
	if err := errors.Join(plannedErr, pointErr, imagesErr); err != nil {
		return nil, err
	}
	if r.Hardware == "" {
		r.Disks = sameNames(newImages)
	}
	restoreDisks(d, point, newImages, r.Disks)
	if r.Firmware {
		restoreFirmware(d, point)
	}
	if r.TPM {
		restoreTPM(d, point)
	}
	if r.Hardware != "" {
		restoreBootOrder(d, point)
	}
	restoreVariables(d, newImages)
	return d, nil
}

// sameNames maps each disk's name to itself. This agent needs it to complete a stored rollback that has no hardware.
func sameNames(d *libvirtxml.Domain) map[string]string {
	names := map[string]string{}
	for _, disk := range diskxml.HardDisks(d) {
		names[disk.Target.Dev] = disk.Target.Dev
	}
	return names
}
