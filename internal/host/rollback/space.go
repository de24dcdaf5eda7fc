package rollback

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"ftagent/internal/base/extent"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// reserveBytes is how much a restore leaves free in each storage pool to which it adds data, because the guests in a pool pause
// when it is full.
const reserveBytes = 512 << 20

// budget adds up the space that a restore needs on each file system. Several disks, and several pools, may share one file
// system.
//
// A restore needs space for two things. Each disk has a file that receives the downloaded blocks, which is a new image or a
// temporary one called a journal. And the guest's own image grows when a journal is copied into it (replayed), unless those
// blocks can be overwritten in place. allocate checks both before the download, and checkSpaceToReplay checks the growth again
// just before the guest's images are written.
type budget struct {
	*job
	needed map[string]uint64 // by ft.FreeSpace.FileSystem
	// overcommit assumes that the storage below the guest's images allocates no new space when their data are overwritten.
	overcommit bool
}

func (j *job) newBudget() budget { return j.budgetWith(j.Accepted.Overcommit) }

func (j *job) budgetWith(overcommit bool) budget {
	return budget{job: j, needed: map[string]uint64{}, overcommit: overcommit}
}

// checkWithOvercommitHint runs check with the budget that the operator has requested. If the check fails, but would pass with
// --overcommit, the error suggests that flag.
func (j *job) checkWithOvercommitHint(check func(budget) error) error {
	err := check(j.newBudget())
	if isFinal(err) && !j.Accepted.Overcommit && check(j.budgetWith(true)) == nil {
		return fmt.Errorf("%w; or add --overcommit if the guest's images share no data with snapshots or copies", err)
	}
	return err
}

// reserve reserves bytes in a directory, or returns a final error if they do not fit. It succeeds for a directory whose free space
// is unknown.
func (b budget) reserve(ctx context.Context, dir string, bytes uint64) error {
	space, known := b.o.Libvirt.FreeSpace(ctx, dir)
	if !known {
		return nil
	}
	return b.reserveOn(space, dir, bytes)
}

// reserveOn reserves bytes on the file system that space describes. name is what the error calls that file system.
func (b budget) reserveOn(space ft.FreeSpace, name string, bytes uint64) error {
	if bytes == 0 {
		return nil
	}
	total := b.needed[space.FileSystem] + bytes
	if space.Bytes < total+reserveBytes {
		return finalError{fmt.Errorf("%s on %s has %v free, and the restore needs at least %v", name, b.o.Host, ft.MiB(space.Bytes>>20), ft.MiB((total+reserveBytes)>>20))}
	}
	b.needed[space.FileSystem] = total
	return nil
}

// available returns the free space in a directory that is not reserved yet, or 0 if it is unknown.
func (b budget) available(ctx context.Context, dir string) uint64 {
	space, _ := b.o.Libvirt.FreeSpace(ctx, dir)
	return space.Bytes - min(space.Bytes, b.needed[space.FileSystem])
}

// filePools returns the directories of this host's storage pools that hold files. It returns an error if there is none.
func (j *job) filePools(ctx context.Context) (dirs []string, _ error) {
	pools, err := j.o.Libvirt.LocalPools(ctx)
	if err != nil {
		return nil, err
	}
	for _, pool := range pools {
		if pool.Type != "logical" {
			dirs = append(dirs, pool.Path)
		}
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("%s has no storage pool for files; define one with virsh pool-define-as", j.o.Host)
	}
	return dirs, nil
}

// emptiest returns the directory in dirs that has the most available space.
func (b budget) emptiest(ctx context.Context, dirs []string) string {
	best, most := dirs[0], b.available(ctx, dirs[0])
	for _, dir := range dirs[1:] {
		if free := b.available(ctx, dir); free > most {
			best, most = dir, free
		}
	}
	return best
}

// poolForNewFile returns preferred if that is a local storage pool and is not full. Otherwise it returns the pool with the most
// free space. The result is always a pool, so an archive cannot make the host write to an arbitrary path.
func (j *job) poolForNewFile(ctx context.Context, preferred string) (string, error) {
	pools, err := j.filePools(ctx)
	if err != nil {
		return "", err
	}
	// Reserving one byte tests that the pool has more than reserveBytes free.
	if slices.Contains(pools, preferred) && j.newBudget().reserve(ctx, preferred, 1) == nil {
		return preferred, nil
	}
	return j.newBudget().emptiest(ctx, pools), nil
}

