package secondary

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/machine/virtxml/xmltree"
)

// Only a guest's disks, its <nvram> and the state of its TPM are replicated. Data that it stores anywhere else would be missing
// after a failover. Devices are therefore accepted by a list, so that a new kind of storage in a later libvirt is refused.

// knownDevices lists the children of <devices> in libvirt 11.6 that either store no data of the guest, or that readDisks and
// deviceObstacles examine. A <pstore> holds only the log of a crash, and the device <nvram> of pSeries has no file.
var knownDevices = []string{
	"audio", "channel", "console", "controller", "crypto", "disk", "emulator", "filesystem", "graphics", "hostdev", "hub", "input",
	"interface", "iommu", "lease", "memballoon", "memory", "nvram", "panic", "parallel", "pstore", "redirdev", "redirfilter", "rng",
	"serial", "shmem", "smartcard", "sound", "tpm", "video", "vsock", "watchdog",
}

// volatileMemory lists the models of <memory> whose content ends with the guest's process.
var volatileMemory = []string{"dimm", "virtio-mem", "sgx-epc"}

// unreplicatedStorage returns an error for each part of a definition that stores data outside the guest's disks, or may do so.
func unreplicatedStorage(doc string) (errs []error) {
	domain, err := xmltree.Parse(doc)
	if err != nil {
		return []error{err}
	}
	if len(domain.All("os/varstore")) > 0 {
		errs = append(errs, errors.New("its UEFI variables are in a <varstore>, which is not replicated; only <nvram> is"))
	}
	for _, device := range domain.All("devices/*") {
		if !slices.Contains(knownDevices, device.Name) {
			errs = append(errs, fmt.Errorf("it has a device <%s> that ftagent does not know, and whose data would not be replicated", device.Name))
		}
	}
	for _, memory := range domain.All("devices/memory") {
		model, isReadOnly := memory.Get("@model"), len(memory.All("target/readonly")) > 0
		if !slices.Contains(volatileMemory, model) && !isReadOnly {
			name := strings.TrimSpace(model + " " + memory.Get("source/path"))
			errs = append(errs, fmt.Errorf("its memory device (%s) stores data that is not replicated; only disks are", name))
		}
	}
	return append(errs, storageInArguments(domain)...)
}
