package mirror

import (
	"testing"
	"testing/fstest"
)

func TestHolesAreNotLookedForWhereZFSWouldWait(t *testing.T) {
	const setting = "sys/module/zfs/parameters/zfs_dmu_offset_next_sync"
	for name, tt := range map[string]struct {
		root fstest.MapFS
		want bool
	}{
		"no ZFS":           {fstest.MapFS{}, false},
		"its default":      {fstest.MapFS{setting: {Data: []byte("1\n")}}, true},
		"it does not wait": {fstest.MapFS{setting: {Data: []byte("0\n")}}, false},
	} {
		if got := holesAreSlow(tt.root); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
