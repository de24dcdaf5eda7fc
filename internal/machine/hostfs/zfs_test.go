package hostfs

import (
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestWhetherZFSWaits(t *testing.T) {
	const setting = "sys/module/zfs/parameters/zfs_dmu_offset_next_sync"
	for name, tt := range map[string]struct {
		root fstest.MapFS
		want bool
	}{
		"no ZFS":           {fstest.MapFS{}, false},
		"its default":      {fstest.MapFS{setting: {Data: []byte("1\n")}}, true},
		"it does not wait": {fstest.MapFS{setting: {Data: []byte("0\n")}}, false},
	} {
		if got := zfsWaits(tt.root); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestWhichFilesAreOnZFS(t *testing.T) {
	c := &Files{statLocal: make(chan struct{}, 1), Statfs: func(file string, s *syscall.Statfs_t) error {
		if strings.Contains(file, "/private/") {
			return syscall.EACCES
		}
		if strings.HasPrefix(file, "/tank/") {
			s.Type = zfsMagic
		}
		return nil
	}}
	for file, want := range map[string]bool{"/tank/web": true, "/tank/private/a/web": true, "/srv/private/web": false, "/dev/zvol/tank/web": false} {
		if got := c.IsOnZFS(t.Context(), file); got != want {
			t.Errorf("%s: got %v, want %v", file, got, want)
		}
	}
}
