package lvm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
)

// lvremove leaves the data of a thick volume on the disk, and lvcreate zeroes only the first 4 KiB of the next volume there. A deleted
// volume is therefore first set aside under another name, which is quick, and then zeroed in steps. The name is the only record, so
// the work survives a crash.

const (
	// wipeChunkBytes is the amount that is zeroed at once. Writes of guests to the same disk may have to wait for that much.
	wipeChunkBytes = 8 << 20
	// wipeStepTime is how long one request zeroes a volume. It is well below the time after which systemd ends the service.
	wipeStepTime = 10 * time.Second
	// directKinds lists the first letters of lv_attr for the volumes that own their extents and share them with nothing: plain,
	// RAID, mirrored and cached ones. Zeroing a snapshot or its origin would fill up the snapshot.
	directKinds = "-rRmMC"
)

// WipeStep is a position in a volume that was set aside. The volume is zeroed up to Offset.
type WipeStep struct {
	Device string `json:"device,omitempty"` // In a request, an empty device asks only for Answer.Unwiped.
	Offset uint64 `json:"offset,omitempty"`
	IsDone bool   `json:"done,omitempty"` // The whole volume is zeroed, and may be removed.
}

// thickVolume is an active, writable volume of one of the directKinds.
type thickVolume struct {
	group, name string
	isOpen      bool
	// asideName is the name that marks the volume for wiping. It is derived from the volume's UUID, so no other volume has such a
	// name by accident. It also depends on the machine, because another host that sees the same disk could zero extents that this
	// host has already given to a new volume.
	asideName string
}

func (v thickVolume) device() string { return "/dev/" + v.group + "/" + v.name }

func (v thickVolume) isSetAside() bool { return v.name == v.asideName }

// listThick returns the thick volumes that can be wiped. root is the directory that contains etc and dev.
func (lvm Program) listThick(ctx context.Context, root string) (all []thickVolume, _ error) {
	out, err := lvm(ctx, "lvs", "--noheadings", "--options", "vg_name,lv_name,lv_uuid,lv_attr")
	if errors.Is(err, exec.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	machine, _ := os.ReadFile(root + "/etc/machine-id") // Only a machine without systemd has none.
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) != 4 || len(f[3]) < 6 {
			continue
		}
		uuid, attributes := f[2], f[3]
		isWritable := attributes[1] == 'w' && attributes[4] == 'a'
		if isWritable && strings.Contains(directKinds, attributes[:1]) {
			asideName := fmt.Sprintf("ftagent-wipe-%.8x", sha256.Sum256(append([]byte(uuid), machine...)))
			all = append(all, thickVolume{group: f[0], name: f[1], isOpen: attributes[5] == 'o', asideName: asideName})
		}
	}
	return all, nil
}

// setAside renames a thick volume, so that it is wiped. It leaves any other device alone. Like lvremove, it refuses a volume that is open.
func (lvm Program) setAside(ctx context.Context, root, device string) (a Answer, _ error) {
	all, err := lvm.listThick(ctx, root)
	i := slices.IndexFunc(all, func(v thickVolume) bool { return v.device() == device })
	if i < 0 {
		return a, err
	}
	v := all[i]
	if v.isOpen {
		return Answer{IsOpen: true}, nil
	}
	if !v.isSetAside() {
		_, err = lvm(ctx, "lvrename", v.group, v.name, v.asideName)
	}
	return Answer{IsSetAside: err == nil}, err
}

// wipe continues to zero a volume that was set aside, and refuses any other. It also lists the volumes that are set aside.
func (lvm Program) wipe(ctx context.Context, root string, step WipeStep) (a Answer, _ error) {
	all, err := lvm.listThick(ctx, root)
	all = slices.DeleteFunc(all, func(v thickVolume) bool { return !v.isSetAside() })
	for _, v := range all {
		a.Unwiped = append(a.Unwiped, v.device())
	}
	if err != nil || step.Device == "" {
		return a, err
	}
	i := slices.Index(a.Unwiped, step.Device)
	if i < 0 {
		return a, fmt.Errorf("%q was not set aside for wiping", step.Device)
	}
	if all[i].isOpen {
		a.IsOpen = true
		return a, nil
	}
	device, err := os.OpenFile(root+step.Device, os.O_RDWR|os.O_EXCL, 0)
	if err != nil {
		return a, err
	}
	a.Wiped, err = zero(ctx, device, step)
	return a, errors.Join(err, device.Close())
}

// zero writes zeroes to a device for up to wipeStepTime, and returns how far they are durable. It leaves the disk to the guests for half
// of the time.
func zero(ctx context.Context, device *os.File, step WipeStep) (WipeStep, error) {
	end, err := device.Seek(0, io.SeekEnd)
	if err != nil {
		return step, err
	}
	size := uint64(end)
	buffer := make([]byte, wipeChunkBytes)
	for began := time.Now(); step.Offset < size && time.Since(began) < wipeStepTime; {
		chunkBegan := time.Now()
		chunk := buffer[:min(wipeChunkBytes, size-step.Offset)]
		if err := zeroChunk(device, chunk, int64(step.Offset)); err != nil {
			return step, err
		}
		step.Offset += uint64(len(chunk))
		if err := clock.Sleep(ctx, time.Since(chunkBegan)); err != nil {
			return step, err
		}
	}
	step.IsDone = step.Offset >= size
	return step, nil
}

// zeroChunk durably zeroes as many bytes at offset as the buffer has. It skips a chunk that has no data, because the write would
// allocate it on a thin-provisioned physical volume, and could fill the storage of other guests.
func zeroChunk(device *os.File, buffer []byte, offset int64) error {
	_, err := device.ReadAt(buffer, offset)
	if err == nil && bytes.Count(buffer, []byte{0}) == len(buffer) {
		return device.Sync() // The zeroes may be in the page cache, from a step that was interrupted.
	}
	clear(buffer)
	_, err = device.WriteAt(buffer, offset)
	return errors.Join(err, device.Sync())
}
