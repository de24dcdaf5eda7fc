package ft

import "strings"

// StaleCopyKind says what a stale copy used to be.
type StaleCopyKind string

// The kinds of stale copies.
const (
	StaleReplica StaleCopyKind = "replica" // a former replica, which has only writes that its guest also had
	StaleGuest   StaleCopyKind = "guest"   // the guest ran from it, so it may have writes that no other copy has
)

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

// DescribeKeptImage returns the item of Report.KeptImages for an image.
func DescribeKeptImage(path string, backingFiles []string) string {
	if len(backingFiles) == 0 {
		return path
	}
	return path + " (it needs its backing files, which other guests may also use: " + strings.Join(backingFiles, ", ") + ")"
}
