package checkup

import (
	"io/fs"
	"slices"
	"strings"

	"ftagent/internal/base/text"
)

// otherHooksReport is the file in which ftagent's libvirt hook lists the hooks that libvirt calls for a guest, when it is tested.
// The hook runs as root, whereas the agent may not enter /etc/libvirt on RHEL. The name must match the one in
// packaging/libvirt/ftagent-hook.
const otherHooksReport = "hook-list"

// guestHookPatterns match the hooks that libvirt calls when a guest or one of its interfaces starts or stops.
var guestHookPatterns = []string{
	"etc/libvirt/hooks/qemu", "etc/libvirt/hooks/qemu.d/*", "etc/libvirt/hooks/network", "etc/libvirt/hooks/network.d/*",
}

// others returns the value for wire.Checkup.OtherHooks. It combines the hooks that the agent can see with those that the last test
// has reported.
func (h *Hook) others() []string {
	h.mu.Lock()
	paths := slices.Clone(h.listed)
	h.mu.Unlock()
	for _, pattern := range guestHookPatterns {
		names, _ := fs.Glob(h.root, pattern) // The patterns are valid.
		for _, name := range names {
			if isProgram(h.root, name) {
				paths = append(paths, text.Line("/"+name))
			}
		}
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return path == hookPath })
	slices.Sort(paths)
	return slices.Compact(paths)
}

// isProgram reports whether libvirt would run a file that it finds among its hooks.
func isProgram(root fs.FS, name string) bool {
	info, err := fs.Stat(root, name)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

// takeListedHooks remembers the hooks that a test has listed, and removes the list.
func (h *Hook) takeListedHooks() {
	report, _ := h.files.Read(otherHooksReport) // Without the file, no other hook is known.
	_ = h.files.Remove(otherHooksReport)        // If the list remains, the next test reads it again.
	var paths []string
	for line := range strings.Lines(string(report)) {
		paths = append(paths, text.Line(strings.TrimSuffix(line, "\n")))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.listed = paths
}
