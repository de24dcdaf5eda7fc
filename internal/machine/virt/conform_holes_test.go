package virt

import (
	"bytes"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"

	"ftagent/internal/base/extent"
)

// conformHoles finds the holes of a raw image, in searches that begin and end in data and in holes.
func conformHoles(t *testing.T, p place) {
	const image, mib, size = "/var/lib/libvirt/images/virt-test-holes.img", 1 << 20, 3 * searchBytes
	c, ctx := p.client(t), t.Context()
	create := func(size uint64, data extent.Set) {
		t.Helper()
		if err := c.CreateImage(ctx, image, "raw", size); err != nil {
			t.Fatal(err)
		}
		for _, e := range data {
			err := c.onFile(ctx, image, func(lv link, v libvirt.StorageVol) error {
				return lv.StorageVolUpload(v, bytes.NewReader(bytes.Repeat([]byte{7}, int(e.Length))), e.Offset, e.Length, 0)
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
