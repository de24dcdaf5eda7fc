package phrase

import "testing"

func TestSizes(t *testing.T) {
	for _, tt := range []struct{ got, want string }{
		{Size[uint64](0), "0 MiB"},
		{Size[uint64](300 << 10), "0.3 MiB"},
		{Size[uint64](512<<20 + 300<<10), "512 MiB"},
		{Size[int64](3 << 29), "1.5 GiB"},
		{Size[int64](9 << 40), "9216 GiB"},
		{Size[int64](12<<40 + 1<<30), "12 TiB"},
		{DiskSize(10 << 30), "10 GiB"},
		{DiskSize(10<<30 + 1), "10241 MiB"},
		{DiskSize(10<<30, 11<<30), "10 GiB"},
		{DiskSize(10<<30, 21<<29), "10240 MiB"},
	} {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}
