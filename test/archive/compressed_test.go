//go:build lab

package archive

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"syscall"
	"testing"

	"ftagent/internal/archive/store"
)

// halfNoise returns blocks that compress to half of their size.
func halfNoise(length int) []byte {
	data := noise(length)
	for at := 0; at < length; at += block {
		clear(data[at:min(length, at+block/2)])
	}
	return data
}

func (r *rig) draftImage() string { return r.guest.Dir + "/draft-vda.qcow2" }

// cutFirstBackup leaves a draft with some of the disk's 8 MiB of data.
func (r *rig) cutFirstBackup() {
	r.start(8 * mib)
	r.write(0, halfNoise(8*mib))
	r.cutAfter = 2 * mib
	if _, _, err := r.tryPull(); err == nil {
		r.Fatal("the backup was not cut")
	}
	r.cutAfter = 0
}

func (r *rig) wantCompressed(p store.Point, most uint64) {
	r.Helper()
	run(r, "qemu-img", "check", r.guest.File(p.Number, "-vda.qcow2"))
	inventory, err := r.guest.Inventory()
	if got := inventory.Bytes()[p.Number]; err != nil || got > most || len(r.dueMerges()) > 0 {
		r.Errorf("point %d has %d bytes and the due merges %v, want at most %d and none; error: %v", p.Number, got, r.dueMerges(), most, err)
	}
}

// The guest overwrites blocks that the first pass has stored, with data that compress, with data that do not, and with zeroes.
func TestABackupIsCompressedWithoutAMerge(t *testing.T) {
	r := newRig(t)
	r.start(16 * mib)
	r.write(0, halfNoise(12*mib))
	r.write(12*mib, noise(mib))
	r.duringPass = sync.OnceFunc(func() { r.write(15*mib, noise(block)) })
	r.beforeCapture = sync.OnceFunc(func() {
		r.write(0, halfNoise(mib))
		r.write(2*mib, noise(block))
		r.write(3*mib, make([]byte, block))
		r.write(12*mib, halfNoise(mib))
	})
	r.wantCompressed(r.pullEqual("the first backup", 9*mib), 7*mib+mib/2)
	r.write(4*mib, halfNoise(4*mib))
	r.wantCompressed(r.pullEqual("a change", 2*mib), 2*mib+mib/4)
}

func TestADiskThatEndsWithinABlockIsCompressedByAMerge(t *testing.T) {
	r := newRig(t)
	r.start(4*mib + 512)
	r.write(0, halfNoise(4*mib+512))
	point := r.pullEqual("the first backup", 2*mib)
	r.tidy(keepAll)
	r.wantCompressed(point, 2*mib+mib/4)
}

func TestADiskGrowsToEndWithinABlockDuringABackup(t *testing.T) {
	r := newRig(t)
	r.cutFirstBackup()
	r.start(9*mib + 512)
	r.write(0, noise(block))
	r.write(9*mib, noise(512))
	r.pullEqual("after the resize", 3*mib)
}

// Version 0.7 does not compress a draft.
func TestAnUncompressedDraftIsContinued(t *testing.T) {
	r := newRig(t)
	r.cutFirstBackup()
	run(t, "sh", "-ec", `qemu-img convert -O qcow2 $0 $0.plain; mv $0.plain $0`, r.draftImage())
	point := r.pullEqual("after the upgrade", 2*mib+mib/4)
	r.tidy(keepAll)
	r.wantCompressed(point, 4*mib+mib/4)
}

// After a power failure, the tables can point to blocks that never reached the disk. Such blocks are still in the backlog.
func TestUnreadableBlocksOfADraftAreFetchedAgain(t *testing.T) {
	r := newRig(t)
	r.cutFirstBackup()
	image, err := os.ReadFile(r.draftImage())
	must(t, err)
	for _, offset := range compressedClusters(image)[5:8] {
		must(t, overwrite(r.draftImage(), int64(offset), make([]byte, 512)))
	}
	r.write(5*block, halfNoise(2*block))
	r.write(7*block, make([]byte, block))
	r.wantCompressed(r.pullEqual("after the power failure", 2*mib+mib/2), 4*mib+mib/2)
}

// The file system fills up while blocks are waiting to be written.
func TestBlocksThatWereNotWrittenStayInTheBacklog(t *testing.T) {
	r := newRig(t)
	must(t, store.MakeDir(r.guest.Dir))
	must(t, syscall.Mount("tmpfs", r.guest.Dir, "tmpfs", 0, "size=2m"))
	defer syscall.Unmount(r.guest.Dir, syscall.MNT_DETACH)
	r.start(8 * mib)
	r.write(0, halfNoise(8*mib))
	if _, _, err := r.tryPull(); err == nil {
		t.Fatal("the backup fits into the file system")
	}
	draft, err := os.ReadFile(r.guest.Dir + "/draft.json")
	if err != nil || !bytes.Contains(draft, fmt.Append(nil, `"length": `, 8*mib)) {
		t.Errorf("got the draft %s, want all blocks in its backlog; error: %v", draft, err)
	}
	must(t, syscall.Mount("tmpfs", r.guest.Dir, "tmpfs", syscall.MS_REMOUNT, "size=16m"))
	r.pullEqual("with free space", 4*mib)
}
