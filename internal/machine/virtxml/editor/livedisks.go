package editor

import (
	"slices"

	"ftagent/internal/machine/virtxml/xmltree"
)

// virsh attach-disk and Cockpit attach a disk only to the running guest, unless they are told otherwise. The guest stores data on
// such a disk as on any other, so the definition that a failover boots must include it.

// WithLiveDisks adds to the persistent definition doc the hard disks that only the live definition of the same guest has, together
// with their SCSI controllers. It returns doc unchanged if there are none.
func (Editor) WithLiveDisks(doc, live string) (string, error) {
	domain, err := xmltree.Parse(doc)
	if err != nil {
		return "", err
	}
	running, err := xmltree.Parse(live)
	if err != nil {
		return "", err
	}
	changed := false
	for _, disk := range running.All("devices/disk[device=disk|lun]") {
		hasTarget := func(other *xmltree.Tag) bool { return other.Get("target/@dev") == disk.Get("target/@dev") }
		if slices.ContainsFunc(domain.All("devices/disk"), hasTarget) {
			continue
		}
		if disk.Get("target/@bus") == "scsi" { // libvirt would add a missing controller itself, but of another model.
			for _, controller := range running.All("devices/controller[type=scsi]") {
				hasIndex := func(other *xmltree.Tag) bool { return other.Get("@index") == controller.Get("@index") }
				isUsed := controller.Get("@index") == disk.Get("address/@controller")
				if isUsed && !slices.ContainsFunc(domain.All("devices/controller[type=scsi]"), hasIndex) {
					addLiveDevice(domain, running, controller)
				}
			}
		}
		addLiveDevice(domain, running, disk)
		changed = true
	}
	if !changed {
		return doc, nil
	}
	return domain.String(), nil
}

// addLiveDevice adds a device of the live definition running to domain. It drops the settings with which libvirt might refuse that
// definition, which the guest's owner may have changed since the guest started.
func addLiveDevice(domain, running, device *xmltree.Tag) {
	devices := domain.Child("devices")
	isTaken := slices.ContainsFunc(devices.All("*"), func(other *xmltree.Tag) bool { return addressOfDevice(other) == addressOfDevice(device) })
	device.Drop("alias boot mirror")
	if isTaken {
		device.Drop("address")
	}
	if domain.Get("iothreads") != running.Get("iothreads") {
		for _, driver := range device.All("driver") {
			driver.Drop("@iothread iothreads")
		}
	}
	device.Parent = devices
	devices.Children = append(devices.Children, device)
}

// addressOfDevice returns a text that is equal for two devices that cannot both keep their addresses.
func addressOfDevice(device *xmltree.Tag) (address string) {
	if device.Get("address/@type") == "drive" {
		address = device.Get("target/@bus")
	}
	for _, attr := range []string{"type", "controller", "bus", "slot", "target", "unit", "port", "devno"} {
		address += " " + device.Get("address/@"+attr)
	}
	return address
}
