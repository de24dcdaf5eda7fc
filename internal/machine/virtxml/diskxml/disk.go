// Package diskxml interprets the <disk> elements of a definition, given the storage of its host.
package diskxml

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"ftagent/internal/ft"

	"libvirt.org/go/libvirtxml"
)

// Writable describes a hard disk that the guest can write to. CD-ROM and floppy drives do not count.
type Writable struct {
	Target       string // Target, such as "vda", names the disk in statistics and in migrate_disks.
	Path         string // Path is set for a file or block device.
	Pool         string // Pool is set for a volume of a storage pool.
	Volume       string // Volume is the volume's name in the pool.
	Network      bool   // Network is set for rbd, iscsi, nbd and the like.
	Shareable    bool   // Shareable means <shareable/>: other guests use the disk too.
	BackingFiles int    // BackingFiles is the number of backing files in the definition.
	Dense        bool   // Dense means that a copy of the disk takes its full size.
}

// ReadWritable returns the location of a writable disk. The result is false for drives, read-only disks, and sources that neither
// take space in a pool nor are copied by a move.
func ReadWritable(x *libvirtxml.DomainDisk) (Writable, bool) {
	isHardDisk := x.Device == "" || x.Device == "disk" || x.Device == "lun"
	if !isHardDisk || x.ReadOnly != nil || x.Source == nil {
		return Writable{}, false
	}
	d := Writable{Shareable: x.Shareable != nil, Dense: IsRawLUKS(x)}
	if x.Target != nil {
		d.Target = x.Target.Dev
	}
	for b := x.BackingStore; b != nil && b.Format != nil; b = b.BackingStore { // An empty element ends the chain.
		d.BackingFiles++
	}
	switch s := x.Source; {
	case s.File != nil:
		d.Path = s.File.File
	case s.Block != nil:
		d.Path = s.Block.Dev
	case s.Volume != nil:
		d.Pool, d.Volume = s.Volume.Pool, s.Volume.Volume
	case s.Network != nil:
		d.Network = true
	default: // dir, nvme and vhost sources are not in a pool, and a move does not copy them.
		return Writable{}, false
	}
	return d, true
}

// IsDrive reports whether a disk is a CD-ROM or floppy drive.
func IsDrive(x *libvirtxml.DomainDisk) bool { return x.Device == "cdrom" || x.Device == "floppy" }

// IsMedium reports whether a disk is a drive or is read-only. Such a disk is not mirrored.
func IsMedium(x *libvirtxml.DomainDisk) bool {
	return x.Target != nil && (IsDrive(x) || x.ReadOnly != nil)
}

// Format returns the format of a disk's image.
func Format(x *libvirtxml.DomainDisk) string {
	if x.Driver == nil || x.Driver.Type == "" {
		return "raw"
	}
	return x.Driver.Type
}

// SetFormat sets the format of a disk's image, and reports whether it has changed.
func SetFormat(x *libvirtxml.DomainDisk, format string) bool {
	if Format(x) == format {
		return false
	}
	if x.Driver == nil {
		x.Driver = &libvirtxml.DomainDiskDriver{Name: "qemu"}
	}
	x.Driver.Type = format
	return true
}

// Source returns which image or volume a disk uses, without what libvirt adds while the guest runs.
func Source(x *libvirtxml.DomainDisk) []string {
	switch s := x.Source; {
	case s == nil:
	case s.File != nil:
		return []string{s.File.File}
	case s.Block != nil:
		return []string{s.Block.Dev}
	case s.Volume != nil:
		return []string{s.Volume.Pool, s.Volume.Volume}
	case s.Network != nil:
		all := []string{s.Network.Protocol, s.Network.Name}
		for _, h := range s.Network.Hosts {
			all = append(all, h.Name)
		}
		return all
	}
	return nil
}

// SourcesDigest returns a digest of the images and volumes behind the disks named in targets, or an empty string if none of these
// disks exists. The digest changes with a snapshot, a blockcommit or a blockcopy.
func SourcesDigest(disks []libvirtxml.DomainDisk, targets []string) string {
	digest := sha256.New()
	found := false
	for i := range disks {
		if x := &disks[i]; x.Target != nil && slices.Contains(targets, x.Target.Dev) {
			found = true
			fmt.Fprintf(digest, "%s %q\n", x.Target.Dev, Source(x))
		}
	}
	if !found {
		return ""
	}
	return hex.EncodeToString(digest.Sum(nil)[:8])
}

// SourceAt returns a disk's source with another path. The encryption and the security labels stay.
func SourceAt(old *libvirtxml.DomainDiskSource, image string) *libvirtxml.DomainDiskSource {
	var labels []libvirtxml.DomainDeviceSecLabel
	switch {
	case old.File != nil:
		labels = old.File.SecLabel
	case old.Block != nil:
		labels = old.Block.SecLabel
	case old.Volume != nil:
		labels = old.Volume.SecLabel
	}
	source := &libvirtxml.DomainDiskSource{Encryption: old.Encryption}
	if ft.IsDevicePath(image) {
		source.Block = &libvirtxml.DomainDiskSourceBlock{Dev: image, SecLabel: labels}
	} else {
		source.File = &libvirtxml.DomainDiskSourceFile{File: image, SecLabel: labels}
	}
	return source
}

// HardDisks returns the disks of a definition without its CD-ROM and floppy drives.
func HardDisks(d *libvirtxml.Domain) (all []*libvirtxml.DomainDisk) {
	for i := range d.Devices.Disks {
		if disk := &d.Devices.Disks[i]; disk.Target != nil && !IsDrive(disk) {
			all = append(all, disk)
		}
	}
	return all
}

// Named returns the disk with a target name, or nil.
func Named(d *libvirtxml.Domain, target string) *libvirtxml.DomainDisk {
	if i := slices.IndexFunc(d.Devices.Disks, func(x libvirtxml.DomainDisk) bool { return x.Target != nil && x.Target.Dev == target }); i >= 0 {
		return &d.Devices.Disks[i]
	}
	return nil
}
