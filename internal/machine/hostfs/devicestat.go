package hostfs

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"ftagent/internal/ft"
)

// A block device has no modification time, but the kernel counts the sectors written to it. The packaged systemd service has a
// private /dev, so devices are looked up in /sys and in udev's list of links.

// These constants describe a device's stat file. See Documentation/block/stat.rst in Linux.
const (
	statReads            = 0
	statSectorsWritten   = 6
	statSectorsDiscarded = 13
)

// SectorBytes is the unit of the kernel's counts of sectors and blocks.
const SectorBytes = 512

// DeviceStat returns a FileStat that changes whenever a block device is written to. It fails for any other file.
func DeviceStat(file string) (ft.FileStat, error) {
	name, isDevice := strings.CutPrefix(path.Clean(file), "/dev/")
	if !isDevice {
		return ft.FileStat{}, errors.New("it is not a block device")
	}
	return deviceStat(os.DirFS("/"), name)
}

// deviceStat is DeviceStat for the file system root. name is the device's path below /dev.
func deviceStat(root fs.FS, name string) (ft.FileStat, error) {
	dir, err := deviceDir(root, name)
	if err != nil {
		return ft.FileStat{}, err
	}
	written, wasRead, countErr := deviceCounts(root, dir)
	boot, err := fs.ReadFile(root, "proc/sys/kernel/random/boot_id")
	if err := errors.Join(countErr, err); err != nil {
		return ft.FileStat{}, err
	}
	sequence, _ := fs.ReadFile(root, path.Join(dir, "diskseq")) // Partitions have no diskseq, and neither has any device before Linux 5.15.
	device := strings.TrimSpace(string(boot)) + "/" + strings.TrimSpace(string(sequence))
	stat := ft.FileStat{Device: device, Bytes: written}
	if wasRead { // udev reads each new volume, so the kernel keeps no statistics for a device without reads.
		stat.Inode = lvmIdentity(root, dir)
	}
	return stat, nil
}

// deviceCounts returns how many bytes of a device were written or discarded, and whether the kernel has counted any read. dir is
// the device's directory in /sys.
func deviceCounts(root fs.FS, dir string) (written int64, wasRead bool, err error) {
	stat, err := fs.ReadFile(root, path.Join(dir, "stat"))
	if err != nil {
		return 0, false, err
	}
	fields := strings.Fields(string(stat))
	if len(fields) <= statSectorsDiscarded {
		return 0, false, fmt.Errorf("the statistics in /%s have only %d fields", dir, len(fields))
	}
	sectors, writtenErr := strconv.ParseInt(fields[statSectorsWritten], 10, 64)
	discarded, discardedErr := strconv.ParseInt(fields[statSectorsDiscarded], 10, 64)
	return (sectors + discarded) * SectorBytes, fields[statReads] != "0", errors.Join(writtenErr, discardedErr)
}

// lvmIdentity returns a number that identifies an LVM volume, or 0 for any other device. The content of other devices can change
// without a write that this kernel counts, as in a rollback of a ZFS volume or on a storage array.
//
// The merge of a snapshot writes to a hidden device below a thick volume, and not to the volume. So the number also changes when
// that device appears, disappears or is written to.
func lvmIdentity(root fs.FS, dir string) uint64 {
	uuid, err := fs.ReadFile(root, path.Join(dir, "dm/uuid"))
	if err != nil || !strings.HasPrefix(string(uuid), "LVM-") {
		return 0
	}
	below, err := fs.ReadDir(root, path.Join(dir, "slaves"))
	if err != nil {
		return 0
	}
	identity := uuid
	for _, device := range below {
		belowDir := path.Join("sys/class/block", device.Name())
		name, _ := fs.ReadFile(root, path.Join(belowDir, "dm/name")) // A physical volume need not be a mapped device.
		if !strings.HasSuffix(strings.TrimSpace(string(name)), "-real") {
			continue
		}
		written, _, err := deviceCounts(root, belowDir)
		sequence, _ := fs.ReadFile(root, path.Join(belowDir, "diskseq"))
		boot, bootErr := fs.ReadFile(root, "proc/sys/kernel/random/boot_id") // A merge may be due at the next activation.
		if err != nil || bootErr != nil {
			return 0
		}
		identity = fmt.Appendf(identity, "%s%s%d", boot, sequence, written)
	}
	sum := sha256.Sum256(identity)
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// deviceDir returns the directory of a device in /sys.
func deviceDir(root fs.FS, name string) (string, error) {
	if target, err := fs.ReadLink(root, path.Join("dev", name)); err == nil && !strings.Contains(target, "mapper/") {
		return path.Join("sys/class/block", path.Base(target)), nil
	}
	escaped := strings.NewReplacer(`\`, `\x5c`, "/", `\x2f`).Replace(name)
	for _, link := range []string{escaped, `\x2f` + escaped} { // Older versions of udev keep the first slash.
		// udev lists each device that claims a link as "bMAJOR:MINOR". If the directory is missing, the name is not a link.
		claims, _ := fs.ReadDir(root, path.Join("run/udev/links", link))
		var numbers []string
		for _, claim := range claims {
			if number, isBlock := strings.CutPrefix(claim.Name(), "b"); isBlock {
				numbers = append(numbers, number)
			}
		}
		if len(numbers) > 1 {
			return "", fmt.Errorf("%d devices claim the name %s", len(numbers), name)
		}
		if len(numbers) == 1 {
			return path.Join("sys/dev/block", numbers[0]), nil
		}
	}
	if mapped := mapperName(name); mapped != "" {
		return mappedDir(root, mapped)
	}
	return path.Join("sys/class/block", name), nil
}

// mapperName returns the device mapper's name for mapper/NAME or GROUP/VOLUME. It returns an empty string for a name without a
// slash.
func mapperName(name string) string {
	group, volume, inDir := strings.Cut(name, "/")
	if !inDir || group == "mapper" {
		return volume
	}
	return strings.ReplaceAll(group, "-", "--") + "-" + strings.ReplaceAll(volume, "-", "--")
}

// mappedDir returns the /sys directory of a device-mapper device, without using udev.
func mappedDir(root fs.FS, mapped string) (string, error) {
	dirs, _ := fs.Glob(root, "sys/class/block/dm-*") // the pattern is valid
	for _, dir := range dirs {
		if name, err := fs.ReadFile(root, path.Join(dir, "dm/name")); err == nil && strings.TrimSpace(string(name)) == mapped {
			return dir, nil
		}
	}
	return "", fs.ErrNotExist
}

// DeviceBytes returns the size of a block device, or 0 if that is unknown. name is the device's path below /dev.
func DeviceBytes(name string) uint64 {
	dir, _ := deviceDir(os.DirFS("/"), name)
	text, _ := os.ReadFile(path.Join("/", dir, "size"))
	sectors, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	return sectors * SectorBytes
}
