package scripts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The SELinux module is loaded from the installation of the rpm until its removal.
func TestSELinuxModule(t *testing.T) {
	root := t.TempDir()
	module := filepath.Join(root, "usr/share/selinux/packages/ftagent.cil")
	for _, file := range []string{module, filepath.Join(root, "etc/selinux/config")} {
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const record = `echo "${0##*/} $*" >>"$DPKG_ROOT/calls"`
	for _, tt := range []struct{ script, arg, semodule, calls, says string }{
		{"postinstall.sh", "1", record, "semodule --priority 200 --install " + module + "\nrestorecon /etc/libvirt/hooks/qemu.d/50-ftagent\n", ""},
		{"postinstall.sh", "2", "exit 1", "", "was not installed"},
		{"postremove.sh", "1", record, "", ""},
		{"postremove.sh", "0", record, "semodule --priority 200 --remove ftagent\n", ""},
	} {
		os.Remove(filepath.Join(root, "calls"))
		said, err := try(t, root, tt.script, tt.arg, map[string]string{"semodule": tt.semodule, "restorecon": record})
		calls, _ := os.ReadFile(filepath.Join(root, "calls"))
		if err != nil || string(calls) != tt.calls || !strings.Contains(said, tt.says) {
			t.Errorf("%s %s: %v, calls %q, output %q", tt.script, tt.arg, err, calls, said)
		}
	}
}