func (d disk) isDevice() bool { return strings.HasPrefix(d.Own.Image, "/dev/") }

// overwritable returns the subset of blocks that can be written in the guest's own image without allocating more space.
func (b budget) overwritable(ctx context.Context, d disk, blocks extent.Set) (extent.Set, error) {
	if d.isVariables() { // the reserve covers this small file
		return blocks, nil
	}
	if d.isDevice() { // a thin volume reveals neither its holes nor the blocks that it shares with a snapshot
		return nil, nil
	}
	if !b.overcommit {
		if inPlace, err := b.o.Libvirt.OverwritesInPlace(ctx, d.Own.Image); !inPlace {
			return nil, err
		}
	}
	return b.o.Libvirt.Overwritable(ctx, b.Plan.Own, d.Own.Target, blocks)
}

// demand is what a restore is going to write for one disk.
type demand struct {
	blocks extent.Set
	// isUpperBound is true if the real demand may be far smaller. The restore is then attempted even if the blocks do not fit.
	isUpperBound bool
}

// allocate chooses the directory for the file of each disk of the plan. It returns an error if the files do not fit in addition
// to the growth of the guest's own images. A file stays where it is if possible. demands and the result are keyed by disk name.
func (j *job) allocate(ctx context.Context, demands map[string]demand) (map[string]string, error) {
	nothingOverwritable := func(context.Context, disk, extent.Set) (extent.Set, error) { return nil, nil }
	dirs, err := j.newBudget().reserveAll(ctx, demands, nothingOverwritable) // try the worst case first, which needs no reading of the images
	if err == nil && j.isInPlace(dirs) {
		return dirs, nil
	}
	err = j.checkWithOvercommitHint(func(b budget) (err error) {
		dirs, err = b.reserveAll(ctx, demands, b.overwritable)
		return err
	})
	return dirs, err
}

// reserveAll reserves the space for all disks, and returns the directory for each disk's file. The growth of the guest's images is
// reserved first, because those images cannot move to another pool.
func (b budget) reserveAll(ctx context.Context, demands map[string]demand, overwritable func(context.Context, disk, extent.Set) (extent.Set, error)) (map[string]string, error) {
	if err := b.reserveForOtherMembers(ctx); err != nil {
		return nil, err
	}
	for _, d := range b.Plan.Disks {
		wanted := demands[d.Name]
		if d.isNew() || wanted.isUpperBound {
			continue
		}
		if err := b.reserveWrites(ctx, d, wanted.blocks, overwritable); err != nil {
			return nil, err
		}
	}
	dirs := map[string]string{}
	for _, d := range b.Plan.Disks {
		dir, err := b.reserveFile(ctx, d, demands[d.Name])
		if err != nil {
			return nil, err
		}
		dirs[d.Name] = dir
	}
	return dirs, nil
}

// reserveForOtherMembers reserves the growth of the images of the other members of a joint restore whose data this host has fetched,
// because all members are written at the same time.
func (b budget) reserveForOtherMembers(ctx context.Context) error {
	for _, uuid := range b.Accepted.Joint.Members {
		other := b
		other.job = newJob(b.o, record{RestoreProgress: ft.RestoreProgress{UUID: uuid}})
		stored, err := statefile.Load[record](b.o.Files, other.fileName())
		isFetched := ft.RestoreFetching.Before(stored.Stage) && stored.Stage.Before(ft.RestoreWriting)
		if err != nil || uuid == b.UUID || !isFetched { // A member on another host has no record here.
			continue
		}
		other.Plan = stored.Plan
		for _, d := range slices.DeleteFunc(stored.Plan.Disks, disk.isNew) {
			if err := other.reserveWrites(ctx, d, d.Journaled, other.overwritable); err != nil {
				return err
			}
		}
	}
	return nil
}

