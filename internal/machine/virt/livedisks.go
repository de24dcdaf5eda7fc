package virt

import "slices"

// virsh attach-disk and Cockpit attach a disk only to the running guest, unless they are told otherwise. The guest stores data on
// such a disk as on any other, so the definition that a failover boots must include it.

// WithLiveDisks adds to the persistent definition doc the hard disks that only the live definition of the same guest has, together
// with their SCSI controllers. It returns doc unchanged if there are none.
func (*Client) WithLiveDisks(doc, live string) (string, error) {
	domain, err := parseTag(doc)
	if err != nil {
		return "", err
	}
	running, err := parseTag(live)
	if err != nil {
		return "", err
	}
	changed := false
	for _, disk := range running.all("devices/disk[device=disk|lun]") {
		hasTarget := func(other *tag) bool { return other.get("target/@dev") == disk.get("target/@dev") }
		if slices.ContainsFunc(domain.all("devices/disk"), hasTarget) {
			continue
		}
		if disk.get("target/@bus") == "scsi" { // libvirt would add a missing controller itself, but of another model.
			for _, controller := range running.all("devices/controller[type=scsi]") {
				hasIndex := func(other *tag) bool { return other.get("@index") == controller.get("@index") }
				isUsed := controller.get("@index") == disk.get("address/@controller")
				if isUsed && !slices.ContainsFunc(domain.all("devices/controller[type=scsi]"), hasIndex) {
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
func addLiveDevice(domain, running, device *tag) {
	devices := domain.child("devices")
	isTaken := slices.ContainsFunc(devices.all("*"), func(other *tag) bool { return addressOfDevice(other) == addressOfDevice(device) })
	device.drop("alias boot mirror")
	if isTaken {
		device.drop("address")
	}
	if domain.get("iothreads") != running.get("iothreads") {
		for _, driver := range device.all("driver") {
			driver.drop("@iothread iothreads")
		}
	}
	device.parent = devices
	devices.children = append(devices.children, device)
}

// addressOfDevice returns a text that is equal for two devices that cannot both keep their addresses.
func addressOfDevice(device *tag) (address string) {
	if device.get("address/@type") == "drive" {
		address = device.get("target/@bus")
	}
	for _, attr := range []string{"type", "controller", "bus", "slot", "target", "unit", "port", "devno"} {
		address += " " + device.get("address/@"+attr)
	}
	return address
}
