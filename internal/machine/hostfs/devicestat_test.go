package hostfs

import (
	"io/fs"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
)

func TestTheStampOfABlockDevice(t *testing.T) {
	stat := func(written string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("  9 9 9 9 9 9 " + written + " 9 9 9 9 9 9 100 9 9 9\n")}
	}
	root := fstest.MapFS{
		"proc/sys/kernel/random/boot_id":            {Data: []byte("boot\n")},
		"sys/class/block/sdb1/stat":                 stat("1"),
		"dev/disk/by-id/first":                      {Mode: fs.ModeSymlink, Data: []byte("../../sdb1")},
		"sys/class/block/dm-3/stat":                 stat("2"),
		"sys/class/block/dm-3/diskseq":              {Data: []byte("7\n")},
		"sys/class/block/dm-3/dm/name":              {Data: []byte("my--vg-web\n")},
		"sys/dev/block/230:0/stat":                  stat("3"),
		`run/udev/links/zvol\x2ftank\x2fweb/b230:0`: {},
		`run/udev/links/twice/b230:0`:               {},
		`run/udev/links/twice/b230:16`:              {},
	}
	for name, want := range map[string]ft.FileStat{
		"sdb1":              {Device: "boot/", Bytes: 101 * 512},
		"disk/by-id/first":  {Device: "boot/", Bytes: 101 * 512},
		"my-vg/web":         {Device: "boot/7", Bytes: 102 * 512},
		"mapper/my--vg-web": {Device: "boot/7", Bytes: 102 * 512},
		"zvol/tank/web":     {Device: "boot/", Bytes: 103 * 512},
		"twice":             {},
		"shm/file":          {},
	} {
		if got, err := deviceStat(root, name); got != want {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, err, want)
		}
	}
}

func TestTheIdentityOfAnLVMVolume(t *testing.T) {
	text := func(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s)} }
	root := fstest.MapFS{
		"proc/sys/kernel/random/boot_id":   text("boot\n"),
		"sys/class/block/dm-3/stat":        text("9 9 9 9 9 9 1 9 9 9 9 9 9 0 9 9 9\n"),
		"sys/class/block/dm-3/dm/name":     text("vg-web\n"),
		"sys/class/block/dm-3/dm/uuid":     text("LVM-abc\n"),
		"sys/class/block/dm-3/slaves/dm-4": {},
		"sys/class/block/dm-4/dm/name":     text("vg-pool-tpool\n"),
		"sys/class/block/dm-4/stat":        text("9 9 9 9 9 9 1 9 9 9 9 9 9 0 9 9 9\n"),
	}
	var previous uint64
	for _, step := range []struct {
		what, file, content string
		changes, isVolume   bool
	}{
		{"at first", "dm-3/dm/uuid", "LVM-abc\n", true, true},
		{"a write to another thin volume", "dm-4/stat", "9 9 9 9 9 9 2 9 9 9 9 9 9 0 9 9 9\n", false, true},
		{"a snapshot of a thick volume", "dm-4/dm/name", "vg-web-real\n", true, true},
		{"its merge", "dm-4/stat", "9 9 9 9 9 9 3 9 9 9 9 9 9 0 9 9 9\n", true, true},
		{"no statistics", "dm-3/stat", "0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n", true, false},
		{"statistics again", "dm-3/stat", "1 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n", true, true},
		{"a multipath device", "dm-3/dm/uuid", "mpath-abc\n", true, false},
	} {
		root["sys/class/block/"+step.file] = text(step.content)
		stat, err := deviceStat(root, "vg/web")
		if err != nil || (stat.Inode != previous) != step.changes || (stat.Inode != 0) != step.isVolume {
			t.Errorf("%s: got %d and %v after %d", step.what, stat.Inode, err, previous)
		}
		previous = stat.Inode
	}
}
