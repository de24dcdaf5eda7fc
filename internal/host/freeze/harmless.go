package freeze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ordersMountsSince is the first major version of the guest agent that freezes a loop device before the file system that stores it.
// An earlier one can freeze them in the wrong order, and then waits forever, with the guest frozen.
const ordersMountsSince = 10

// readOnlyTypes are the file systems that are never written, so that their freeze cannot wait. Snap packages are loop mounts of such.
var readOnlyTypes = []string{"squashfs", "erofs", "cramfs", "iso9660"}

// fileSystem is an element of the answer to guest-get-fsinfo.
type fileSystem struct {
	Device     string `json:"name"` // the kernel's name of the block device
	Mountpoint string `json:"mountpoint"`
	Type       string `json:"type"`
	Disks      []disk `json:"disk"`
}

// disk is a disk below a file system. Path is empty if the guest has no udev.
type disk struct {
	Path string `json:"dev"`
}

// mayBeOnLoop reports whether the file system can be written, and may be stored in a file of another one.
func (f fileSystem) mayBeOnLoop() bool {
	if slices.Contains(readOnlyTypes, f.Type) {
		return false
	}
	isStacked := strings.HasPrefix(f.Device, "dm-") || strings.HasPrefix(f.Device, "md")
	if strings.HasPrefix(f.Device, "loop") || isStacked && len(f.Disks) == 0 {
		return true
	}
	return slices.ContainsFunc(f.Disks, func(d disk) bool { return strings.HasPrefix(d.Path, "/dev/loop") })
}

// CheckHarmless returns an error unless a freeze is known to be safe for a guest, so that no operator has to ask for it. A freeze
// of Windows counts as a full backup there, which can break the chains of the guest's own backups.
func (z *Freezer) CheckHarmless(ctx context.Context, uuid string) error {
	if z.hasStayedFrozen(uuid) {
		return errors.New("it once stayed frozen, so it is frozen only on request")
	}
	var system struct {
		ID string `json:"id"`
	}
	if err := z.o.Libvirt.AskGuestAgent(ctx, uuid, "guest-get-osinfo", nil, &system); err != nil {
		return fmt.Errorf("its agent does not say whether it runs Windows, so it needs freeze_daily = true (%w)", err)
	}
	if system.ID == "mswindows" {
		return errors.New("it runs Windows, which is frozen only on request")
	}
	if z.agentVersion(ctx, uuid) >= ordersMountsSince {
		return nil
	}
	var mounted []fileSystem
	if err := z.o.Libvirt.AskGuestAgent(ctx, uuid, "guest-get-fsinfo", nil, &mounted); err != nil {
		return fmt.Errorf("its agent does not say whether it has a loop mount, so it needs freeze_daily = true (%w)", err)
	}
	if i := slices.IndexFunc(mounted, fileSystem.mayBeOnLoop); i >= 0 {
		return fmt.Errorf("%.60q may be a loop mount, with which a guest agent before version %d can hang the guest", mounted[i].Mountpoint, ordersMountsSince)
	}
	return nil
}

// agentVersion returns the major version of a guest's agent, or 0 if it is unknown.
func (z *Freezer) agentVersion(ctx context.Context, uuid string) int {
	var info struct {
		Version string `json:"version"`
	}
	if z.o.Libvirt.AskGuestAgent(ctx, uuid, "guest-info", nil, &info) != nil {
		return 0
	}
	major, _, _ := strings.Cut(info.Version, ".")
	version, _ := strconv.Atoi(major) // It returns 0 for anything but a number.
	return version
}
