package shutdownrecord

import (
	"context"
	"maps"
	"strings"

	"ftagent/internal/ft"
)

// A block device has no modification time. For an LVM volume, the kernel's count of written sectors stands in for it. The count
// restarts whenever the volume is activated, which is also how a thin volume is rolled back. So a new count is accepted only
// after an orderly reboot of the host, and only if it is still zero.

// isVolume reports whether a stat is that of an LVM volume whose writes the kernel counts.
func isVolume(stat ft.FileStat) bool { return stat.Device != "" && stat.Inode != 0 }

// ExactStats is like FileStats, but also accepts LVM volumes. The stats can be compared with later ones for equality, but say
// nothing about the time of a write.
func (s *Store) ExactStats(ctx context.Context, files []string) (map[string]ft.FileStat, error) {
	return s.statAll(ctx, files, isVolume)
}

// beforeReboot returns the stats of a record as they may be used in the next boot. A volume that has changed, or was activated
// again, no longer counts as one, because its count in the next boot would hide that.
func (s *Store) beforeReboot(files map[string]ft.FileStat) map[string]ft.FileStat {
	return s.mapVolumes(files, func(recorded, current ft.FileStat) ft.FileStat {
		if current != recorded {
			recorded.Inode = 0
		}
		return recorded
	})
}

// afterReboot returns the stats of a record from an orderly shutdown, with the new counts of the volumes that have not been
// written to in this boot.
func (s *Store) afterReboot(files map[string]ft.FileStat) map[string]ft.FileStat {
	return s.mapVolumes(files, func(recorded, current ft.FileStat) ft.FileStat {
		isUnwritten := current.Inode == recorded.Inode && current.Bytes == 0
		if isUnwritten && bootOf(current) != bootOf(recorded) {
			return current
		}
		return recorded
	})
}

// mapVolumes returns a copy of files in which the stat of each volume is replaced by the result of next. The current stat is zero
// for a volume that is not active.
func (s *Store) mapVolumes(files map[string]ft.FileStat, next func(recorded, current ft.FileStat) ft.FileStat) map[string]ft.FileStat {
	files = maps.Clone(files)
	for file, recorded := range files {
		if isVolume(recorded) {
			ctx, cancel := context.WithTimeout(context.Background(), statTimeout)
			current, _ := s.stat(ctx, file) // The stat of a block device always comes with an error.
			cancel()
			files[file] = next(recorded, current)
		}
	}
	return files
}

// bootOf returns the ID of the host's boot in which the stat of a block device was taken.
func bootOf(stat ft.FileStat) string {
	boot, _, _ := strings.Cut(stat.Device, "/")
	return boot
}
