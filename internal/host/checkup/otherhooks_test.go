package checkup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOtherHooksAreNamed(t *testing.T) {
	want := []string{"/etc/libvirt/hooks/network", "/etc/libvirt/hooks/qemu", "/etc/libvirt/hooks/qemu.d/60 ports"}
	for name, isVisible := range map[string]bool{"the agent sees them": true, "only the hook sees them": false} {
		t.Run(name, func(t *testing.T) {
			h := hookWith(t, closedRoot{}, `$hook "$@"`, func() {})
			root := h.libvirt.(scriptedLibvirt).root
			if isVisible {
				h.root = os.DirFS(root)
				h.libvirt = nil
			}
			for file, mode := range map[string]fs.FileMode{
				"qemu": 0o755, "network": 0o700, "daemon": 0o755, "qemu.d/50-ftagent": 0o755, "qemu.d/60 ports": 0o755, "qemu.d/off": 0o644, "qemu.d/dir/x": 0o755,
			} {
				path := filepath.Join(root, "etc/libvirt/hooks", file)
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, mode)); err != nil {
					t.Fatal(err)
				}
			}
			h.facts(t.Context())
			if got := h.others(); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
