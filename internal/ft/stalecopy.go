package ft

import (
	"strings"
	"time"
)

// StaleCopyKind says what a stale copy used to be.
type StaleCopyKind string

// The kinds of stale copies.
const (
	StaleReplica StaleCopyKind = "replica" // a former replica, which has only writes that its guest also had
	StaleGuest   StaleCopyKind = "guest"   // the guest ran from it, so it may have writes that no other copy has
)

// StaleCopy is an outdated copy of a guest that provides no protection but still uses space on a host.
type StaleCopy struct {
	Name string `json:"name"` // the copy's name in libvirt, which another guest may have now
	UUID string `json:"uuid"` // the UUID of the guest
	Host HostID `json:"host"` // the host that has the copy
	// `replica`, or `guest` if the guest ran from it until a failover.
	Kind StaleCopyKind `json:"kind"`
	// DataGiB is the amount of data in the copy's images. It is 0 if the copy has no images of its own, or if its host does not
	// report the amount.
	DataGiB float64 `json:"data_gib"`
	// Kept is true if the copy stays until an operator removes it. Otherwise the leader removes or resyncs it.
	Kept bool `json:"kept,omitempty"`
	// Safe is true if the copy is known to hold no snapshot, and no acknowledged write that the guest is missing, and if its
	// images are known to be its own. `ftctl discard --all` deletes such copies.
	Safe bool `json:"safe,omitempty"`
	// Unique is true if the copy may hold writes that no other copy has. Only `ftctl discard` deletes it. If a replica of the guest
	// needs its host, it is set aside, and is then listed under a name and a UUID of its own.
	Unique bool `json:"unique,omitempty"`
	// Recover is set if no host that responds has a current copy of the guest. It is the command that recovers the guest from this one.
	Recover Command `json:"recover,omitzero"`
	// AwaitsFailback is true if `protect.keep_stale` spares the copy, because a failback of its guest is running or pending.
	AwaitsFailback bool `json:"awaits_failback,omitempty"`
	// Until is the earliest time at which `protect.keep_stale` deletes the copy. It is omitted if that setting does not apply.
	Until  time.Time `json:"until,omitzero"`
	Reason string    `json:"reason"` // why the copy is kept, or when it will be removed
	// ForeignFile is a path at which another file has replaced an image of the copy. That file stays when the copy is removed.
	ForeignFile string `json:"foreign_file,omitempty"`
	// KeptImages lists the images that the host has kept although it has removed the copy. It is set only in the result of
	// `ftctl discard`, and only if the host has reported the removal in time.
	KeptImages []string `json:"kept_images,omitempty"`
	// The copy's images have snapshots, so they are kept when its definition is removed.
	Snapshots bool    `json:"snapshots,omitempty"`
	Help      Command `json:"help"` // the command that removes the copy immediately
}

// UniqueCopy is a stale copy that may hold writes that no other copy has, so that no replica may overwrite it.
type UniqueCopy struct {
	Host HostID
	// Obstacle says why the copy cannot be set aside for a replica, as a clause. It is zero if it can be.
	Obstacle Reason
	Name     string // the copy's name in libvirt
}

// SetAsideCopy is a stale copy with unique writes that has made way for a replica of its guest. Its images are kept, but it has no
// definition, because libvirt allows only one domain of a guest on each host.
type SetAsideCopy struct {
	Name    string        `json:"name"`               // the name for `ftctl discard`, such as web-kept-1f0c2a9e
	UUID    string        `json:"uuid"`               // identifies the copy, and differs from the UUID of its guest
	Kind    StaleCopyKind `json:"kind"`               // what the copy used to be
	DataGiB float64       `json:"data_gib,omitempty"` // the amount of data in its images when it was set aside
	Images  []string      `json:"images,omitempty"`   // the paths of its images
}

// backingFilesNote follows the path in an item of Report.KeptImages if the image has backing files.
const backingFilesNote = " (it needs its backing files, which other guests may also use: "

// DescribeKeptImage returns the item of Report.KeptImages for an image.
func DescribeKeptImage(path string, backingFiles []string) string {
	if len(backingFiles) == 0 {
		return path
	}
	return path + backingFilesNote + strings.Join(backingFiles, ", ") + ")"
}

// KeptImagePath returns the path in an item of Report.KeptImages.
func KeptImagePath(item string) string {
	path, _, _ := strings.Cut(item, backingFilesNote)
	return path
}