// reserveWrites reserves space for those of some blocks that cannot be overwritten in the guest's own image.
func (b budget) reserveWrites(ctx context.Context, d disk, blocks extent.Set, overwritable func(context.Context, disk, extent.Set) (extent.Set, error)) error {
	inPlace, err := overwritable(ctx, d, blocks)
	if err != nil {
		return err
	}
	return b.reserveGrowth(ctx, d, blocks.Without(inPlace))
}

// reserveGrowth reserves space for blocks that the guest's own image has to allocate.
func (b budget) reserveGrowth(ctx context.Context, d disk, blocks extent.Set) error {
	var err error
	if d.isDevice() {
		err = b.reserveInThinPool(ctx, d.Own.Image, blocks.Bytes())
	} else {
		err = b.reserve(ctx, path.Dir(d.Own.Image), blocks.Bytes())
	}
	if err != nil {
		return fmt.Errorf("%w, because %s grows; free some space in that pool", err, path.Base(d.Own.Image))
	}
	return nil
}

// reserveInThinPool reserves space for writes to a block device. Only a thin volume needs any.
func (b budget) reserveInThinPool(ctx context.Context, device string, bytes uint64) error {
	if b.overcommit {
		return nil
	}
	space, isThin := b.o.Libvirt.ThinPoolSpace(ctx, device)
	if !isThin {
		return nil
	}
	return b.reserveOn(space, "the thin pool "+space.FileSystem, bytes)
}

// reserveFile reserves space for the journal or the new image of a disk, and returns its directory. That is the file's current
// directory if possible, and otherwise the emptiest pool.
func (b budget) reserveFile(ctx context.Context, d disk, wanted demand) (string, error) {
	bytes := wanted.blocks.Bytes()
	dir := path.Dir(d.File)
	fetched := min(bytes, b.o.Libvirt.AllocatedBytes(ctx, d.File))
	if b.reserve(ctx, dir, max(bytes-fetched, 1)) == nil { // the transfer needs the reserve even for an empty file
		return dir, nil
	}
	pools, err := b.filePools(ctx)
	if err != nil {
		return "", err
	}
	dir = b.emptiest(ctx, pools)
	if err := b.reserve(ctx, dir, max(bytes, 1)); err != nil && !wanted.isUpperBound {
		return "", fmt.Errorf("%w; no other storage pool has more free space, so free some space or add a pool", err)
	}
	return dir, nil
}

// checkReserve returns an error if the pool of a file that is being filled is nearly full.
func (j *job) checkReserve(ctx context.Context, file string) error {
	if err := j.newBudget().reserve(ctx, path.Dir(file), 1); err != nil {
		return fmt.Errorf("%w; free some space, or add a storage pool", err)
	}
	return nil
}

// reserveReplay reserves the space by which the guest's own image grows when its complete journal is replayed. If the pool
// filled up during the replay, the guest would stay down with a mixture of two states. If mustBeExact is false, reserveReplay
// assumes that every block is newly allocated.
func (b budget) reserveReplay(ctx context.Context, d openDisk, mustBeExact bool) error {
	if d.isNew() {
		return nil
	}
	data, err := d.file.Data(ctx)
	if err != nil {
		return err
	}
	if !mustBeExact {
		return b.reserveGrowth(ctx, *d.disk, data)
	}
	inPlace, err := b.overwritable(ctx, *d.disk, data)
	if err != nil {
		return err
	}
	allocated, err := d.guestImage.Data(ctx) // only QEMU sees all holes of the file
	if err != nil {
		return err
	}
	return b.reserveGrowth(ctx, *d.disk, data.Without(inPlace.Intersect(allocated)))
}

// checkSpaceToReplay returns an error unless all journals can be written to the guest's images. It inspects those images only
// if the worst case does not fit, because that is slow and the guest is down.
func (j *job) checkSpaceToReplay(ctx context.Context, disks []openDisk) error {
	check := func(b budget, mustBeExact bool) error {
		for _, d := range disks {
			if err := b.reserveReplay(ctx, d, mustBeExact); err != nil {
				return err
			}
		}
		return nil
	}
	if check(j.newBudget(), false) == nil {
		return nil
	}
	return j.checkWithOvercommitHint(func(b budget) error { return check(b, true) })
}
