package datapath

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// A rotation adds the next version of a disk's Changes, has the replica flushed, and removes the older ones: since3, since3-1, since3-2.
// Whoever reads the changes takes all versions, so a rotation may stop anywhere.
//
// It needs no transaction, which would wait for held writes. QEMU marks a bitmap when a write is complete. So the replica has confirmed
// each write that the new version lacks, and the flush covers it.

// versionOf reports whether a name is that of a version of a bitmap, and of which one.
func versionOf(name, first string) (int, bool) {
	number, later := strings.CutPrefix(name, first+"-")
	version, err := strconv.Atoi(number)
	return version, name == first || later && err == nil
}

// versions returns the versions of a bitmap that exist, the newest last.
func (all dirtyBytes) versions(first qmp.Bitmap) (found []qmp.Bitmap) {
	number := map[qmp.Bitmap]int{}
	for b := range all {
		if version, is := versionOf(b.Name, first.Name); is && b.Node == first.Node {
			number[b] = version
		}
	}
	return slices.SortedFunc(maps.Keys(number), func(a, b qmp.Bitmap) int { return cmp.Compare(number[a], number[b]) })
}

// BeginRotation adds a version of the Changes of each disk that was written to, unless an earlier rotation has left one. It returns the
// older versions.
func BeginRotation(ctx context.Context, q protect.QEMU, disks []string, generation int) (older []qmp.Bitmap, err error) {
	all, err := bitmaps(ctx, q)
	for _, disk := range disks {
		first := Changes(disk, generation)
		switch versions := all.versions(first); {
		case len(versions) > 1:
			older = append(older, versions[:len(versions)-1]...)
		case len(versions) == 1 && all[versions[0]] > 0:
			version, _ := versionOf(versions[0].Name, first.Name)
			if err := q.Do(ctx, inVersion(first, version+1).Add()); err != nil {
				return nil, err
			}
			older = append(older, versions[0])
		}
	}
	return older, err
}

// EndRotation removes the older versions. The replica was flushed after BeginRotation, and no write has failed on the guest's own disks.
func EndRotation(ctx context.Context, q protect.QEMU, older []qmp.Bitmap) error {
	return removeBitmaps(ctx, q, older)
}

// HasFailed reports whether a request to a guest's own disk has ever failed, or has paused the guest. The replica may have a write
// then that the disk lacks.
func HasFailed(ctx context.Context, q protect.QEMU) (bool, error) {
	run, err := q.QueryStatus(ctx)
	if err != nil {
		return false, err
	}
	all, err := q.QueryBlockstats(ctx)
	failed := func(b qmp.BlockStats) bool { return b.Stats.FailedWrites+b.Stats.FailedFlushes > 0 }
	return run.State == qmp.RunIOError || slices.ContainsFunc(all, failed), err
}
