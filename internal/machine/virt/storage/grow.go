package storage

import (
	"context"
	"path"

	"ftagent/internal/base/saturating"
	"ftagent/internal/ft"
	"ftagent/internal/machine/lvm"
)

// MakeSpace prepares the storage below an image for a disk that is about to grow. For a file, it checks the free space. For an
// LVM volume, it extends the volume, which libvirt's pools cannot do. mayHoldOldData means that the added area may not read as
// zeros.
func (st *Store) MakeSpace(ctx context.Context, growth ft.ImageGrowth) (mayHoldOldData bool, err error) {
	// DeviceBytes is 0 if the image is a file.
	if growth.DeviceBytes == 0 {
		dir := path.Dir(growth.Path)
		// false selects the queue for local file systems.
		s, known := st.files.StatFileSystem(ctx, dir, false)
		if !known { // The agent cannot enter every directory, and the file allocates no space yet.
			return false, nil
		}
		return false, growth.Fits(dir, saturating.Mul(s.Bavail, uint64(s.Bsize)))
	}
	if !lvm.HasGrown(growth) { // The packaged agent sees no devices, so the LVM helper service checks again.
		err = st.askLVM(ctx, ImageTimeout, lvm.Request{Grow: &growth})
	}
	return growth.Exact && !st.IsThinVolume(ctx, growth.Path), err
}
