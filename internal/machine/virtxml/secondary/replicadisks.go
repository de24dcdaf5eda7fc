package secondary

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"

	"libvirt.org/go/libvirtxml"
)

// forReplica returns a copy of the disks with the discard, cache and I/O settings that a replica needs.
func forReplica(disks []libvirtxml.DomainDisk) []libvirtxml.DomainDisk {
	disks = slices.Clone(disks)
	for i := range disks {
		x := &disks[i]
		if diskxml.IsMedium(x) {
			continue
		}
		driver := libvirtxml.DomainDiskDriver{Name: "qemu", Type: "raw"}
		if x.Driver != nil {
			driver = *x.Driver
		}
		if driver.Discard == "" { // Otherwise the replica of a sparse raw image would take the disk's full size.
			driver.Discard = "unmap"
		}
		if driver.Cache == "unsafe" { // The user has accepted data loss only for a failure of the guest's own host.
			driver.Cache = "writeback"
		}
		if driver.IO == "native" { // io_submit can block the thread that answers the heartbeats.
			driver.IO = "threads"
		}
		x.Driver = &driver
	}
	return disks
}

// restoreModes undoes the changes of forReplica to the cache and I/O modes, for a guest that runs in its former replica's
// process. It takes the modes from the guest's original definition.
func restoreModes(disks []libvirtxml.DomainDisk, originalDoc string) error {
	var original libvirtxml.Domain
	if err := original.Unmarshal(originalDoc); err != nil || original.Devices == nil {
		return err
	}
	for _, originalDisk := range original.Devices.Disks {
		for i := range disks {
			x := &disks[i]
			if x.Driver == nil || originalDisk.Driver == nil {
				continue
			}
			if x.Target != nil && originalDisk.Target != nil && x.Target.Dev == originalDisk.Target.Dev {
				x.Driver.Cache = originalDisk.Driver.Cache
				x.Driver.IO = originalDisk.Driver.IO
			}
		}
	}
	return nil
}

// isDirect reports whether QEMU opens a disk with O_DIRECT.
func isDirect(d *libvirtxml.DomainDiskDriver) bool {
	return d.Cache == "none" || d.Cache == "directsync"
}

// setReplicaErrorPolicies gives the disks of a replica, as forReplica has returned them, the error policies of the guest's next
// start. A switchover continues the guest in the replica's process, and so applies the policies without a reboot.
func setReplicaErrorPolicies(disks []libvirtxml.DomainDisk, originalDoc string) {
	next := domainxml.ErrorPoliciesOf(originalDoc)
	for i := range disks {
		if disk := &disks[i]; disk.Target != nil && !diskxml.IsMedium(disk) {
			disk.Driver.ErrorPolicy = cmp.Or(next[disk.Target.Dev], disk.Driver.ErrorPolicy, ft.ErrorPolicyStop)
		}
	}
}

// ejected returns a copy of disks in which all CD-ROM and floppy drives are empty.
func ejected(disks []libvirtxml.DomainDisk) []libvirtxml.DomainDisk {
	disks = slices.Clone(disks)
	for i := range disks {
		if diskxml.IsDrive(&disks[i]) {
			disks[i].Source = nil
		}
	}
	return disks
}
