package hostinfo

import (
	"cmp"
	"errors"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// This file reads the host's settings that matter when a guest is moved here: libvirt's migration ports and worker threads, and
// the agent's permission to change network devices.

// MigrationPorts returns migration_port_min and migration_port_max from qemu.conf. If a setting is missing or cannot be read,
// libvirt's default is used: 49152 for the first port and 49215 for the last.
func MigrationPorts(root fs.FS) (first, last int) {
	settings, _ := libvirtNumbers(root, "qemu.conf")
	first, last = cmp.Or(settings["migration_port_min"], 49152), cmp.Or(settings["migration_port_max"], 49215)
	return first, max(first, last)
}

// Workers returns the max_workers setting of the libvirt daemon that listens on socket, which is the number of requests that
// the daemon handles at once. An empty socket means the default daemon. The daemon reads the setting only when it starts.
// Workers returns 0 if the setting cannot be read.
func Workers(root fs.FS, socket string) int {
	conf := "libvirtd.conf"
	_, err := fs.Stat(root, "run/libvirt/virtqemud-sock")
	// With modular daemons, libvirt-sock only leads to virtqemud.
	reachesVirtqemud := err == nil && (socket == "" || socket == "/run/libvirt/libvirt-sock")
	if path.Base(socket) == "virtqemud-sock" || reachesVirtqemud {
		conf = "virtqemud.conf"
	}
	settings, known := libvirtNumbers(root, conf)
	if !known {
		return 0
	}
	return cmp.Or(settings["max_workers"], 20) // libvirt's default
}

// libvirtNumbers returns the numeric settings among the result of libvirtSettings.
func libvirtNumbers(root fs.FS, file string) (numbers map[string]int, known bool) {
	settings, known := libvirtSettings(root, file)
	numbers = map[string]int{}
	for key, value := range settings {
		if n, err := strconv.ParseUint(value, 10, 16); err == nil {
			numbers[key] = int(n)
		}
	}
	return numbers, known
}

// libvirtSettings returns the settings in one of libvirt's configuration files, without quotes. Only root can read some of these
// files, so it falls back to an extract that ftagent.service writes to /run when it starts. known is false if the file exists, but
// neither the file nor the extract can be read.
func libvirtSettings(root fs.FS, file string) (settings map[string]string, known bool) {
	b, err := fs.ReadFile(root, "etc/libvirt/"+file)
	known = err == nil || errors.Is(err, fs.ErrNotExist) // without a file, all settings have their defaults
	if err != nil {
		b, err = fs.ReadFile(root, "run/ftagent-"+file)
		known = known || err == nil
	}
	settings = map[string]string{}
	for line := range strings.Lines(string(b)) {
		line, _, _ = strings.Cut(line, "#")
		if key, value, isSetting := strings.Cut(line, "="); isSetting {
			settings[strings.TrimSpace(key)] = strings.Trim(strings.TrimSpace(value), `"'`)
		}
	}
	return settings, known
}

// capNetAdmin is CAP_NET_ADMIN in the kernel's capability.h.
const capNetAdmin = 12

// MayChangeNetwork reports whether this process has CAP_NET_ADMIN. It returns true if the capabilities cannot be read, so that
// the caller tries anyway.
func MayChangeNetwork(root fs.FS) bool {
	b, _ := fs.ReadFile(root, "proc/self/status") // an unreadable file leaves the capabilities unknown
	for line := range strings.Lines(string(b)) {
		if set, ok := strings.CutPrefix(line, "CapEff:"); ok {
			n, err := strconv.ParseUint(strings.TrimSpace(set), 16, 64)
			return err != nil || n&(1<<capNetAdmin) != 0
		}
	}
	return true
}
