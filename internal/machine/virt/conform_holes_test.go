package virt

import (
	"bytes"
	"path"
	"testing"

	"ftagent/internal/base/extent"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/storage"

	"github.com/google/go-cmp/cmp"
)

// conformHoles finds the holes of a raw image, in searches that begin and end in data and in holes.
func conformHoles(t *testing.T, p place) {
	const searchBytes = 64 << 20 // FindHoles searches this much with one download.
	const image, mib, size = "/var/lib/libvirt/images/virt-test-holes.img", 1 << 20, 3 * searchBytes
	c, ctx := p.client(t), t.Context()
	create := func(size uint64, data extent.Set) {
		t.Helper()
		if err := c.CreateImage(ctx, image, "raw", size); err != nil {
			t.Fatal(err)
		}
		for _, e := range data {
			err := c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
				defer k.Close() // libvirtd keeps the pipe of a transfer until then.
				_, err := daemon.CallWithTimeout(ctx, k, storage.ImageTimeout, "upload", func(lv driver.Link) (struct{}, error) { return struct{}{}, fill(lv, image, e) })
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	remove := func() {
		if err := c.DeleteImage(ctx, image); err != nil {
			t.Error(err)
		}
	}
	defer remove()

	data := extent.Between(0, 2*mib).Append(10*mib, 12*mib).Append(searchBytes-2*mib, searchBytes+2*mib)
	create(size, data)
	for _, parts := range []extent.Set{extent.Between(0, size), extent.Between(mib, 11*mib), extent.Between(4*mib, 6*mib).Append(8*mib, 14*mib)} {
		got, read, err := c.FindHoles(ctx, image, parts)
		want := parts.Without(data)
		if diff := cmp.Diff(want, got); err != nil || diff != "" || read != parts.Bytes()-want.Bytes() {
			t.Errorf("in %v: read %d bytes, %v (-want +got):\n%s", parts, read, err, diff)
		}
	}

	if got, _, err := c.FindHoles(ctx, image, extent.Between(size+mib, size+2*mib)); err == nil {
		t.Errorf("beyond the end of the file: got %v, want an error", got)
	}

	remove()
	create(size, extent.Between(0, searchBytes))
	if got, read, err := c.FindHoles(ctx, image, extent.Between(0, size)); err != nil || got != nil || read != searchBytes {
		t.Errorf("dense data: got %v for %d bytes, %v; want the search to end after its first download", got, read, err)
	}

	remove()
	create(8*mib, extent.Between(0, 6*mib))
	if got, read, err := c.FindHoles(ctx, image, extent.Between(0, 8*mib)); err != nil || got != nil || read != 0 {
		t.Errorf("a file that is mostly full: got %v for %d bytes, %v; want no search", got, read, err)
	}
}

// fill writes data to a part of an image.
func fill(lv driver.Link, image string, part extent.Extent) error {
	pool, err := lv.StoragePoolLookupByTargetPath(path.Dir(image))
	if err != nil {
		return err
	}
	v, err := lv.StorageVolLookupByName(pool, path.Base(image))
	if err != nil {
		return err
	}
	return lv.StorageVolUpload(v, bytes.NewReader(bytes.Repeat([]byte{7}, int(part.Length))), part.Offset, part.Length, 0)
}
