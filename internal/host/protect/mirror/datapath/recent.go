package datapath

import (
	"context"
	"slices"
	"strconv"

	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// The image of a replica has a bitmap for each period, with all writes since that began. They are versions, as in rotation.go, so the
// oldest has all that are recent. The one without a number stands for the writes that nobody has recorded. While it exists, the recent
// writes are not known.

// unrecorded is that bitmap.
func unrecorded(d Disk) qmp.Bitmap {
	return qmp.Bitmap{Node: protect.ImageBehind(d.Image), Name: recent}
}

const recent = "ftagent-recent"

func periodOf(d Disk, number int) qmp.Bitmap {
	return qmp.Bitmap{Node: unrecorded(d).Node, Name: recent + "-" + strconv.Itoa(number)}
}

// worthAFlush is how many recent bytes are. Fewer are sent in a moment.
const worthAFlush = 64 << 20

// BeginPeriods begins a period on each disk of a replica whose recent writes are many or not known, unless one waits for EndPeriods. It
// returns these periods. No earlier process of the replica may have used the number.
func BeginPeriods(ctx context.Context, q protect.QEMU, disks []Disk, number int) (wire.Periods, error) {
	all, err := bitmaps(ctx, q)
	if err != nil {
		return nil, err
	}
	begun := wire.Periods{}
	for _, d := range disks {
		versions := all.versions(unrecorded(d))
		if len(versions) == 0 {
			if err := q.Do(ctx, unrecorded(d).Add()); err != nil {
				return nil, err
			}
			versions = []qmp.Bitmap{unrecorded(d)}
		}
		switch newest, _ := versionOf(versions[len(versions)-1].Name, recent); {
		case len(versions) > 1:
			begun[d.Name] = newest
		case newest == 0 || all[versions[0]] >= worthAFlush:
			begun[d.Name] = max(number, newest+1)
			if err := q.Do(ctx, periodOf(d, begun[d.Name]).Add()); err != nil {
				return nil, err
			}
		}
	}
	return begun, nil
}

// EndPeriods forgets the writes from before some periods. It ignores a period that this process has not begun.
func EndPeriods(ctx context.Context, q protect.QEMU, disks []Disk, before wire.Periods) error {
	all, err := bitmaps(ctx, q)
	for _, d := range disks {
		versions := all.versions(unrecorded(d))
		if i := slices.Index(versions, periodOf(d, before[d.Name])); i > 0 && err == nil {
			err = EndRotation(ctx, q, versions[:i])
		}
	}
	return err
}

// Recent returns the bitmap with the recent writes to each disk of a replica; none unless they are known for all.
func Recent(ctx context.Context, q protect.QEMU, disks []Disk) (found []qmp.Bitmap, err error) {
	all, err := bitmaps(ctx, q)
	for _, d := range disks {
		versions := all.versions(unrecorded(d))
		if len(versions) == 0 || versions[0] == unrecorded(d) {
			return nil, err
		}
		found = append(found, versions[0])
	}
	return found, err
}

// ForgetRecent removes these bitmaps from a process in which the guest has come to run. The oldest goes last, so it may stop anywhere.
func ForgetRecent(ctx context.Context, q protect.QEMU, disks []Disk) error {
	all, err := bitmaps(ctx, q)
	for _, d := range disks {
		for _, b := range slices.Backward(all.versions(unrecorded(d))) {
			if err == nil {
				err = q.Do(ctx, b.Remove())
			}
		}
	}
	return err
}

// Activity counts the completed requests of a guest to a disk.
type Activity struct {
	Flushes int64 // that have succeeded
	Bytes   int64 // written
}

// ActivityOf returns the activity of disks, by their names.
func ActivityOf(ctx context.Context, q protect.QEMU, disks []Disk) (map[string]Activity, error) {
	stats, err := q.QueryBlockstats(ctx)
	all := map[string]Activity{}
	for _, d := range disks {
		if i := slices.IndexFunc(stats, func(b qmp.BlockStats) bool { return b.QDev == d.Drive }); i >= 0 {
			all[d.Name] = Activity{stats[i].Stats.Flushes, stats[i].Stats.WrittenBytes}
		}
	}
	return all, err
}
