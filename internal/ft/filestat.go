package ft

// FileStat is used to detect that a file was written to, or replaced by another file at the same path. It omits the inode's
// change time (ctime), because libvirt changes the owner of an image at each start.
type FileStat struct {
	Inode    uint64 `json:"inode"`
	Bytes    int64  `json:"bytes"`
	Modified int64  `json:"modified_ns"` // the modification time, in nanoseconds since 1970
	// Device is set only for a block device, which has no modification time. The value changes whenever the kernel restarts the
	// device's I/O counters. Bytes is then the amount of data written to the device or discarded since that restart. Inode
	// identifies an LVM volume together with the state of its snapshots, and is 0 for other devices.
	Device string `json:"device,omitempty"`
}
