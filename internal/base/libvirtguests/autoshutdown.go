package libvirtguests

import (
	"io/fs"
	"regexp"
	"slices"
)

// Since libvirt 11.2, the QEMU driver can do the work of libvirt-guests. It acts when logind announces a shutdown, which is before
// systemd stops any unit, and so before ftagent can move a guest.

const (
	// QEMUSettings is the settings file of libvirt's QEMU driver, which only root can read.
	QEMUSettings = "/etc/libvirt/qemu.conf"
	// QEMUSettingsExtract has the settings from that file that ftagent.service copies for the agent when it starts.
	QEMUSettingsExtract = "/run/ftagent-qemu.conf"
)

var autoShutdown = regexp.MustCompile(`(?m)^[ \t]*(auto_shutdown_(?:try_save|try_shutdown|poweroff))[ \t]*=[ \t]*["'](?:all|persistent|transient)`)

// AutoShutdown returns the names of the settings in qemu.conf with which libvirt itself stops the guests at a shutdown of the host.
func AutoShutdown(root fs.FS) (names []string) {
	content, err := fs.ReadFile(root, QEMUSettings[1:])
	if err != nil {
		content, _ = fs.ReadFile(root, QEMUSettingsExtract[1:]) // Without either file, the feature is off.
	}
	for _, match := range autoShutdown.FindAllSubmatch(content, -1) {
		names = append(names, string(match[1]))
	}
	slices.Sort(names)
	return slices.Compact(names)
}
