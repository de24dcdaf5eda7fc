package definition

import (
	"cmp"
	"strconv"
	"strings"

	"ftagent/internal/ft"
)

// Demand returns the processors and the memory of the guest. libvirt writes the latter in KiB.
func (o Original) Demand() ft.Resources {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(strings.TrimSpace(cmp.Or(o.root.child(name), &element{}).Text), 10, 64) // libvirt refuses any other text
		return n
	}
	return ft.Resources{CPU: max(number("vcpu"), 1), MemoryMiB: max(number("memory")>>10, 1)}
}

// UUID returns that of the guest, if the definition has one.
func (o Original) UUID() string { return cmp.Or(o.root.child("uuid"), &element{}).Text }

func (o Original) disk(name string) *element {
	for _, disk := range o.root.child("devices").all("disk") {
		if disk.child("target").attr("dev") == name {
			return disk
		}
	}
	return nil
}

// HasDisk reports whether the definition has a disk. A restore point also has disks that were attached only to the running guest.
func (o Original) HasDisk(name string) bool { return o.disk(name) != nil }

// WritableDisks returns the names of the disks that are neither drives nor read-only.
func (o Original) WritableDisks() (names []string) {
	for _, disk := range o.root.child("devices").all("disk") {
		if cmp.Or(disk.attr("device"), "disk") == "disk" && disk.child("readonly") == nil {
			names = append(names, disk.child("target").attr("dev"))
		}
	}
	return names
}

// DiskFile returns the path of a disk's image; empty: the image is no file.
func (o Original) DiskFile(name string) string { return o.disk(name).child("source").attr("file") }

// DiskSecret returns the UUID or the usage of the secret of a disk's uppermost encrypted image; empty: the disk is plain.
func (o Original) DiskSecret(name string) string {
	for layer := o.disk(name); layer != nil; layer = layer.child("backingStore") {
		if secret := cmp.Or(layer.child("encryption"), layer.child("source").child("encryption")).child("secret"); secret != nil {
			return cmp.Or(secret.attr("uuid"), secret.attr("usage"))
		}
	}
	return ""
}
