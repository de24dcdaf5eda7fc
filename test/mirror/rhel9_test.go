//go:build lab

package mirror

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A block module that is loaded under the library for RHEL 9 makes QEMU hang. The module of this test only announces itself.
func TestTheRHELLibraryHidesBlockModules(t *testing.T) {
	t.Parallel()
	const program = "/usr/bin/qemu-system-x86_64" // the wrapper of on-system would override QEMU_MODULE_DIR
	const loaded = "the module was loaded"
	modules := t.TempDir()
	gcc := exec.Command("gcc", "-shared", "-fPIC", "-x", "c", "-o", filepath.Join(modules, "block-ssh.so"), "-")
	gcc.Stdin = strings.NewReader("#include <stdio.h>\n#include <stdlib.h>\n" +
		`__attribute__((constructor)) static void announce(void) { puts("` + loaded + `"); exit(1); }`)
	if out, err := gcc.CombinedOutput(); err != nil {
		t.Fatalf("gcc: %v: %s", err, out)
	}
	for library, want := range map[string]string{"": loaded, rhel9: "Unknown driver 'ssh'"} {
		qemu := exec.CommandContext(t.Context(), program, "-machine", "none", "-nodefaults", "-display", "none", "-drive", "if=none,driver=ssh")
		qemu.Env = append(os.Environ(), "QEMU_MODULE_DIR="+modules, "LD_PRELOAD="+library)
		if out, err := qemu.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("LD_PRELOAD=%q: got %q (%v), want %q", library, out, err, want)
		}
	}
}
