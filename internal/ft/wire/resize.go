package wire

import "ftagent/internal/ft"

// Growth is the size that a disk is to have. It is absolute, so a request with it is safe to repeat.
type Growth struct {
	Disk  string `json:"disk"`  // libvirt's target, such as vda
	Bytes uint64 `json:"bytes"` // 0: the size that it has
	// Overcommit lets a thin image gain more than its storage has free.
	Overcommit bool `json:"overcommit,omitempty"`
}

// ResizeRequest asks the leader to have a disk of a running guest grown, with its replicas.
type ResizeRequest struct {
	Guest string    `json:"guest"`
	UUID  string    `json:"uuid"`
	Host  ft.HostID `json:"host"` // on which it runs
	Growth
	By string `json:"by,omitempty"`
}

// GrowDisk asks the guest's host to do that. This host sends it on to those of the replicas.
type GrowDisk struct {
	SecondaryRef
	Growth
	Check bool `json:"check,omitempty"` // nothing is changed
}

// GrowReplica is GrowDisk for the host of a replica, which has to reopen that.
type GrowReplica struct {
	ReopenRequest
	Growth
	Check bool `json:"check,omitempty"`
}

// Grown is that host's answer.
type Grown struct {
	// Dirty says that what the image gains may have old data, as on a block device.
	Dirty bool `json:"dirty,omitempty"`
}

// Resized is a disk that has grown, or would.
type Resized struct {
	Guest     string      `json:"guest"`              // its guest's name in libvirt
	Disk      string      `json:"disk"`               // its target, such as `vda`
	FromBytes uint64      `json:"from_bytes"`         // its size before
	Bytes     uint64      `json:"bytes"`              // its size afterwards
	Replicas  []ft.HostID `json:"replicas,omitempty"` // the hosts whose replicas have that size, too
}
