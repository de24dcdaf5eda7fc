package ft

import (
	"cmp"
	"fmt"
	"path"
	"strings"
)

// The images of a guest and of its replicas may have different paths, because each host has its own storage pools. This file
// has the types that describe where an image is. Package imagepath chooses the paths of a replica.

// DiskLocation says where a disk's image is on one host.
type DiskLocation struct {
	Target string `json:"target"`           // such as vda
	Path   string `json:"path"`             // the path of the image's file or block device
	Pool   string `json:"pool,omitempty"`   // the storage pool whose directory is the nearest parent of the path, if there is one
	Format string `json:"format,omitempty"` // qcow2 or raw
	Bytes  uint64 `json:"bytes,omitempty"`  // the size of the disk. Omitted if it is unknown.
	// Origin is where the disk was before it first got another path on a replica's host. Omitted if it has its original path.
	Origin DiskOrigin `json:"origin,omitzero"`
	// Unused is an image that no guest uses, at a path that a new replica of the disk would otherwise have got. It may be empty.
	Unused string `json:"-"`
}

// LastImage is the image from which a guest's disk last ran on a host.
type LastImage struct {
	DiskLocation
	Thin bool `json:"thin,omitempty"` // the image was an LVM thin volume
}

// DiskOrigin is where a disk's image was when the guest's administrator created it.
type DiskOrigin struct {
	Path string `json:"path"`           // the original path of the image
	Pool string `json:"pool,omitempty"` // the storage pool of that path, if it was in one
	Thin bool   `json:"thin,omitempty"` // the image was an LVM thin volume
}

// OriginalPath returns the path that identifies a disk on all hosts.
func (l DiskLocation) OriginalPath() string { return cmp.Or(l.Origin.Path, l.Path) }

// LocationOf returns the location of the disk with a target name, and whether the list has one.
func LocationOf(all []DiskLocation, target string) (DiskLocation, bool) {
	for _, location := range all {
		if location.Target == target {
			return location, true
		}
	}
	return DiskLocation{}, false
}

// IsDevicePath reports whether an image is a block device, such as an LVM volume.
func IsDevicePath(image string) bool { return strings.HasPrefix(image, "/dev/") }

// DefaultPool is the storage pool for files that have no other place on a host, such as the replica of a block device.
const DefaultPool = "default"

// PoolKind says which images ftagent can create under a name of its own choice in a storage pool.
type PoolKind uint8

// The kinds of storage pools.
const (
	PoolOfOther   PoolKind = iota // any other pool, which is used only for an image that keeps its path
	PoolOfFiles                   // a directory or file system
	PoolOfVolumes                 // an LVM volume group
)

// ImagePool is an active storage pool, as far as it matters for the paths of images.
type ImagePool struct {
	Name   string
	Dir    string // Dir is the pool's target directory, without a trailing slash.
	Kind   PoolKind
	Shared bool // Shared means that other hosts may see the same images.
}

// PoolContaining returns the name of the pool whose directory is the nearest parent of an image, or an empty string.
func PoolContaining(pools []ImagePool, image string) string {
	for dir := path.Dir(image); path.IsAbs(dir) && dir != "/"; dir = path.Dir(dir) {
		for _, pool := range pools {
			if pool.Dir == dir {
				return pool.Name
			}
		}
	}
	return ""
}

// DiskImage is the image of one disk of a guest or a replica.
type DiskImage struct {
	Disk string `json:"disk"` // the disk's target name, such as vda
	Path string `json:"path"` // the path of the image's file or block device
}

// ReplicaImage is the image that holds a replica's copy of one disk.
type ReplicaImage struct {
	Host HostID `json:"host"` // the replica's host
	Disk string `json:"disk"` // the disk's target name, such as vda
	Path string `json:"path"` // the path of the image on the replica's host
	// VolumeAsFile is true if the guest's disk is a block device, such as an LVM volume, and the replica's image is a file.
	VolumeAsFile bool `json:"volume_as_file,omitempty"`
	// Unused is an image that no guest uses, and that stays at the path that this one would otherwise get. It is set only in dry runs.
	Unused string `json:"unused,omitempty"`
}

// NewReplicaImage describes a replica's image of a disk. guestPath is the path of the guest's own image, or empty if unknown.
func NewReplicaImage(host HostID, image DiskImage, guestPath string) ReplicaImage {
	return ReplicaImage{Host: host, Disk: image.Disk, Path: image.Path, VolumeAsFile: IsDevicePath(guestPath) && !IsDevicePath(image.Path)}
}

// String returns a description such as "vda on host-c is /tank/guests/web.qcow2".
func (i ReplicaImage) String() string { return i.describe("is", "is a file") }

// Planned is like String, for an image that does not exist yet.
func (i ReplicaImage) Planned() string { return i.describe("would be", "becomes a file") }

func (i ReplicaImage) describe(verb, volumeNote string) string {
	description := fmt.Sprintf("%s on %s %s %s", i.Disk, i.Host, verb, i.Path)
	if i.VolumeAsFile {
		description += " (the volume " + volumeNote + " there)"
	}
	if i.Unused != "" {
		description += " (the unused image " + i.Unused + " stays)"
	}
	return description
}

// ImageOf returns the path of the image of a protected guest's disk, or an empty string if it was not reported.
func (g *Guest) ImageOf(disk string) string {
	for _, image := range g.Images {
		if image.Disk == disk {
			return image.Path
		}
	}
	return ""
}

// PlannedImages returns the images that a host has announced in its checks of a new replica.
func PlannedImages(checks []Check) (all []ReplicaImage) {
	for _, check := range checks {
		if check.Image != nil {
			all = append(all, *check.Image)
		}
	}
	return all
}
