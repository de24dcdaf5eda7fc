package hostinfo

import (
	"io/fs"
	"strconv"

	"ftagent/internal/base/libvirtguests"
)

// This file finds the settings of the libvirt-guests service that conflict with ftagent.

// ResumesGuests checks whether the libvirt-guests service is enabled and, at boot, starts the guests that were running at
// shutdown. If so, it returns the path of the service's settings file, which need not exist. It returns an empty string if not,
// or if the settings cannot be read.
func ResumesGuests(root fs.FS) string {
	return guestsFileIf(root, func(set map[string]string) bool { return set["ON_BOOT"] == "start" })
}

// SavesGuests returns the path of the libvirt-guests settings file if the service is enabled and saves the guests to disk when
// the host shuts down. Otherwise it returns an empty string.
func SavesGuests(root fs.FS) string {
	return guestsFileIf(root, func(set map[string]string) bool { return set["ON_SHUTDOWN"] == "suspend" })
}

// StopsInParallel returns the path of the libvirt-guests settings file if the service is enabled and shuts down several guests
// at once. In that mode, a single timeout applies to all guests together. Otherwise it returns an empty string.
func StopsInParallel(root fs.FS) string {
	return guestsFileIf(root, func(set map[string]string) bool {
		atOnce, _ := strconv.Atoi(set["PARALLEL_SHUTDOWN"]) // like the script, treat anything but a number as off
		return set["ON_SHUTDOWN"] == "shutdown" && atOnce > 1
	})
}

// guestsFileIf returns the path of the libvirt-guests settings file if the service is enabled and match accepts its settings,
// and otherwise an empty string.
func guestsFileIf(root fs.FS, match func(settings map[string]string) bool) string {
	file, settings := libvirtguests.Settings(root)
	if !isUnitEnabled(root, libvirtguests.Unit) || !match(settings) {
		return ""
	}
	return file
}

// isUnitEnabled reports whether systemd starts a unit at boot.
func isUnitEnabled(root fs.FS, unit string) bool {
	if target, _ := fs.ReadLink(root, "etc/systemd/system/"+unit); target == "/dev/null" {
		return false // masked
	}
	for _, dir := range []string{"etc/systemd/system", "usr/lib/systemd/system"} {
		wants, _ := fs.Glob(root, dir+"/*.wants") // the pattern is valid
		for _, w := range wants {
			if _, err := fs.Lstat(root, w+"/"+unit); err == nil {
				return true
			}
		}
	}
	return false
}
