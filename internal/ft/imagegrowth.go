package ft

import "fmt"

// ImageGrowth is what a disk that grows needs of the storage below its image.
type ImageGrowth struct {
	Path string `json:"path"`
	Gain uint64 `json:"gain"` // in bytes, as the guest sees it
	// DeviceBytes is the size that a block device needs; 0: the image is a file, which QEMU extends itself.
	DeviceBytes uint64 `json:"device_bytes,omitempty"`
	// Exact says that the device must not be larger, because the guest sees all of it.
	Exact bool `json:"exact,omitempty"`
	// Overcommit lets a thin image gain more than is free.
	Overcommit bool `json:"overcommit,omitempty"`
	Check      bool `json:"check,omitempty"` // nothing is changed
}

// Fits refuses a thin image that would gain more than a place has free.
func (g ImageGrowth) Fits(place string, freeBytes uint64) error {
	if g.Overcommit || g.Gain <= freeBytes {
		return nil
	}
	return fmt.Errorf("%s has only %v free. Make room, or add --overcommit", place, MiB(freeBytes>>20))
}
